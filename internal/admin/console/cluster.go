package console

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/ops/doctor"
)

// nodeList holds the nodes of the cluster and the current and planned moves of their replicas.
type nodeList struct{ adminapi.Nodes }

func (v *pageRequest) fetchNodes(query url.Values) (*nodeList, error) {
	nodes, err := adminapi.ListNodes.Call(v.r.Context(), v.admin(), query)
	if err != nil {
		return nil, err
	}
	return &nodeList{nodes}, nil
}

// Zones groups the nodes by zone.
func (m *nodeList) Zones() map[string][]adminapi.Member {
	zones := map[string][]adminapi.Member{}
	for _, n := range m.Nodes.Nodes {
		zones[n.Zone] = append(zones[n.Zone], n)
	}
	return zones
}

// Away returns the number of nodes that do not respond.
func (m *nodeList) Away() (n int) {
	for _, item := range m.Nodes.Nodes {
		if !item.Answers {
			n++
		}
	}
	return n
}

// byNumber returns the node whose number is text, or nil if there is none.
func (m *nodeList) byNumber(text string) *adminapi.Member {
	if i := slices.IndexFunc(m.Nodes.Nodes, func(n adminapi.Member) bool { return fmt.Sprint(n.Node) == text }); i >= 0 {
		return &m.Nodes.Nodes[i]
	}
	return nil
}

// responds reports whether the node is in the list, and responds.
func (m *nodeList) responds(id api.NodeID) bool {
	return slices.ContainsFunc(m.Nodes.Nodes, func(n adminapi.Member) bool { return n.Node == id && n.Answers })
}

// clusterPage holds the nodes and their replica sets.
type clusterPage struct {
	*nodeList
	StaleReason string              // why the list of nodes is only the last known one; empty if it is current
	Reports     []doctor.NodeAnswer // in the order of the nodes
	Sets        map[api.SetID]*setRow
	Findings    []doctor.Finding     // all that cmq doctor --all finds
	LastBackup  *adminapi.LastBackup // nil if there is none
}

// setRow describes a replica set as its leader reports it, or as another replica does if no leader has responded.
type setRow struct {
	adminapi.Set
	Behind map[api.NodeID]uint64 // see adminapi.Set.Lags; 0: unknown
}

// Bytes returns the size of the set on the disk of the node that reported it, normally the leader.
func (s *setRow) Bytes() int64 { return s.LogBytes + s.ArchiveBytes }

// Leads counts the sets that a node leads.
func (p *clusterPage) Leads(node api.NodeID) (n int) {
	for _, s := range p.Sets {
		if s.Leader == node {
			n++
		}
	}
	return n
}

// lastKnownNodes returns the nodes in this node's copy of the metadata. It is the fallback when the cluster has no majority and
// cannot return the current list.
func (v *pageRequest) lastKnownNodes() (*nodeList, error) {
	own, err := adminapi.GetState.Call(v.r.Context(), v.admin(), nil)
	m := &nodeList{}
	for _, n := range own.Nodes {
		m.Nodes.Nodes = append(m.Nodes.Nodes, adminapi.Member{Node: n.ID, Peer: n.Peer, Answers: true}) // corrected after the node has been queried
	}
	return m, err
}

func (v *pageRequest) cluster() (err error) {
	data := &clusterPage{Sets: map[api.SetID]*setRow{}}
	data.nodeList, err = v.fetchNodes(nil)
	if err != nil {
		data.StaleReason = v.errorText(err)
		data.nodeList, err = v.lastKnownNodes()
		if err != nil {
			return err
		}
	}
	health, err := doctor.Responding(v.r.Context(), v.admin(), data.responds)
	if err != nil {
		return err
	}
	data.LastBackup = health.LastBackup()
	data.Findings = slices.Concat(health.Findings, health.Unprotected)
	for i := range data.Nodes.Nodes {
		member := &data.Nodes.Nodes[i]
		report := health.Node(member.Node)
		data.Reports = append(data.Reports, report)
		if report.State == nil {
			member.Answers = member.Answers && data.StaleReason == ""
			continue
		}
		member.Version = report.State.Version
		for _, s := range report.State.Sets {
			if known := data.Sets[s.Set]; known != nil && !s.Leading && known.Leader != 0 {
				continue
			}
			data.Sets[s.Set] = &setRow{s, map[api.NodeID]uint64{}}
			for node, lag := range s.Lags() {
				data.Sets[s.Set].Behind[node] = *cmp.Or(lag, new(uint64))
			}
		}
	}
	v.Commands = []string{"cmq cluster status --sets", "cmq node status"}
	return v.renderPage("cluster", v.t("menu.cluster"), data)
}

func (v *pageRequest) clusterCharts() error {
	c := v.charts(clusterPanels, "cluster", v.operatorHistory(api.Subject{Scope: api.ScopeCluster}))
	if v.exporting() {
		return v.exportHistory(c)
	}
	return v.renderPage("cluster-charts", v.t("menu.cluster"), c)
}

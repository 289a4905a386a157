package console

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/opencmq/cmq/internal/access/adminapi"
	"github.com/opencmq/cmq/internal/cmq"
)

// clusterPage is the nodes, and what is on them.
type clusterPage struct {
	adminapi.Nodes
	States map[cmq.NodeID]*adminapi.State // of those that answer
	Sets   []setRow
}

// setRow is a set as its leader sees it, or whoever knows of it.
type setRow struct {
	adminapi.Set
	Behind []adminapi.Replica // that lack entries
}

// Lacks is how many entries a replica has yet to get.
func (s *setRow) Lacks(r adminapi.Replica) uint64 { return s.Committed - r.Match }

// Bytes is what the set has on its leader's disk.
func (s *setRow) Bytes() int64 { return s.LogBytes + s.ArchiveBytes }

// Leads counts the sets that a node leads.
func (p *clusterPage) Leads(node cmq.NodeID) (n int) {
	for i := range p.Sets {
		if p.Sets[i].Leader == node {
			n++
		}
	}
	return n
}

// Zones are the nodes by what fails together.
func (p *clusterPage) Zones() (zones []string) {
	for _, n := range p.Nodes.Nodes {
		if !slices.Contains(zones, n.Zone) {
			zones = append(zones, n.Zone)
		}
	}
	slices.Sort(zones)
	return zones
}

// Away is how many nodes do not answer.
func (p *clusterPage) Away() (n int) {
	for _, one := range p.Nodes.Nodes {
		if !one.Answers {
			n++
		}
	}
	return n
}

func (v *visit) cluster() {
	v.Menu, v.Commands = "cluster", []string{"cmq cluster status --sets", "cmq node status"}
	nodes, err := admin[adminapi.Nodes](v, http.MethodGet, adminapi.NodesPath, nil)
	if err != nil {
		v.refuseAdmin(err)
		return
	}
	data := &clusterPage{Nodes: nodes, States: map[cmq.NodeID]*adminapi.State{}}
	sets := map[cmq.SetID]setRow{}
	for _, n := range nodes.Nodes {
		if !n.Answers {
			continue
		}
		state, err := admin[adminapi.State](v, http.MethodGet, adminapi.RelayPath(n.Node)+adminapi.StatePath, nil)
		if err != nil {
			continue // the page says that nothing is known of it
		}
		data.States[n.Node] = &state
		for _, s := range state.Sets {
			if known, there := sets[s.Set]; there && !s.Leading && known.Leader != 0 {
				continue
			}
			row := setRow{Set: s}
			for _, r := range s.Replicas {
				if s.Leading && r.Match < s.Committed {
					row.Behind = append(row.Behind, r)
				}
			}
			sets[s.Set] = row
		}
	}
	for _, s := range sets {
		data.Sets = append(data.Sets, s)
	}
	slices.SortFunc(data.Sets, func(a, b setRow) int { return cmp.Compare(a.Set.Set, b.Set.Set) })
	v.show(http.StatusOK, "cluster", v.t("menu.cluster"), data)
}

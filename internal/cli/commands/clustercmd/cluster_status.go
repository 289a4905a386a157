package clustercmd

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/ops/doctor"
)

// clusterView is what cmq cluster status shows.
type clusterView struct {
	Cluster  string            `json:"cluster"`
	Nodes    []nodeStatus      `json:"nodes"`
	Sets     []setStatus       `json:"sets"`
	Changing []adminapi.Move   `json:"changing"` // replica moves in progress
	Planned  []adminapi.Move   `json:"planned"`  // replica moves that follow
	Findings []doctor.Finding  `json:"findings"` // what is wrong, and what to do
	Alarms   []adminapi.Firing `json:"alarms,omitempty"`

	Replicas int `json:"replicas,omitempty"` // how many replicas each data set should have

	WaitingReplays []adminapi.WaitingReplay `json:"waitingReplays,omitempty"` // at most 20 of each replica set

	LastBackup    *adminapi.LastBackup `json:"lastBackup,omitempty"`
	KeysElsewhere []adminapi.KeyUse    `json:"keysElsewhere,omitempty"` // storage keys of silent nodes and of the other site

	FailingChannels []string         `json:"failingChannels,omitempty"` // alarm channels that cannot be reached
	Unprotected     []doctor.Finding `json:"unprotected,omitempty"`     // protections that the cluster does not have
}

// nodeStatus is the status of one node.
type nodeStatus struct {
	Node     uint64  `json:"node"`
	Zone     string  `json:"zone,omitempty"`
	Version  string  `json:"version,omitempty"`
	Waits    string  `json:"waits,omitempty"` // why the node is not ready for clients
	Leads    int     `json:"leads"`           // the number of replica sets that the node leads
	Replicas int     `json:"replicas"`
	Disk     uint64  `json:"diskBytes,omitempty"`
	Free     uint64  `json:"freeBytes,omitempty"`
	FullIn   *int64  `json:"fullInSeconds,omitempty"` // at the rate of the last hour; nil if the disk will not fill soon, or this is unknown
	TLS      *string `json:"tls,omitempty"`           // see adminapi.Peers; nil if unknown, or without peers
	Unknown  string  `json:"unknown,omitempty"`       // why the node's state could not be fetched

	StorageEncryption *adminapi.StorageEncryption `json:"storageEncryption,omitempty"` // nil if the node has no storage key

	Memory *adminapi.MemoryBudget `json:"memory,omitempty"` // nil if unknown
}

// setStatus is a replica set as its leader sees it.
type setStatus struct {
	Set    api.SetID              `json:"set"`
	Leader api.NodeID             `json:"leader"` // 0: none is known
	Nodes  []api.NodeID           `json:"nodes"`
	Behind map[api.NodeID]*uint64 `json:"behind"` // see adminapi.Set.Lags
	Bytes  int64                  `json:"bytes"`  // on the leader's disk
}

func clusterStatusCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "status", Short: "show the whole cluster: nodes, data, disks, what is wrong and what to do", Args: cmdline.ExactArgs(),
		Long: "Shows for each node its state, how many replica sets it leads, how many replicas it holds, " +
			"and its free disk space.\n" +
			"Then it shows replica moves, active alarms, problems, and what to do. A replica set is a\n" +
			"Raft group that stores a part of the cluster's queues and topics.\n\n" +
			noticesHelp + "\n\n" +
			"You can ask any node. It queries the other nodes, so you need not reach their admin addresses.\n" +
			"Exit codes: 0 healthy, 1 a problem was found, 2 some nodes could not be queried. Alarms and notices do not change the exit code.",
	}
	o := a.OperatorFlags(cmd)
	sets := cmd.Flags().Bool("sets", false, "also show each replica set: its leader, its nodes, and how far each replica is behind")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		client, err := o.Client()
		if err != nil {
			return errors.New(err.Error()) // exit code 1, because 2 means that nodes could not be queried
		}
		look, err := doctor.Cluster(ctx, client)
		if errors.As(err, new(*adminapi.UnreachableError)) || errors.As(err, new(*net.OpError)) {
			return exit.UnreachableError{Err: err}
		}
		if err != nil {
			return err
		}
		a.AnnounceResponder(look.AskedNode, o.Admin)
		o.ResponderAnnounced = true
		v := buildClusterView(look)
		nodes, err := listNodes(cmd, o, nil)
		if err == nil {
			v.Changing, v.Planned = nodes.Changing, nodes.Planned
			for i := range v.Nodes {
				for _, n := range nodes.Nodes {
					if uint64(n.Node) == v.Nodes[i].Node {
						v.Nodes[i].Zone = n.Zone
					}
				}
			}
		}
		if a.Output == "json" {
			err = a.Show(v, nil, nil)
		} else {
			err = v.print(a, *sets)
		}
		switch {
		case err != nil:
			return err
		case len(v.Findings) > 0:
			return exit.Silent(exit.Failure)
		case slices.ContainsFunc(v.Nodes, func(n nodeStatus) bool { return n.Unknown != "" }):
			return exit.Silent(exit.Usage)
		}
		return nil
	}
	return cmd
}

func buildClusterView(l *doctor.ClusterView) *clusterView {
	v := &clusterView{Cluster: l.Cluster, Nodes: []nodeStatus{}, Sets: []setStatus{}, Changing: []adminapi.Move{}, Planned: []adminapi.Move{},
		Findings: l.Findings}
	v.Unprotected, v.LastBackup = l.Unprotected, l.LastBackup()
	sets, newest := map[api.SetID]setStatus{}, uint64(0)
	for i := range l.Nodes {
		n := &l.Nodes[i]
		v.Nodes = append(v.Nodes, nodeStatusOf(n))
		if n.State == nil {
			continue
		}
		if n.State.Settings != nil {
			v.KeysElsewhere = n.State.Settings.KeysElsewhere
		}
		if n.State.Metadata.Version > newest {
			v.Alarms, v.FailingChannels, newest = n.State.Firing, n.State.FailingChannels, n.State.Metadata.Version
			v.Replicas = n.State.Replicas
		}
		for j := range n.State.Sets {
			t := &n.State.Sets[j]
			v.WaitingReplays = append(v.WaitingReplays, t.WaitingReplays...)
			if s, known := sets[t.Set]; !known || t.Leading || s.Leader == 0 {
				sets[t.Set] = setStatusOf(t)
			}
		}
	}
	v.Sets = slices.AppendSeq(v.Sets, maps.Values(sets))
	slices.SortFunc(v.Sets, func(a, b setStatus) int { return int(a.Set) - int(b.Set) })
	return v
}

func setStatusOf(t *adminapi.Set) setStatus {
	return setStatus{
		Set: t.Set, Leader: t.Leader, Nodes: t.Voters, Behind: t.Lags(), Bytes: t.LogBytes + t.ArchiveBytes,
	}
}

func nodeStatusOf(a *doctor.NodeAnswer) nodeStatus {
	s := nodeStatus{Node: uint64(a.Node), Unknown: a.Error}
	if a.State == nil {
		return s
	}
	s.Version, s.Waits, s.Replicas = a.State.Version, formatFailingChecks(a.Ready.Failing), len(a.State.Sets)
	s.StorageEncryption = a.State.StorageEncryption
	s.Memory = a.State.Memory
	s.Disk, s.Free, s.FullIn = a.State.Disk.Total, a.State.Disk.Free, a.State.Disk.FullIn
	for i := range a.State.Sets {
		if a.State.Sets[i].Leading {
			s.Leads++
		}
	}
	if p := a.State.Peers; p != nil {
		s.TLS = &p.TLS
	}
	return s
}

// formatFailingChecks joins the failing readiness checks, with a colon between each check's name and its message.
func formatFailingChecks(failing []string) string {
	var list []string
	for _, f := range failing {
		list = append(list, strings.Replace(f, " ", ": ", 1))
	}
	return strings.Join(list, "; ")
}

func (s *nodeStatus) row() []string {
	if s.Unknown != "" {
		return []string{fmt.Sprint(s.Node), "does not answer", s.Zone}
	}
	state := "ready"
	if s.Waits != "" {
		state = "not ready"
	}
	return []string{fmt.Sprint(s.Node), state, s.Zone, s.Version, fmt.Sprint(s.Leads), fmt.Sprint(s.Replicas),
		s.freeSpaceText()}
}

// storageKeysText lists the keys that a node needs, and what it has left to convert.
func storageKeysText(e *adminapi.StorageEncryption) string {
	if e == nil || len(e.Needed) == 0 {
		return "not encrypted"
	}
	text := strings.Join(e.Needed, ", ")
	if e.Converting {
		text += fmt.Sprintf(" (%s left to convert)", output.Size(e.BytesLeft))
	}
	return text
}

func keyUseText(use adminapi.KeyUse) string {
	switch {
	case !use.Unknown:
		return fmt.Sprintf("%s needs the storage keys %s", use.Node, use.Keys)
	case use.Keys == "":
		return use.Node + " may need any storage key, so remove none"
	}
	return fmt.Sprintf("%s last needed the storage keys %s, and may need others, so remove none", use.Node, use.Keys)
}

// freeSpaceText formats the free disk space and, if known, the time until the disk is full.
func (s *nodeStatus) freeSpaceText() string {
	if s.Disk == 0 {
		return "unknown"
	}
	text := fmt.Sprintf("%s (%d %%)", output.Size(int64(s.Free)), 100*s.Free/s.Disk)
	if s.FullIn != nil {
		text += ", full in " + (time.Duration(*s.FullIn) * time.Second).Round(time.Minute).String()
	}
	return text
}

func (v *clusterView) print(a *app.App, sets bool) error {
	var rows [][]string
	for i := range v.Nodes {
		rows = append(rows, v.Nodes[i].row())
	}
	head := []string{"NODE", "STATE", "ZONE", "VERSION", "SETS LED", "REPLICAS", "DISK FREE"}
	if slices.ContainsFunc(v.Nodes, func(n nodeStatus) bool { return n.StorageEncryption != nil }) {
		head = append(head, "STORAGE KEYS")
		for i, n := range v.Nodes {
			if n.Unknown == "" {
				rows[i] = append(rows[i], storageKeysText(n.StorageEncryption))
			} else {
				rows[i] = slices.Concat(rows[i], make([]string, len(head)-len(rows[i])-1), []string{"unknown"})
			}
		}
	}
	if err := output.Table(a.Stdout, head, rows); err != nil {
		return err
	}
	if sets {
		rows = nil
		for _, s := range v.Sets {
			rows = append(rows, []string{fmt.Sprint(s.Set), s.leader(), api.JoinIDs(s.Nodes), s.lagText(), output.Size(s.Bytes)})
		}
		fmt.Fprintln(a.Stdout)
		if err := output.Table(a.Stdout, []string{"SET", "LEADER", "NODES", "BEHIND", "SIZE"}, rows); err != nil {
			return err
		}
	}
	var b strings.Builder
	b.WriteString(memoryText(v.Nodes))
	if last := v.LastBackup; last != nil {
		age := api.UnitSeconds.Format(float64(last.AgeSeconds))
		fmt.Fprintf(&b, "\nlast backup: %s (%s ago)\n", last.Began.Local().Format(time.DateTime), age)
	}
	if v.Replicas > api.DefaultReplicas {
		fmt.Fprintf(&b, "\nthe cluster is set to %d replicas of each replica set\n", v.Replicas)
	}
	for _, n := range v.Nodes {
		if why := n.Unknown + n.Waits; why != "" {
			fmt.Fprintf(&b, "\nnode %d: %s\n", n.Node, strings.ReplaceAll(why, "\n", " "))
		}
	}
	for _, use := range v.KeysElsewhere {
		fmt.Fprintf(&b, "\n%s\n", keyUseText(use))
	}
	for _, m := range v.Changing {
		fmt.Fprintf(&b, "\nreplica set %d is moving from nodes %s to nodes %s\n", m.Set, api.JoinIDs(m.From), api.JoinIDs(m.To))
	}
	if n := len(v.Planned); n > 0 {
		fmt.Fprintf(&b, "\nplanned moves of replica sets: %d; see: cmq node status\n", n)
	}
	b.WriteString(waitingReplaysText(v.WaitingReplays))
	for _, f := range v.Alarms {
		fmt.Fprintf(&b, "\nalarm %s (%s): %d firing; see: cmq alarm list\n", f.Rule, f.Severity, f.Alarms)
	}
	for _, name := range v.FailingChannels {
		fmt.Fprintf(&b, "\nalarm channel %s is failing; see: cmq alarm channel list\n", name)
	}
	for _, f := range slices.Concat(v.Findings, v.Unprotected) {
		fmt.Fprintf(&b, "\n%s: %s\n  %s\n  means:  %s\n  do:     %s\n", f.Level, f.Subject, f.What, f.Means, f.Do)
	}
	_, err := fmt.Fprint(a.Stdout, b.String())
	return err
}

func (s *setStatus) leader() string {
	if s.Leader == 0 {
		return "none"
	}
	return fmt.Sprint(s.Leader)
}

// lagText lists the replicas that are missing log entries.
func (s *setStatus) lagText() string {
	var list []string
	for _, id := range s.Nodes {
		if n, behind := s.Behind[id]; n != nil {
			list = append(list, fmt.Sprintf("node %d by %d log entries", id, *n))
		} else if behind {
			list = append(list, fmt.Sprintf("node %d by an unknown number of log entries", id))
		}
	}
	return strings.Join(list, ", ")
}

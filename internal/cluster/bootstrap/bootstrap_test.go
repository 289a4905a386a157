package bootstrap

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store/datadir"
)

var three = []api.NodeID{1, 2, 3}

func empty(id api.NodeID) Node {
	return Node{ID: id, Name: "cmq", Nodes: three, Level: api.NewestLevel, Version: "present"}
}

func member(id api.NodeID, cluster datadir.Number) Node {
	n := empty(id)
	n.Cluster, n.Stamp = cluster, cluster+1
	return n
}

func change(n Node, f func(*Node)) Node { f(&n); return n }

func TestDecide(t *testing.T) {
	promised := change(empty(2), func(n *Node) { n.Promise = 7 })
	for name, row := range map[string]struct {
		self      Node
		responses []Node
		want      Step
		why       string
	}{
		"all are empty":                             {empty(1), []Node{empty(2), empty(3)}, Create, ""},
		"another node coordinates":                  {empty(2), []Node{empty(1), empty(3)}, Wait, "node 1 is bootstrapping"},
		"one is silent":                             {empty(1), []Node{empty(2)}, Wait, "node 3 has not answered"},
		"all are silent":                            {empty(1), nil, Wait, "nodes 2 and 3 have not answered"},
		"the others promised before":                {empty(1), []Node{promised, empty(3)}, Create, ""},
		"emptied, one has the data":                 {empty(1), []Node{empty(2), member(3, 7)}, Join, ""},
		"emptied, the rest is silent":               {empty(1), []Node{member(3, 7)}, Join, ""},
		"promised, and the coordinator is a member": {promised, []Node{member(1, 7)}, Complete, ""},
		"promised to another cluster":               {promised, []Node{member(1, 8)}, Join, ""},
		"members of two clusters":                   {empty(1), []Node{member(2, 7), member(3, 8)}, Wait, "node 2 belongs to cluster 0000000000000007 and node 3 to cluster 0000000000000008"},
		"one was given up as lost":                  {empty(1), []Node{member(2, 7), change(member(3, 8), func(n *Node) { n.Former = []datadir.FormerCluster{{ID: 6}, {ID: 7}} })}, Join, ""},
		"a cluster of another name":                 {empty(1), []Node{change(member(2, 7), func(n *Node) { n.Name = "shop" })}, Wait, `named "shop"`},
		"a cluster of a later level":                {empty(1), []Node{member(2, 7), change(member(3, 7), func(n *Node) { n.ActiveLevel, n.Release = 99, "0.99.0" })}, Wait, "install cmq 0.99.0 or newer"},
		"a cluster of another site":                 {empty(1), []Node{change(member(2, 7), func(n *Node) { n.Site = 2 })}, Wait, "belongs to site 2"},
		"other sites":                               {empty(1), []Node{change(empty(2), func(n *Node) { n.Site = 2 }), empty(3)}, Wait, "site.number is 1 here and 2 on node 2"},
		"other first blocks":                        {change(empty(1), func(n *Node) { n.Site = 3 }), []Node{change(empty(2), func(n *Node) { n.Site, n.FirstBlock = 3, 1 }), empty(3)}, Wait, "is 3 here and 10 on node 2"},
		"the first site, said or not":               {empty(1), []Node{change(empty(2), func(n *Node) { n.Site = 1 }), empty(3)}, Create, ""},
		"told to join":                              {change(empty(1), func(n *Node) { n.JoinOnly = true }), []Node{empty(2), empty(3)}, Wait, "cluster.join"},
		"told to join, and it is there":             {change(empty(1), func(n *Node) { n.JoinOnly = true }), []Node{member(2, 7)}, Join, ""},
		"other lists":                               {empty(1), []Node{change(empty(2), func(n *Node) { n.Nodes = three[:2] }), empty(3)}, Wait, "the same list"},
		"lists in another order":                    {empty(1), []Node{change(empty(2), func(n *Node) { n.Nodes = []api.NodeID{3, 1, 2} }), empty(3)}, Create, ""},
		"other releases":                            {empty(1), []Node{change(empty(2), func(n *Node) { n.Level = 3 }), empty(3)}, Wait, "another release"},
		"alone":                                     {change(empty(4), func(n *Node) { n.Nodes = []api.NodeID{4} }), nil, Create, ""},
	} {
		d := Decide(&row.self, row.responses)
		require.Equal(t, row.want, d.Step, name)
		require.Contains(t, d.Reason, row.why, name)
		if d.Step == Join || d.Step == Complete {
			require.Equal(t, d.Cluster+1, d.Stamp, name)
		}
	}
}

// TestRejoin checks that a node with only incomplete replicas joins the recovered cluster, unless its replicas hold entries that
// were not recovered.
func TestRejoin(t *testing.T) {
	recovered := func(id api.NodeID, to datadir.Number, ends ...datadir.LogEnd) Node {
		return change(member(id, to), func(n *Node) { n.Former = []datadir.FormerCluster{{ID: 6}, {ID: 7, Ends: ends}} })
	}
	end := func(set api.SetID, term, index uint64) datadir.LogEnd {
		return datadir.LogEnd{Set: set, Term: term, Index: index}
	}
	for name, row := range map[string]struct {
		has       []datadir.LogEnd
		responses []Node
		to        datadir.Number
		why       string
	}{
		"nobody is there":             {nil, nil, 0, ""},
		"the others are as before":    {nil, []Node{member(2, 7), empty(3)}, 0, ""},
		"unrelated cluster":           {nil, []Node{member(2, 8)}, 0, ""},
		"recovered":                   {[]datadir.LogEnd{end(0, 2, 5), end(1, 3, 90)}, []Node{member(2, 7), recovered(3, 8, end(0, 2, 5), end(1, 3, 91))}, 8, ""},
		"nothing was copied yet":      {[]datadir.LogEnd{end(1, 0, 0)}, []Node{recovered(3, 8)}, 8, ""},
		"of several survivors":        {[]datadir.LogEnd{end(1, 3, 90), end(2, 3, 90)}, []Node{recovered(2, 8, end(1, 3, 90)), recovered(3, 8, end(2, 3, 90))}, 8, ""},
		"more than was recovered":     {[]datadir.LogEnd{end(1, 3, 92)}, []Node{recovered(3, 8, end(1, 3, 91))}, 0, "index 92 in set 1"},
		"of a later term":             {[]datadir.LogEnd{end(1, 4, 80)}, []Node{recovered(3, 8, end(1, 3, 91))}, 0, "index 80 in set 1"},
		"of which nothing was left":   {[]datadir.LogEnd{end(2, 1, 1)}, []Node{recovered(3, 8, end(1, 3, 91))}, 0, "in set 2"},
		"recovered twice, separately": {nil, []Node{recovered(2, 8), recovered(3, 9)}, 0, "twice"},
	} {
		self := member(1, 7)
		to, why := Rejoin(&self, row.has, row.responses)
		require.Equal(t, row.to, to, name)
		require.Contains(t, why, row.why, name)
		require.Equal(t, row.why == "", why == "", name)
	}
}

func TestCheckPlan(t *testing.T) {
	plan := &Plan{Cluster: 9}
	for why, row := range map[string]struct {
		self, coordinator Node
	}{
		"":                               {empty(2), empty(1)},
		"belongs to cluster":             {member(2, 7), empty(1)},
		"is set to join":                 {change(empty(2), func(n *Node) { n.JoinOnly = true }), empty(1)},
		"node 3 is not the node":         {empty(2), empty(3)},
		"set the same list on all nodes": {empty(2), change(empty(1), func(n *Node) { n.Nodes = three[:2] })},
		`cluster.name is "cmq" here`:     {empty(2), change(empty(1), func(n *Node) { n.Name = "shop" })},
		"node 1 runs another release (":  {empty(2), change(empty(1), func(n *Node) { n.Level = 1 })},
	} {
		got := CheckPlan(&row.self, &row.coordinator, plan)
		require.Equal(t, why == "", got == "", got)
		require.Contains(t, got, why)
	}
}

func TestMessages(t *testing.T) {
	q := &Request{From: member(1, 7), Plan: &Plan{Cluster: 8, Sets: []datadir.HeldReplica{{Set: 1, Replicas: three}}}}
	got, err := Decode[Request](Encode(q))
	require.NoError(t, err)
	require.Equal(t, q, got)
	a, err := Decode[Response]([]byte(`{"node":2,"cluster":"00000000000000ff","news":[1]}`))
	require.NoError(t, err)
	require.Equal(t, datadir.Number(255), a.Cluster)
	_, err = Decode[Response]([]byte("no"))
	require.Error(t, err)
}

// machine is a simulated node with its disk. A crash loses its round in progress.
type machine struct {
	Node
	up        bool
	asked     *Node // the node's state when the round began; nil if no round is in progress
	responses []Node
	plan      *Plan // being proposed
	yes       []api.NodeID
}

// world simulates bootstraps in which requests, responses, processes and disks are lost.
type world struct {
	t     *testing.T
	rng   *rand.Rand
	nodes []*machine
	ever  map[string]bool // which nodes have ever created initial replicas of which cluster, on any disk
	drawn datadir.Number
	calm  bool
}

func (w *world) step() {
	m := w.nodes[w.rng.IntN(len(w.nodes))]
	other := w.nodes[w.rng.IntN(len(w.nodes))]
	switch n := w.rng.IntN(100); {
	case !w.calm && n < 5: // the process crashes, and may lose its disk too
		*m = machine{Node: m.Node}
		if n < 2 {
			*m = machine{Node: empty(m.ID)}
		}
	case !m.up:
		m.up = true
	case m.Cluster != 0:
	case m.plan != nil:
		w.propose(m, other)
	case m.asked == nil:
		self := m.Node
		m.asked, m.responses = &self, nil
	case n < 70: // a request and its response
		if other != m && other.up && !slices.ContainsFunc(m.responses, func(h Node) bool { return h.ID == other.ID }) {
			m.responses = append(m.responses, other.Node)
		}
	default:
		w.decide(m)
	}
}

// decide ends a round. The responses count only if the node has made no new promise during the round.
func (w *world) decide(m *machine) {
	same := m.asked.Promise == m.Promise
	d := Decide(m.asked, m.responses)
	m.asked = nil
	if !same {
		return
	}
	switch d.Step {
	case Join:
		m.Cluster, m.Stamp, m.Promise = d.Cluster, d.Stamp, 0
	case Complete:
		w.begin(m)
	case Create:
		if m.Promise == 0 {
			w.drawn++
			m.Promise = w.drawn
		}
		m.plan, m.yes = &Plan{Cluster: m.Promise}, []api.NodeID{m.ID}
	}
}

func (w *world) propose(m, other *machine) {
	if !other.up || slices.Contains(m.yes, other.ID) {
		return
	}
	if CheckPlan(&other.Node, &m.Node, m.plan) != "" {
		m.plan = nil
		return
	}
	other.Promise = m.plan.Cluster
	if w.rng.IntN(3) == 0 {
		return // the response is lost
	}
	m.yes = append(m.yes, other.ID)
	if len(Missing(m.Nodes, m.yes)) == 0 {
		w.begin(m)
	}
}

// begin creates initial, voting replicas. A node must never do that twice for one cluster, because its first replicas may have
// voted.
func (w *world) begin(m *machine) {
	key := fmt.Sprint(m.ID, " ", m.Promise)
	require.False(w.t, w.ever[key], "node %s began its replicas twice", key)
	w.ever[key] = true
	m.Cluster, m.Stamp, m.Promise, m.plan = m.Promise, m.Promise, 0, nil
	for _, o := range w.nodes { // a cluster with replicas on a majority may have acknowledged writes, which the remaining nodes still hold
		if o.Cluster == m.Cluster || o.Cluster == 0 {
			continue
		}
		voters := 0
		for _, v := range w.nodes {
			if w.ever[fmt.Sprint(v.ID, " ", o.Cluster)] {
				voters++
			}
		}
		require.Less(w.t, voters, 2, "cluster %v is bootstrapped over %v, which node %d still has", m.Cluster, o.Cluster, o.ID)
	}
}

func TestBootstrapWithLosses(t *testing.T) {
	bootstrapped := 0
	for seed := range uint64(3000) {
		w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 1)), ever: map[string]bool{}}
		for _, id := range three {
			w.nodes = append(w.nodes, &machine{Node: empty(id)})
		}
		for range 300 {
			w.step()
		}
		w.calm = true
		clusters := map[datadir.Number]bool{}
		for range 3000 {
			w.step()
		}
		for _, m := range w.nodes {
			clusters[m.Cluster] = true
		}
		if len(clusters) == 1 && !clusters[0] {
			bootstrapped++
		}
	}
	t.Logf("%d of 3000 ended with one cluster of all nodes", bootstrapped)
	require.Greater(t, bootstrapped, 2900, "nodes come together when all are there")
}

func TestVoterRejoinsOnlyWithSetsThatEveryRecoveryHasKept(t *testing.T) {
	peers := []Node{{Cluster: 9, Former: []datadir.FormerCluster{
		{ID: 6},
		{ID: 7, Kept: []api.SetID{1, 2}, Ends: []datadir.LogEnd{{Set: 2, Index: 10, Term: 3}}},
		{ID: 8, Kept: []api.SetID{2, 3}},
	}}}
	require.Equal(t, []api.SetID{2}, KeptSets(7, peers))
	require.Empty(t, KeptSets(6, peers))
	require.True(t, (&Node{HasVotingData: true}).VotesOutside([]api.SetID{2}), "release 0.5.0 names no sets")
	for committed, want := range map[uint64]datadir.Number{10: 9, 11: 0} {
		to, _ := Rejoin(&Node{Cluster: 7}, []datadir.LogEnd{{Set: 2, Index: committed}}, peers)
		require.Equal(t, want, to)
	}
}

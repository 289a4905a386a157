package sim

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/segment"
)

// A cluster of more than three nodes is laid out like a real one. Each set has replicas on three or five nodes, the nodes are in zones, and
// the controller places the replicas and creates new sets. Package controller makes the decisions from the metadata. The nodes carry
// them out as in package placement, a moment after they learn of them.

const (
	// replicationFactor is the default number of replicas per set, and the number of zones.
	replicationFactor = 3
	// replaceAfter is the setting cluster.replace_after, and absentAfter is the time after which an unreachable node gets no new
	// replicas. Both are scaled to runs of 20 seconds.
	replaceAfter = 3 * time.Second
	absentAfter  = time.Second
	// sameFailureWindow is the longest gap between two nodes becoming unreachable that still counts as one failure.
	sameFailureWindow = time.Second
	// controllerPoll is the interval at which a node reads the controller's decisions. Other polls use it too.
	controllerPoll = 100 * time.Millisecond
)

// NodesOf returns the default number of nodes for a seed: usually three, which allows the most kinds of faults, and sometimes five.
func NodesOf(seed uint64) int {
	if seed%16 == 6 || seed%16 == 9 { // one of these is a safety seed and the other a liveness seed
		return 5
	}
	return 3
}

// placement simulates the controller of a cluster with more than three nodes.
type placement struct {
	*metadata
	rng           stream
	unreachable   controller.OutageTracker
	firstReplicas map[api.SetID][]api.NodeID // of each set, at bootstrap
	fewestVoters  int                        // the lowest replication factor of the run so far
}

// newPlacement assigns the nodes to zones and places the initial sets. In liveness mode a zone is lost permanently at the end, so
// the replicas are spread over the zones from the start.
func newPlacement(w *world) *placement {
	c := &placement{metadata: w.home().metadata, rng: newStream(w.cfg.Seed, "placement"), unreachable: controller.OutageTracker{Window: sameFailureWindow}, firstReplicas: map[api.SetID][]api.NodeID{}}
	for i, at := range c.rng.Perm(len(w.nodes)) {
		w.nodes[i].zone = string(rune('a' + at%replicationFactor))
		c.do(&meta.SetZone{Node: w.nodes[i].id, Zone: w.nodes[i].zone})
	}
	if newStream(w.cfg.Seed, "five replicas").chance(60) {
		c.do(&meta.SetReplicationFactor{Replicas: api.MaxReplicas}) // refused with four nodes
	}
	c.fewestVoters = c.table().ReplicationFactor()
	for m := c.pendingMove(); m != nil && (w.cfg.Mode == Liveness || c.fewestVoters == api.MaxReplicas); m = c.pendingMove() {
		c.do(&meta.SetReplicas{Set: m.Set, Expected: m.Current, Wanted: m.Wanted})
		c.do(&meta.ReportVoters{Set: m.Set, Index: 1, Voters: m.Wanted})
	}
	for _, s := range c.table().Sets() {
		c.firstReplicas[s.ID] = s.Replicas
	}
	return c
}

// pendingMove returns the controller's next move if all nodes were reachable and no set were added, or nil.
func (c *placement) pendingMove() *controller.Move {
	s := c.situation()
	s.Next = 0
	for i := range s.Nodes {
		s.Nodes[i].Up, s.Nodes[i].ReplaceDue, s.Nodes[i].Unavailable = true, false, false
	}
	return s.NextMove()
}

// situation returns the input for the controller's decisions.
func (c *placement) situation() *controller.ClusterView {
	table := c.table()
	s := &controller.ClusterView{Balance: true, Now: c.now(), CreatingSet: table.PendingSet().Set != 0}
	for _, set := range table.Sets() {
		s.Sets = append(s.Sets, *set)
	}
	s.ReplicationFactor = table.ReplicationFactor()
	if len(s.Sets)-1 < c.w.knobs.sets+c.w.knobs.extraSets {
		s.Next = table.NextSet()
	}
	for _, n := range c.w.nodes {
		absent, waited := time.Duration(0), time.Duration(0)
		if a, silent := c.unreachable.Of(n.id); silent {
			absent, waited = c.w.now-a.Since, c.w.now-a.WaitingSince
		}
		state := table.StateOf(n.id)
		p := controller.NodeView{
			Node: n.id, Up: absent == 0, ReplaceDue: waited >= replaceAfter, Unavailable: absent >= absentAfter, Zone: state.Zone, Draining: state.Draining, Stored: map[api.SetID]uint64{},
		}
		if n.dir != nil {
			p.Directory = uint64(n.dir.Identity().Directory)
		}
		if space, err := n.disk.Mount().Space("/"); err == nil {
			p.FreeBytes, p.Full = space.Free, space.Free < 128<<10
		}
		for _, r := range n.replicas {
			log, archive := r.st.Size()
			p.Stored[r.set] = uint64(log + archive)
		}
		if set := table.Set(api.ControllerSet); slices.Contains(set.Replicas, n.id) {
			p.Stored[set.ID] = 0
		}
		s.Nodes = append(s.Nodes, p)
	}
	return s
}

// decide periodically makes the controller's next decision.
func (c *placement) decide() {
	c.w.after(c.rng.between(50*time.Millisecond, 500*time.Millisecond), c.decide)
	c.unreachable.Update(c.w.now, c.site.nodeIDs(), func(id api.NodeID) bool { return c.reachableFrom(c.w.node(id)) })
	s, making := c.situation(), c.table().PendingSet()
	if making.Set != 0 {
		if why := s.AbortReason(making); why != "" {
			c.logf("set %d is given up before it is there: %s", making.Set, why)
			c.w.stats.hit("new sets given up")
			c.do(&meta.AbortSetCreation{Set: making.Set})
			return
		}
	}
	switch m := s.NextMove(); {
	case m == nil:
	case m.Current == nil:
		c.logf("set %d is made on nodes %v: %s", m.Set, m.Wanted, m.Why)
		c.w.oracle.trackSet(m.Set)
		c.do(&meta.CreateSet{Members: s.Incarnations(m.Wanted)})
	default:
		c.logf("set %d moves from nodes %v to %v: %s", m.Set, m.Current, m.Wanted, m.Why)
		c.w.stats.hit("replicas moved")
		c.do(&meta.SetReplicas{Set: m.Set, Expected: m.Current, Wanted: m.Wanted})
		if m.Set == api.ControllerSet { // set 0 has no simulated replicas, so it moves at once
			c.do(&meta.ReportVoters{Set: m.Set, Index: c.table().Set(m.Set).Index + 1, Voters: m.Wanted})
		}
	}
}

func (c *placement) logf(format string, args ...any) {
	c.w.trace.mix(11, uint64(c.w.now), c.number)
	c.w.trace.logf(c.w.now, "controller: "+format, args...)
}

// settled reports whether every replica is intact and where it belongs, and no move is pending.
func (c *placement) settled() bool {
	table := c.table()
	if c.unreachable.Any() || table.PendingSet().Set != 0 || c.situation().NextMove() != nil {
		return false
	}
	for _, n := range c.w.nodes {
		for _, p := range n.replicas {
			if s := table.Set(p.set); s == nil || !slices.Contains(s.Replicas, n.id) || p.r.Status(n.now()).Repairing {
				return false
			}
		}
	}
	return !slices.ContainsFunc(table.Sets(), func(s *api.Set) bool { return s.Wanted != nil })
}

// holders returns the nodes that have a replica of a set or are about to get one.
func (w *world) holders(id api.SetID) (nodes []api.NodeID) {
	if w.placement == nil {
		return w.siteOf(id).nodeIDs()
	}
	table := w.placement.table()
	if s := table.Set(id); s != nil {
		return s.Holders()
	}
	for _, member := range table.PendingSet().Members {
		nodes = append(nodes, member.Node)
	}
	return nodes
}

// voterCount returns the lowest number of voters that a set can have.
func (w *world) voterCount(api.SetID) int {
	if w.placement == nil {
		return w.cfg.Nodes
	}
	return w.placement.fewestVoters
}

// localSets returns the sets for which a starting node has a replica, or must create one because it is bootstrapping the cluster.
func (n *node) localSets() (ids []api.SetID) {
	if n.w.placement == nil {
		return n.site.setIDs()
	}
	id := n.dir.Identity()
	for _, h := range id.Sets {
		if id.Promised == id.ID && slices.Contains(h.Replicas, n.id) {
			ids = append(ids, h.Set)
		}
	}
	for _, s := range n.w.oracle.knownSets() {
		if _, err := n.fs.Stat(directory(s)); err == nil && !slices.Contains(ids, s) {
			ids = append(ids, s)
		}
	}
	return ids
}

// pollController reads the controller's decisions, and applies those that concern the node a moment later.
func (n *node) pollController() {
	c := n.w.placement
	if c == nil || n.now().Mono-n.lastControllerPoll < controllerPoll || !c.reachableFrom(n) {
		return
	}
	if id := n.dir.Identity(); !id.Member() { // a real node reads no metadata before it has joined
		return
	}
	n.lastControllerPoll = n.now().Mono
	table := c.table()
	n.after(n.rng.skewedLow(0, 20*time.Millisecond), func() { n.applyPlacement(table) })
}

func (n *node) applyPlacement(t *meta.Table) {
	for _, p := range slices.Clone(n.replicas) {
		s := t.Set(p.set)
		if t.ReplicaRemoved(p.set, n.id) {
			n.removeReplica(p)
		} else if s != nil && s.Wanted != nil && p.r.Leading() {
			p.r.SetTargetMembers(s.Wanted)
			p.r.Members(func(m set.Members, err error) {
				if err == nil && n.w.placement.reachableFrom(n) {
					n.w.placement.logf("node %d tells that set %d has nodes %v at %d, changing %v", n.id, p.set, m.Voters, m.Index, m.Changing)
					n.w.placement.do(&meta.ReportVoters{Set: p.set, Index: m.Index, Voters: m.Voters, Changing: m.Changing})
				}
			})
			p.drive()
		}
		if !n.up {
			return
		}
	}
	for _, s := range t.Sets() {
		if s.ID == api.ControllerSet || n.replica(s.ID) != nil || !slices.Contains(s.Holders(), n.id) {
			continue
		}
		n.w.stats.hit("replicas taken")
		if !n.add(s.ID, s.IsNewReplica(n.id), func() (*store.Store, error) { return store.CreateLost(n.fs, directory(s.ID), n.storeOptions(s.ID)) }) {
			return
		}
	}
	n.createNewSetReplica(t.PendingSet())
}

// add creates and starts a replica on a running node, and reports whether that succeeded.
func (n *node) add(id api.SetID, newcomer bool, create func() (*store.Store, error)) bool {
	st, err := create()
	if err == nil {
		err = n.host(id, st, newcomer)
	}
	if err != nil {
		n.startFailed(id, err)
	}
	return err == nil
}

// createNewSetReplica creates the node's replica of a new set, and reports that to the controller.
func (n *node) createNewSetReplica(m *meta.PendingSet) {
	member := meta.NodeIncarnation{Node: n.id, Directory: uint64(n.dir.Identity().Directory)}
	if !m.Awaits(member) {
		return
	}
	if n.replica(m.Set) == nil {
		conf := &raftpb.ConfState{}
		for _, s := range m.Members {
			conf.Voters = append(conf.Voters, uint64(s.Node))
		}
		boot := store.Snapshot{Index: 1, Term: 1, ConfState: encode(conf)}
		if !n.add(m.Set, false, func() (*store.Store, error) { return store.Create(n.fs, directory(m.Set), n.storeOptions(m.Set), boot) }) {
			return
		}
	}
	n.after(n.rng.skewedLow(0, 50*time.Millisecond), func() {
		c := n.w.placement
		if c.reachableFrom(n) && c.do(&meta.ReportReplicaCreated{Set: m.Set, Member: member}).Err == nil && c.table().Set(m.Set) != nil {
			n.w.populate(m.Set)
		}
	})
}

// removeReplica removes from a running node a replica that its set no longer needs.
func (n *node) removeReplica(p *replica) {
	n.w.stats.hit("replicas given up")
	n.w.trace.logf(n.w.now, "node %d gives up its replica of set %d", n.id, p.set)
	for _, a := range n.attempts {
		if a.machine != nil && a.machine.p == p {
			a.reset()
		}
	}
	for _, c := range p.pushers {
		c.close()
	}
	if n.removedVotes == nil {
		n.removedVotes = map[api.SetID]segment.HardState{}
	}
	n.removedVotes[p.set], p.removed = p.st.Log().HardState(), true
	n.replicas = slices.DeleteFunc(n.replicas, func(o *replica) bool { return o == p })
	err := p.st.Close()
	if err == nil {
		err = store.MarkForRemoval(n.fs, directory(p.set))
	}
	if err == nil {
		err = store.RemoveDir(n.fs, directory(p.set)+store.LeftSuffix, func() error { return nil })
	}
	if n.crashed {
		n.terminate("power cut while it removed a replica")
	} else if err != nil {
		n.kill(vfs.KillProcess, "a replica cannot be removed: "+err.Error())
	}
}

// expendableZone chooses the zone that is lost at the end. Any zone will do if each set has its replicas in different zones. That is
// not so while moves are pending, because an unreachable node may have been replaced by a node in the zone of another replica. The
// function then chooses a zone that no set needs for its majority, or returns "" if there is none.
func (c *placement) expendableZone(rng stream) string {
	moving := c.pendingMove() != nil
	for _, i := range rng.Perm(len(c.w.nodes)) {
		zone := c.w.nodes[i].zone
		if !moving {
			return zone
		}
		inside := func(nodes []api.NodeID) (n int) {
			for _, id := range nodes {
				if c.w.node(id).zone == zone {
					n++
				}
			}
			return n
		}
		if !slices.ContainsFunc(c.table().Sets(), func(s *api.Set) bool {
			return 2*inside(s.Replicas) > len(s.Replicas) || 2*inside(s.Wanted) > len(s.Wanted)
		}) {
			return zone
		}
	}
	return ""
}

// zone partitions all nodes of one zone from the others, or cuts their power, for a while.
func (f *fault) zone() {
	w, lost, powerLoss, d := f.w, f.node().zone, f.rng.chance(50), f.rng.between(2*time.Second, 9*time.Second)
	var pairs []nodePair
	for _, n := range w.nodes {
		if n.zone != lost {
			continue
		}
		if powerLoss {
			n.keptDown = true
			n.kill(pick(f.rng, vfs.CrashModes()[1:]), "its zone has no power")
			f.later(d, func() { n.keptDown = false; n.start() })
			continue
		}
		for _, o := range w.nodes {
			if o.zone != lost {
				pairs = append(pairs, nodePair{n.id, o.id}, nodePair{o.id, n.id})
			}
		}
	}
	f.logf("%s, without power %t", lost, powerLoss)
	f.cutLinks(pairs, d)
}

// loseZone permanently stops the nodes that are outside of the chosen majority.
func (w *world) loseZone(inside map[api.NodeID]bool) {
	for _, n := range w.nodes {
		if !inside[n.id] {
			n.abandoned = true
			n.kill(vfs.KillProcess, "its zone is lost")
		}
	}
}

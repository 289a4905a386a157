package sim

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/command"
)

// The fault "astray" makes a replica apply an entry differently from the other replicas, as faulty memory or a faulty processor
// would. The replica opens a shard that no client asked for. Its state, snapshots and digests are then wrong, but no client gets a
// wrong reply. Other kinds of divergence could produce wrong replies before they are detected, and those could not be taken back.
//
// The cluster guarantees to detect the divergence and to replace the state with that of a correct replica. Until then another
// replica may be filled from the diverged one. If the diverged replicas become the majority, their state counts as correct. All
// replicas must be equal at the end.

// divergenceShard returns the shard that only a diverged replica has.
func divergenceShard(id api.SetID) api.ShardID { return api.QueueID(900 + int(id)).Shard(0) }

func (f *fault) diverge() {
	n, id := f.node(), f.set()
	f.damageWhen(n, false, func() bool {
		f.logf("node %d set %d", n.id, id)
		n.replica(id).divergeNext = true
		return true
	})
}

// corruptEntry returns the data that the replica applies in place of the entry. It adds an operation if the replica is due to
// diverge. An entry with bodies is left unchanged, because another operation would shift their offsets.
func (p *replica) corruptEntry(data []byte) []byte {
	if !p.divergeNext || len(data) == 0 {
		return data
	}
	batch, err := command.Parse(data)
	if err != nil || batch.Slots > 0 {
		return data
	}
	b := command.NewBuilder()
	b.Reset(batch.Header)
	it, op := batch.Ops(), command.Op{}
	for it.Next(&op) {
		b.Add(op)
	}
	b.Add(command.Op{Shard: divergenceShard(p.set), Call: &api.OpenShard{Version: 1}})
	p.divergeNext = false
	p.node.w.stats.hit("replicas gone astray")
	return b.Finish(batch.Time)
}

// diverged reports whether the replica has the state of a diverged replica.
func (p *replica) diverged() bool {
	_, _, ok := p.m.Broker().Attributes(divergenceShard(p.set))
	return ok
}

// watchFence checks that a replica does not take part in its set while its disk marks its state as wrong. When the mark first
// appears, the process is killed in half of the cases, because the fence must survive a restart. watchFence reports whether the node
// is still up.
func (p *replica) watchFence() bool {
	n, marked := p.node, p.st.Log().WrongState()
	if marked && !p.r.Status(n.now()).Repairing {
		n.w.violation("fence", "set %d node %d takes part although its disk says that its state is wrong", p.set, n.id)
	}
	first := marked && !p.fenced
	p.fenced = marked
	n.fencedSets = slices.DeleteFunc(n.fencedSets, func(id api.SetID) bool { return id == p.set })
	if marked {
		n.fencedSets = append(n.fencedSets, p.set)
	}
	if !first {
		return true
	}
	n.w.stats.hit("replicas fenced")
	if n.w.phase != loading || newStream(n.w.cfg.Seed, fmt.Sprint("fence ", n.id, n.incarnation)).chance(50) {
		return true
	}
	n.w.stats.hit("fenced replicas killed")
	n.kill(vfs.KillProcess, "killed behind its fence")
	return false
}

// divergence describes the diverged replicas of a set. It returns "" if the replicas of every set agree.
func (s *site) divergence() string {
	for _, id := range s.firstSets() {
		var wrong []api.NodeID
		for _, n := range s.nodes {
			if n.up && n.replica(id) != nil && n.replica(id).diverged() {
				wrong = append(wrong, n.id)
			}
		}
		if len(wrong) > 0 && len(wrong) < len(s.nodes) {
			return fmt.Sprintf("set %d: the states of nodes %v are wrong", id, wrong)
		}
	}
	return ""
}

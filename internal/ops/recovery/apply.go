package recovery

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/observe/trace"
	"github.com/opencmq/cmq/internal/ops/inspect"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Apply carries out the plan. After an error, or a crash at any moment, call Survey again with the same Request and apply the new
// plan. The order of the steps matters:
//
//  1. Write the cluster's new id to each directory, and mark the directory as recovering. From then on no lost node can talk to a
//     survivor.
//  2. Make the surviving copy of each inherited set its only voter. This must come after step 1, because the lost nodes could also
//     elect a leader if they came back.
//  3. After a restore from copies, remove the other replicas of these sets. Step 2 may need their messages.
//  4. Clear the recovering flag.
func (p *Plan) Apply() error {
	if err := p.Refusal(); err != nil || !p.Needed() {
		return err
	}
	claimed := map[api.NodeID]*datadir.Claimed{}
	defer func() {
		for _, c := range claimed {
			c.Close()
		}
	}()
	for _, n := range p.nodes {
		c, err := datadir.Claim(p.fs, n.Dir, n.Identity)
		if err != nil {
			return err
		}
		claimed[n.Identity.Node] = c
	}
	for _, n := range p.nodes {
		id := claimed[n.Identity.Node].Identity()
		if id.ID != p.NewID {
			id.Former = append(slices.Clone(id.Former), datadir.FormerCluster{ID: id.ID, Ends: p.ends(), Kept: p.kept()})
			on := fmt.Sprintf("node %d of cluster %s, without the lost nodes %v", id.Node, p.Cluster, p.Lost)
			if p.fromCopies {
				on = fmt.Sprintf("node %d of cluster %s, from copies of the nodes %v", id.Node, p.Cluster, p.Survivors)
			}
			id.Unaudited = append(slices.Clone(id.Unaudited), datadir.OfflineAction{Action: "RecoverCluster", On: on})
		}
		id.ID, id.Recovering, id.FromCopies = p.NewID, true, p.copiedNodes()
		if err := claimed[n.Identity.Node].Write(id); err != nil {
			return err
		}
	}
	for _, s := range p.Sets {
		if s.Outcome != Inherited {
			continue
		}
		if err := p.inherit(s.ID, s.Successor.Node); err != nil {
			return fmt.Errorf("set %d: %w", s.ID, err)
		}
	}
	if p.fromCopies {
		for _, n := range p.nodes {
			if err := p.removeOtherReplicas(n); err != nil {
				return err
			}
		}
	}
	for _, c := range claimed {
		id := c.Identity()
		id.Recovering, id.FromCopies, id.Sets = false, nil, p.heldSets(&id)
		if err := c.Write(id); err != nil {
			return err
		}
	}
	return nil
}

// ends returns the last entry of each set in the given directories. A node whose logs go no further can rejoin with its data.
func (p *Plan) ends() (ends []datadir.LogEnd) {
	for i := range p.Sets {
		if c := p.Sets[i].newest; c != nil {
			ends = append(ends, datadir.LogEnd{Set: p.Sets[i].ID, Index: c.Index, Term: c.Term})
		}
	}
	return ends
}

// kept returns the sets that the recovery does not change.
func (p *Plan) kept() (sets []api.SetID) {
	for _, s := range p.Sets {
		if s.Outcome == Kept {
			sets = append(sets, s.ID)
		}
	}
	return sets
}

// heldSets returns a node's sets with their replicas after the recovery. For an inherited set the node is listed as the only
// replica, which tells it that no other node can restore lost data. A node whose replica was removed lists the
// successor, so that it does not create the replica again before the cluster assigns it.
func (p *Plan) heldSets(id *datadir.Identity) []datadir.HeldReplica {
	sets := slices.Clone(id.Sets)
	for _, s := range p.Sets {
		if s.Outcome == Inherited && (p.fromCopies || s.Successor.Node == id.Node) {
			sets = slices.DeleteFunc(sets, func(h datadir.HeldReplica) bool { return h.Set == s.ID })
			sets = append(sets, datadir.HeldReplica{Set: s.ID, Replicas: []api.NodeID{s.Successor.Node}})
		}
	}
	return sets
}

// Refusal returns the reasons why Apply would refuse to change anything, with advice, or nil if Apply would proceed.
func (p *Plan) Refusal() error {
	var list []error
	for _, s := range p.Sets {
		switch {
		case s.Outcome == Unclear:
			list = append(list, fmt.Errorf("%s has lost its majority, and %s on another machine may have a newer replica: copy all surviving data directories to one machine, and pass them all to cmq recover", s.describe(), nodes(s.Others)))
		case s.Outcome == Outdated:
			list = append(list, fmt.Errorf("%s had its only current replica on %s, and the replica here is outdated: look for that disk first. Only if it is permanently lost, add --old-replicas to restart from the outdated replica", s.describe(), nodes(s.Voters)))
		case s.Outcome == Lost && p.needsAllSets && !p.begun:
			list = append(list, lostSetError(&s))
		case s.Successor != nil && s.Successor.Refused != "" && p.fromCopies && len(s.Left)+len(s.Repairing) > 1:
			list = append(list, fmt.Errorf("%s cannot be recovered from its newest replica: %s. To use the next newest, "+
				"move %s out of the data directory", s.describe(), s.Successor.Refused, s.Successor.Dir))
		case s.Successor != nil && s.Successor.Refused != "":
			list = append(list, fmt.Errorf("%s cannot be recovered: %s", s.describe(), s.Successor.Refused))
		}
	}
	if !p.begun { // an interrupted recovery must be able to finish
		list = append(list, p.repeats...)
	}
	return errors.Join(list...)
}

func (p *Plan) inherit(id api.SetID, node api.NodeID) error {
	n, d := p.replica(id, node)
	st, err := store.Open(p.fs, d.Dir, options(n, id))
	if err != nil {
		return err
	}
	if err := p.complete(p.set(id), st); err != nil {
		return errors.Join(err, st.Close())
	}
	m, _ := machine(p.fs, n, d)
	var settle func()
	if c, ok := m.(*controller.Machine); ok {
		settle = func() { c.RecoverPlacement(p.newReplicas(), p.layouts...) }
	} else if data, ok := m.(*engine.Machine); ok {
		settle = func() {
			for _, r := range p.set(id).ownershipChanges {
				data.SetOwnership(r.ownership, r.members...)
			}
			for _, shard := range p.set(id).shards {
				data.Broker().OpenLostShard(shard)
			}
		}
	}
	return errors.Join(set.ForceSingleVoter(st, m, node, p.numberGap(p.set(id)), settle), st.Close())
}

// newReplicas returns the replicas of the sets that the recovery changes. They are written to the metadata, from which the other
// nodes learn where to send requests and which nodes must be present.
func (p *Plan) newReplicas() (holders []api.Set) {
	for _, s := range p.Sets {
		switch {
		case s.Outcome == Inherited:
			holders = append(holders, api.Set{ID: s.ID, Replicas: []api.NodeID{s.Successor.Node}})
		case s.Outcome == Elsewhere && len(s.Left) == 1: // the set is inherited on the other machine
			holders = append(holders, api.Set{ID: s.ID, Replicas: s.Left})
		}
	}
	return holders
}

// firstSegmentBytes is the size of the first segment of an inherited log. It is small because the disk may be full. The node creates
// later segments with the configured size.
const firstSegmentBytes = 1 << 20

// options returns the store options for a replica that has no other replicas to repair it.
func options(n *inspect.Node, id api.SetID) store.Options {
	opt := store.Options{
		Cluster: uint64(n.Identity.Stamp), Set: uint16(id), Replica: uint64(n.Identity.Node), SegmentSize: firstSegmentBytes,
		SingleReplica: true,
	}
	if id != api.ControllerSet {
		opt.Message, opt.Usable = engine.StoredMessage, engine.UsableEntry
	}
	return opt
}

// machine creates the state machine of a set. For the controller's set it also returns the metadata cache in which the machine
// publishes its table.
func machine(fsys vfs.FS, n *inspect.Node, d inspect.SetDir) (set.Recoverable, *controller.MetadataCache) {
	if d.ID == api.ControllerSet {
		metadataCache := controller.NewMetadataCache()
		return controller.NewMachine(controller.MachineConfig{Node: n.Identity.Node, MetadataCache: metadataCache}), metadataCache
	}
	silent := slog.New(slog.DiscardHandler)
	traces := trace.Open(trace.Config{FS: fsys, Dir: datadir.TraceDir(n.Dir, d.ID), Logger: silent, Room: func() (int64, bool) { return math.MaxInt64, false }})
	return engine.New(engine.Config{
		Set: d.ID, Node: n.Identity.Node, Logger: silent, Traces: traces, FS: fsys, Dir: d.Dir,
		Refs: msgindex.Options{Cluster: uint64(n.Identity.Stamp), Set: uint16(d.ID)},
	}), nil
}

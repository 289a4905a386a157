package hosting

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"syscall"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// The data directory and the controller's metadata determine which replicas a node has. The configuration does not: otherwise a
// longer list of nodes would make one node forget its sets, and another node start them empty.

// pendingReplica is a replica that is being opened.
type pendingReplica struct {
	h    *Replica
	opt  store.Options
	disk *store.Prepared // nil if the replica has no directory yet
	// startsEmpty is true if the set has no history: it is being created, or the operator has declared its data lost.
	startsEmpty bool
	// newcomer is true if this node never had a replica of the set.
	newcomer bool
}

// BootIndex is the index of the empty snapshot with which every replica of a new set starts. For a data set it is relative to the
// start of the site's first index block, plus the cluster's index offset.
const BootIndex = 1

// Open opens the replicas in the data directory, and creates those that are to start empty. It checks all directories before it
// modifies any.
func (m *Manager) Open() error {
	held, err := m.localSets()
	if err == nil {
		err = m.CheckSetsMatchSite(held)
	}
	if err != nil {
		return err
	}
	list, err := m.prepareSets(held)
	// An incomplete directory that the identity does not list is not a replica: the node crashed while creating it. If the replica
	// is still needed, OpenAssigned creates it again.
	list = slices.DeleteFunc(list, func(o *pendingReplica) bool { return o.disk == nil && len(o.h.replicas) == 0 })
	if err == nil {
		err = m.checkMissingDirs(list)
	}
	if err == nil {
		err = m.recordFloor(held)
	}
	return m.hostReplicas(list, err)
}

// recordFloor keeps releases below api.FloorLevel from opening the directory, because every set is about to be raised.
// On a full disk it takes the space from a replica's reserve.
func (m *Manager) recordFloor(held []datadir.HeldReplica) error {
	raise := func(id *datadir.Identity) bool {
		below := id.Level < api.FloorLevel
		id.Level = max(id.Level, api.FloorLevel)
		return below
	}
	freesSpace := func(h datadir.HeldReplica) bool { return store.FreeBallast(m.cfg.FS, m.setDir(h.Set)) }
	for {
		err := m.cfg.Identity.Update(raise)
		if !isDiskFull(err) {
			return err
		}
		if !slices.ContainsFunc(held, freesSpace) {
			return fmt.Errorf("the disk is full, and no reserve is left; free 1 MiB, and start the node again: %w", err)
		}
	}
}

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// CheckSetsMatchSite returns an error if the cluster was bootstrapped with a different site number than the configuration has.
func (m *Manager) CheckSetsMatchSite(held []datadir.HeldReplica) error {
	site, first := m.cfg.Site, m.cfg.FirstBlock
	for _, h := range held {
		if h.Set != api.ControllerSet && h.Set.Site() != m.cfg.Site {
			site = h.Set.Site()
		}
	}
	if id := m.cfg.Identity.Load(); id.Member() {
		first = id.FirstBlock
	}
	if site == m.cfg.Site && first == m.cfg.FirstBlock {
		return nil
	}
	return fmt.Errorf("site.number is %d, but the cluster in %s was created as site %d, and its number cannot change: set site.number: %d; nothing was changed",
		m.cfg.Site.Number(m.cfg.FirstBlock), m.cfg.DataDir, site.Number(first), site.Number(first))
}

// hostReplicas opens, registers and starts the replicas in list, either all or none. If err is not nil, it only closes their
// directories and returns the error.
func (m *Manager) hostReplicas(list []*pendingReplica, err error) error {
	var open []*Replica
	for _, o := range list {
		if err == nil {
			err = m.openReplica(o)
		} else if o.disk != nil {
			err = errors.Join(err, o.disk.Close())
		}
		if err == nil {
			open = append(open, o.h)
		}
	}
	if err == nil {
		err = m.recordSets(open)
	}
	if err != nil {
		for _, h := range open {
			err = errors.Join(err, h.Store.Close())
		}
		return err
	}
	for _, h := range open {
		h.ctx, h.cancel = context.WithCancel(m.cfg.Context)
		h.Host = set.NewHost(h.Raft, set.HostConfig{
			Clock: m.cfg.Clock, Send: m.cfg.Network.Sender(h.ID), Failed: func(err error) { m.cfg.Events.Failed(h.ID, err) }, Slow: m.cfg.Slow,
		})
	}
	m.cfg.Replicas.add(open)
	for _, h := range open {
		m.cfg.Go(func() { m.watchLeaders(h) })
		m.cfg.Go(func() { m.reconcileMembers(h) })
		if h.Traces != nil {
			m.cfg.Go(func() { m.fillTraces(h) })
		}
		if h.Traces != nil && m.cfg.Storage.ScrubRate > 0 {
			m.cfg.Go(func() { m.scrubTraces(h) })
		}
		if len(h.replicas) == 1 {
			h.campaign()
		}
	}
	return nil
}

// localSets lists the sets that the identity assigns to this node, and the sets that have a directory here.
func (m *Manager) localSets() ([]datadir.HeldReplica, error) {
	id := m.cfg.Identity.Load()
	var held []datadir.HeldReplica
	add := func(h datadir.HeldReplica) {
		if !slices.ContainsFunc(held, func(o datadir.HeldReplica) bool { return o.Set == h.Set }) {
			held = append(held, h)
		}
	}
	for _, h := range id.Sets {
		if slices.Contains(h.Replicas, m.cfg.Self) {
			add(h)
		}
	}
	hasAll := len(id.Sets) == 0 && len(m.cfg.Seeds) == 1 // release 0.1.0 recorded no list, and a single node has all sets
	if hasAll {
		for _, s := range m.bootstrapCommand().Sets {
			add(datadir.HeldReplica{Set: s.ID, Replicas: s.Replicas})
		}
	}
	names, err := m.cfg.FS.ReadDir(m.cfg.DataDir)
	for _, name := range names {
		if s, ok := datadir.SetOf(name); ok {
			add(datadir.HeldReplica{Set: s})
		}
	}
	return held, err
}

// recordSets adds the open replicas to the identity, so that a later start notices if the directory of a replica has vanished.
func (m *Manager) recordSets(open []*Replica) error {
	return m.cfg.Identity.Update(func(id *datadir.Identity) bool {
		before := *id
		id.Sets = slices.Clone(id.Sets)
		for _, h := range open {
			if !slices.ContainsFunc(id.Sets, func(o datadir.HeldReplica) bool { return o.Set == h.ID && slices.Contains(o.Replicas, m.cfg.Self) }) {
				id.Sets = slices.DeleteFunc(id.Sets, func(o datadir.HeldReplica) bool { return o.Set == h.ID })
				id.Sets = append(id.Sets, datadir.HeldReplica{Set: h.ID, Replicas: h.replicas})
				id.Left = slices.DeleteFunc(slices.Clone(id.Left), func(l datadir.RemovedReplica) bool { return l.Set == h.ID }) // the new replica may vote from now on
			}
		}
		id.Promised = 0
		same := func(a, b datadir.HeldReplica) bool { return a.Set == b.Set && slices.Equal(a.Replicas, b.Replicas) }
		return before.Promised != 0 || !slices.EqualFunc(id.Sets, before.Sets, same)
	})
}

// bootstrapCommand returns the first command of set 0. The first leader proposes it, and repetitions by later leaders have no
// effect. Its sets are those that the nodes agreed on during bootstrap.
func (m *Manager) bootstrapCommand() *meta.Bootstrap {
	id := m.cfg.Identity.Load()
	b := controller.Plan(uint64(id.ID), m.cfg.Seeds, m.cfg.InitialKey(), &m.cfg.Limits).AtSite(m.cfg.Site)
	if len(id.Sets) > 0 {
		b.Sets = nil
		for _, h := range id.Sets {
			b.Sets = append(b.Sets, api.Set{ID: h.Set, Replicas: h.Replicas})
		}
	}
	return b
}

// prepareSets reads the directories of sets without modifying them. After an error, the caller must still close the directories in
// the returned list.
func (m *Manager) prepareSets(held []datadir.HeldReplica) (list []*pendingReplica, err error) {
	id := m.cfg.Identity.Load()
	for _, s := range held {
		o := &pendingReplica{
			h:           &Replica{ID: s.Set, node: m.cfg.Self, metadata: m.cfg.Meta.MetadataCache, clock: m.cfg.Clock, replicas: s.Replicas},
			startsEmpty: id.Promised == id.ID,
		}
		o.h.fs = vfs.Counted(m.cfg.FS, &o.h.written)
		o.opt = m.storeOptions(o.h)
		o.disk, err = store.Prepare(o.h.fs, m.setDir(s.Set), o.opt)
		if err != nil && !errors.Is(err, store.ErrNotExist) {
			return list, fmt.Errorf("set %d: %w", s.Set, err)
		}
		list = append(list, o)
		if o.disk != nil && len(o.h.replicas) == 0 {
			for _, v := range o.disk.Voters() {
				o.h.replicas = append(o.h.replicas, api.NodeID(v))
			}
		}
	}
	return list, nil
}

// lostSuffix, appended to the name of a set's directory, names an empty file with which the operator declares the set's data lost.
const lostSuffix = ".lost"

// checkMissingDirs refuses to restart a single-replica set empty on a node that has run before, unless the operator has declared it
// lost. Its directory was lost, or is missing from a backup. A set with other replicas refills the missing replica instead.
func (m *Manager) checkMissingDirs(list []*pendingReplica) error {
	for _, o := range list {
		if o.disk != nil || o.startsEmpty {
			continue
		}
		dir := m.setDir(o.h.ID)
		if !o.opt.SingleReplica {
			m.cfg.Logger.Warn("the directory of a replica is missing; its data is copied from the other replicas", "set", o.h.ID, "dir", dir)
			continue
		}
		if _, err := m.cfg.FS.Stat(dir + lostSuffix); errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("set %d: %s is missing, though this node has run before, and it is the only replica of the set: restore "+
				"the whole data directory from a backup; "+
				"or, to start the set without its data, create the empty file %s%s; nothing was changed", o.h.ID, dir, dir, lostSuffix)
		} else if err != nil {
			return err
		}
		o.startsEmpty = true
	}
	return nil
}

// openReplica opens or creates the replica's store, and builds the replica. It does not start the loop.
func (m *Manager) openReplica(o *pendingReplica) error {
	h := o.h
	if o.disk == nil { // old traces may belong to a different log
		m.removeTraces(h.ID)
	}
	machine := m.newMachine(h)
	st, err := m.openStore(o)
	if err != nil {
		return fmt.Errorf("set %d: %w", h.ID, err)
	}
	h.Store = st
	h.Raft, err = set.NewReplica(set.Config{
		Set: h.ID, Node: m.cfg.Self, Incarnation: rand.Uint32(), Machine: machine, Store: st, Logger: m.cfg.Logger, Replicas: h.replicas,
		Newcomer: o.newcomer, SavedVote: m.previousVote(h.ID),
		FetchRate: int(m.cfg.Storage.FetchRate), DirectWrites: m.cfg.Storage.DirectWrites,
		LeaderDirectWrites: m.cfg.Storage.LeaderDirectWrites,
		ClockJumps:         m.clockJumps(), ReceiveTime: m.cfg.Network.ReceiveTime,
		SendWindow: m.cfg.Network.SendWindow, CheckSpace: m.cfg.Storage.CheckSpace,
		Maintenance: maintain.Settings{
			ScrubRate: m.scrubRate(), ScrubPause: m.cfg.Storage.ScrubPause, EraseDeadline: m.cfg.Storage.EraseDeadline,
			Room: m.cfg.Storage.Room, DiskLoad: &m.diskLoad,
		},
	})
	if err != nil {
		return errors.Join(fmt.Errorf("set %d: %w", h.ID, err), st.Close())
	}
	return nil
}

// openStore opens an existing store, or creates one. Unless the set starts empty, the new store is marked as lost, so that the
// replica is refilled from its peers before it votes.
func (m *Manager) openStore(o *pendingReplica) (*store.Store, error) {
	dir := m.setDir(o.h.ID)
	switch {
	case o.disk != nil:
		return o.disk.Open()
	case !o.startsEmpty:
		return store.CreateLost(o.h.fs, dir, o.opt)
	}
	conf := &raftpb.ConfState{}
	for _, v := range o.h.replicas {
		conf.Voters = append(conf.Voters, uint64(v))
	}
	confState, err := proto.MarshalOptions{Deterministic: true}.Marshal(conf)
	if err != nil {
		return nil, err
	}
	index := uint64(BootIndex)
	if o.h.ID != api.ControllerSet {
		index += m.cfg.FirstBlock.Start() + m.cfg.Identity.Load().IndexOffset
	}
	st, err := store.Create(o.h.fs, dir, o.opt, store.Snapshot{Index: index, Term: 1, ConfState: confState})
	if err != nil {
		return nil, err
	}
	if err := m.cfg.FS.Remove(dir + lostSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, errors.Join(err, st.Close())
	}
	return st, nil
}

// OpenAssigned creates the replicas that the controller assigns to this node and that it does not have, because its disk was
// replaced or the set is new to it. The other replicas then fill them.
func (m *Manager) OpenAssigned() {
	for m.cfg.Context.Err() == nil {
		news := []<-chan struct{}{m.cfg.Meta.Changed(), m.cfg.Replicas.Changed()}
		id, err := m.openMissing()
		switch {
		case isDiskFull(err): // it may have filled since the assignment
			m.cfg.Logger.Warn("the disk has no space for a new replica; retrying", "set", id, "err", err)
		case err != nil:
			m.cfg.Events.Failed(id, err)
			return
		}
		again := controller.MaxBackoff
		if err := m.createNewSetReplica(); err != nil {
			m.cfg.Logger.Debug("the replica of a new set could not be created yet", "err", err)
			again = controller.MinBackoff
		}
		ctx, cancel := clock.WithTimeout(m.cfg.Context, m.cfg.Clock, again)
		_ = wake.WaitAny(ctx, news) // check again after a change or the timeout
		cancel()
	}
}

// openMissing opens the assigned replicas of existing sets that this node is missing. With an error it returns the first of those
// sets.
func (m *Manager) openMissing() (api.SetID, error) {
	m.hostingMu <- struct{}{}
	defer func() { <-m.hostingMu }()
	table := m.cfg.Meta.Table()
	var missing []datadir.HeldReplica
	for _, s := range table.Sets() {
		if holders := s.Holders(); slices.Contains(holders, m.cfg.Self) && m.cfg.Replicas.Get(s.ID) == nil && len(holders) > 1 {
			missing = append(missing, datadir.HeldReplica{Set: s.ID, Replicas: holders})
		}
	}
	if len(missing) == 0 {
		return 0, nil
	}
	list, err := m.prepareSets(missing)
	for _, o := range list {
		o.newcomer = table.Set(o.h.ID).IsNewReplica(m.cfg.Self)
		m.cfg.Logger.Info("this node has no data for one of its replicas; the data is copied from the other replicas", "set", o.h.ID, "new", o.newcomer)
	}
	return missing[0].Set, m.hostReplicas(list, err)
}

// createNewSetReplica creates this node's replica of a set that the controller is creating, and reports that to the controller. A
// replica may start empty only if the controller names this node with this exact data directory, and the directory has no record of
// the set. Otherwise a node that had lost its replica could vote with an empty log.
func (m *Manager) createNewSetReplica() error {
	pending, id := m.cfg.Meta.Table().PendingSet(), m.cfg.Identity.Load()
	self := meta.NodeIncarnation{Node: m.cfg.Self, Directory: uint64(id.Directory)}
	if !pending.Awaits(self) {
		return nil
	}
	if h := m.cfg.Replicas.Get(pending.Set); h != nil && !h.holdsNoShards() {
		return fmt.Errorf("set %d: this node has a replica of an older set with the same number", pending.Set)
	} else if h == nil {
		if slices.ContainsFunc(id.Sets, func(h datadir.HeldReplica) bool { return h.Set == pending.Set }) {
			return fmt.Errorf("set %d: this node had a replica of a set with this number, but that replica's data is missing", pending.Set)
		}
		held := datadir.HeldReplica{Set: pending.Set}
		for _, s := range pending.Members {
			held.Replicas = append(held.Replicas, s.Node)
		}
		list, err := m.prepareSets([]datadir.HeldReplica{held})
		for _, o := range list {
			o.startsEmpty = true
		}
		if err := m.hostReplicas(list, err); err != nil {
			return err
		}
	}
	return m.cfg.Meta.TryChange(m.cfg.Context, &meta.ReportReplicaCreated{Set: pending.Set, Member: self})
}

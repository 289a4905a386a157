package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/iam/vault"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/encryption"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
)

// Target describes the node whose data directory Restore creates.
type Target struct {
	FS       vfs.FS
	Dir      string
	Node     api.NodeID
	Cluster  string         // name of the cluster; empty: the name in the backup
	ID       datadir.Number // of the new cluster; 0: random
	Progress func(text string)

	Generation  int          // of the backup; Newest if zero
	StorageKeys *secret.Ring // encrypt the new directory; nil: it is not encrypted
	Plaintext   bool         // allows an encrypted backup without StorageKeys
}

// Restored is the result of Restore.
type Restored struct {
	Cluster string         `json:"cluster"`
	ID      datadir.Number `json:"id"`
	Node    api.NodeID     `json:"node"`
	// Missing is the number of messages that are in queues but not in the backup.
	Missing    int `json:"missing"`
	Generation int `json:"generation"`
	// Protections are the security settings of the old cluster that the configuration of the new nodes should have, see Cluster.
	Protections []string `json:"protections"`

	Credentials []Credential `json:"credentials"`
	// SecretKeys has the fingerprints of the cluster secrets with which the stored secrets are encrypted.
	SecretKeys []string `json:"-"`

	MissingSets []api.SetID `json:"missingSets,omitempty"` // the sets that a partial generation lacks; they are empty
	emptied     []string    // the queues and topics on those sets
}

// Incomplete returns an error if the restored queues lack messages.
func (r *Restored) Incomplete() error {
	if len(r.MissingSets) > 0 {
		return fmt.Errorf("the node can start, but generation %d lacks the messages on %s, of these queues and topics: %s. "+
			"cmq backup messages reads a queue from an older generation",
			r.Generation, nameSets(r.MissingSets), cmp.Or(strings.Join(r.emptied, ", "), "none"))
	}
	if r.Missing == 0 {
		return nil
	}
	return fmt.Errorf("%d messages are missing, because no node could read them when the backup was created. "+
		"All other data is restored, and the node can start. Another generation may have the messages: see cmq backup list",
		r.Missing)
}

// Restore creates the data directory of a node from a backup. The node is the only member of a cluster with a new id, and other
// nodes can join it. Restore refuses a directory that has data. After an error, or a crash at any moment, it can be called again.
func Restore(ctx context.Context, from Destination, to Target) (*Restored, error) {
	c, err := readCatalog(ctx, from)
	if err != nil {
		return nil, err
	}
	m, err := c.find(ctx, to.Generation)
	if err != nil {
		return nil, err
	}
	if last := c.last(); to.Generation == Newest && last.partial() && to.Progress != nil {
		to.Progress(fmt.Sprintf("warning: restoring generation %d, although a newer one exists: %v", m.Generation, last.Incomplete()))
	}
	if err := m.restorable(); err != nil {
		return nil, err
	}
	if m.Key != "" && to.StorageKeys == nil && !to.Plaintext {
		return nil, errors.New("the backup is encrypted, but the restored files would not be: give the new node's key with --storage-key-file or " +
			"--storage-key-command, or allow unencrypted files with --plaintext")
	}
	// The operator has allowed plaintext for this backup, so a warning is enough.
	if len(m.StorageKeys) > 0 && to.StorageKeys == nil && !to.Plaintext && to.Progress != nil {
		to.Progress("warning: the old cluster encrypted its files, but the restored files are plaintext until the node gets " +
			"storage.key_file; --storage-key-file would encrypt them from the start")
	}
	to.Cluster = cmp.Or(to.Cluster, m.Cluster)
	to.ID = cmp.Or(to.ID, datadir.RandomNumber())
	if err := refuseUnknownFiles(to); err != nil {
		return nil, err
	}
	if err := checkStorageKey(ctx, m, to); err != nil {
		return nil, err
	}
	dir, err := datadir.Claim(to.FS, to.Dir, datadir.Identity{Cluster: to.Cluster, Node: to.Node})
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	id := dir.Identity()
	if err := ensureEmpty(to, &id); err != nil {
		return nil, err
	}
	to.FS, err = encryption.Begin(to.FS, to.Dir, &id, to.StorageKeys)
	if err != nil {
		return nil, err
	}
	id.ID, id.Stamp, id.Level, id.FirstBlock, id.Recovering = to.ID, m.Stamp, api.Level(m.Level), m.FirstBlock, true
	id.IndexOffset = m.IndexOffset
	if err := dir.Write(id); err != nil {
		return nil, err
	}
	r := &Restored{Cluster: to.Cluster, ID: id.ID, Node: to.Node, Generation: m.Generation, MissingSets: m.MissingSets}
	m.addEmptySets()
	var table *meta.Table // of the old cluster, from the controller's set, which is the first
	for i := range m.Sets {
		missing, err := restoreSet(ctx, from, to, m, &m.Sets[i], &table)
		if err != nil {
			return nil, explainDamage(ctx, from, m, fmt.Errorf("set %d: %w", m.Sets[i].ID, err))
		}
		r.Missing += missing
		id.Sets = append(id.Sets, datadir.HeldReplica{Set: m.Sets[i].ID, Replicas: []api.NodeID{to.Node}})
		if to.Progress != nil {
			to.Progress(fmt.Sprintf("replica set %d is restored (%d of %d)", m.Sets[i].ID, i+1, len(m.Sets)))
		}
	}
	r.Protections = protections(m, table)
	r.emptied = m.emptiedNames(table)
	r.Credentials = UsableCredentials(table)
	r.SecretKeys = vault.New(vault.Config{}).MissingKeys(table)
	id.Private = true
	id.Unaudited = []datadir.OfflineAction{{
		Action: "RestoreBackup", On: fmt.Sprintf("backup of cluster %s begun at %s, on node %d", m.Cluster, m.Began.UTC().Format(time.RFC3339), to.Node),
	}}
	id.Recovering = false
	return r, dir.Write(id)
}

// refuseUnknownFiles refuses a directory with files that do not belong to a node, because the operator probably meant another
// directory.
func refuseUnknownFiles(to Target) error {
	names, err := to.FS.ReadDir(to.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	hasIdentity := slices.Contains(names, datadir.IdentityName)
	for _, name := range names {
		if hasIdentity && (name == datadir.HistoryName || name == datadir.TracesName) {
			continue
		}
		if _, set := datadir.SetOf(strings.TrimSuffix(name, store.LeftSuffix)); !set && name != datadir.LockName && name != "lost+found" && !strings.HasPrefix(name, datadir.IdentityName) {
			return fmt.Errorf("%s is not empty: it contains %s, which is not a file of cmq; use an empty directory", to.Dir, name)
		}
	}
	return err
}

// ensureEmpty refuses a directory that has data, and removes the sets that an interrupted Restore has left.
func ensureEmpty(to Target, id *datadir.Identity) error {
	names, err := to.FS.ReadDir(to.Dir)
	if err != nil {
		return err
	}
	sets := slices.DeleteFunc(names, func(name string) bool { _, ok := datadir.SetOf(name); return !ok })
	if !id.Restoring() && (id.ID != 0 || id.Promised != 0 || len(sets) > 0) {
		return fmt.Errorf("%s has data of node %d of cluster %q, which the restore would overwrite: use an empty directory, or move this directory aside first", to.Dir, id.Node, id.Cluster)
	}
	for _, name := range sets {
		s, _ := datadir.SetOf(name)
		if err := store.RemoveDir(to.FS, datadir.SetDir(to.Dir, s), func() error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

// machineConfig returns the configuration for the state machine of a data set whose reference files are in dir.
func machineConfig(fsys vfs.FS, dir string, stamp datadir.Number, id api.SetID) engine.Config {
	return engine.Config{
		Set: id, Logger: slog.New(slog.DiscardHandler), FS: fsys, Dir: dir, Refs: msgindex.Options{Cluster: uint64(stamp), Set: uint16(id)},
	}
}

// setRestore is a set that is being restored.
type setRestore struct {
	from          Destination
	set           *Set
	store         *store.Store
	machine       set.Recoverable
	cfg           engine.Config             // of a data set's machine
	metadataCache *controller.MetadataCache // only for the controller's set: gives access to its table
	adjustState   func()                    // changes the state after the log is replayed; may be nil
	conf          []byte

	oldTable *meta.Table // only for the controller's set: the metadata before adjustState has replaced the nodes
}

// segmentBytes is the size of the segment files of the restored log. The node merges them later, and creates new segments with the
// configured size.
const segmentBytes = 4 << 20

// restoreSet creates the directory of one replica, and returns the number of missing messages. For the controller's set it stores
// the old metadata in *table; for a data set it reads *table.
//
// A queue may have been deleted after the end of its data set was read and before the end of the controller's set was. The restored
// cluster would never remove that queue's messages, so restoreSet drops its shards.
func restoreSet(ctx context.Context, from Destination, to Target, m *Manifest, s *Set, table **meta.Table) (missing int, err error) {
	r, err := unpack(ctx, from, to, m, s)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, r.store.Close()) }()
	if data, ok := r.machine.(*engine.Machine); ok && *table != nil {
		if err := m.checkEmptySets(*table); err != nil {
			return 0, err
		}
		r.adjustState = func() {
			data.DropShards(r.store.Log().LastIndex()+1, r.set.Term, (*table).Deleted)
			m.restartMissingShards(data, s, *table)
		}
	}
	gap := api.NewNumberGap(1, uint64(to.ID))
	if err := set.ForceSingleVoter(r.store, r.machine, to.Node, gap, r.adjustState); err != nil {
		return 0, err
	}
	if r.metadataCache != nil {
		*table = r.oldTable
	}
	return r.countMissing()
}

// newSetRestore returns the empty state machine of a set, and the options for its store.
func newSetRestore(from Destination, to Target, m *Manifest, s *Set) (*setRestore, store.Options) {
	dir := datadir.SetDir(to.Dir, s.ID)
	opt := store.Options{Cluster: uint64(m.Stamp), Set: uint16(s.ID), Replica: uint64(to.Node), SegmentSize: segmentBytes, SingleReplica: true}
	r := &setRestore{from: from, set: s}
	if s.ID == api.ControllerSet {
		r.metadataCache = controller.NewMetadataCache()
		c := controller.NewMachine(controller.MachineConfig{Node: to.Node, MetadataCache: r.metadataCache})
		r.machine = c
		r.adjustState = func() {
			r.oldTable = r.metadataCache.Table()
			c.AddIDRange(m.newIDRange())
			c.ResetToSingleNode(to.Node)
		}
	} else {
		opt.Message, opt.Usable = engine.StoredMessage, engine.UsableEntry
		r.cfg = machineConfig(to.FS, dir, m.Stamp, s.ID)
		r.machine = engine.New(r.cfg)
	}
	return r, opt
}

// unpack creates the directory of a replica from the backup of a set: the snapshot, its messages, and the log after the snapshot.
func unpack(ctx context.Context, from Destination, to Target, m *Manifest, s *Set) (_ *setRestore, err error) {
	r, opt := newSetRestore(from, to, m, s)
	dir := datadir.SetDir(to.Dir, s.ID)
	r.conf, err = proto.Marshal(&raftpb.ConfState{Voters: []uint64{uint64(to.Node)}})
	if err != nil {
		return nil, err
	}
	r.store, err = store.Create(to.FS, dir, opt, store.Snapshot{Index: 1, Term: 1, ConfState: r.conf})
	if err != nil {
		return nil, err
	}
	if err = r.restoreSnapshot(ctx); err == nil {
		err = r.restoreLog(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, r.store.Close())
	}
	return r, nil
}

// newIDRange returns a new salt for the message ids that a restored cluster assigns. Other clusters may be restored from
// the same backup, and assign the same ids.
func (m *Manifest) newIDRange() api.IDRange {
	r := api.IDRange{Salt: api.NewIDSalt(uint64(datadir.RandomNumber())), Block: m.FirstBlock, After: map[api.SetID]uint64{}}
	for _, s := range m.Sets {
		// A set that was copied later may have messages that this set assigned soon after End. New ids begin a whole
		// increment later.
		r.After[s.ID] = max(s.Index, s.End) + api.IndexIncrement/2
	}
	return r
}

// restoreSnapshot installs the snapshot in the store, with its reference files and messages.
func (r *setRestore) restoreSnapshot(ctx context.Context) error {
	blob, refFiles := r.set.realSnapshot()
	data, err := getAll(ctx, r.from, blob)
	if err != nil {
		return err
	}
	staging, err := r.store.Stage(r.set.Index, r.set.Term, store.SnapshotSum(data))
	if err != nil {
		return err
	}
	if err := staging.AddSnapshot(0, data); err != nil {
		return err
	}
	var files []msgindex.File
	for _, f := range refFiles {
		refs, err := getAll(ctx, r.from, f.Blob)
		if err != nil {
			return err
		}
		if err := staging.AddRef(f.File, 0, refs); err != nil {
			return err
		}
		files = append(files, f.File)
	}
	if files, err = staging.Keep(data, files); err != nil {
		return err
	}
	live, err := r.machine.Live(data, files)
	if err != nil {
		return err
	}
	if live != nil {
		live = store.ReadAhead(live, len(data))
		for _, p := range r.set.Messages {
			if err := r.restoreRange(ctx, live, p); err != nil {
				return err
			}
		}
		if err := r.store.Flush(); err != nil {
			return err
		}
	}
	snapshot := store.Snapshot{Index: r.set.Index, Term: r.set.Term, ConfState: r.conf, Parts: [][]byte{data}, Refs: files}
	if err := staging.Finish(snapshot, segment.HardState{Term: r.set.Term, Commit: r.set.Index}); err != nil {
		return err
	}
	return r.store.Install(staging, 0)
}

// restoreRange stores the messages of a range that the snapshot still needs.
func (r *setRestore) restoreRange(ctx context.Context, live store.Live, p MessageRange) error {
	needed := store.RefSet{}
	err := live.Each(p.Lo, p.Hi, func(run store.Run) error {
		for i := range run.N {
			needed.Add(store.Ref{Index: run.Index, Slot: run.Slot + i})
		}
		return nil
	})
	if err != nil {
		return err
	}
	return eachResponse(ctx, r.from, p.Blob, func(a *fetch.Response) error {
		return r.store.Add(slices.DeleteFunc(a.Messages, func(m store.Message) bool { return !needed.Remove(m.Ref) }))
	})
}

// restoreLog appends the entries after the snapshot to the log.
func (r *setRestore) restoreLog(ctx context.Context) error {
	err := eachResponse(ctx, r.from, r.set.Log, func(a *fetch.Response) error {
		if len(a.Entries) == 0 || a.Entries[0].GetIndex() != r.store.Log().LastIndex()+1 {
			return errBadResponses
		}
		entries := fetch.FromRaft(a.Entries)
		last := entries[len(entries)-1]
		return r.store.Log().Append(entries, segment.HardState{Term: last.Term, Commit: last.Index}, true)
	})
	if err != nil {
		return err
	}
	if last := r.store.Log().LastIndex(); last < r.set.End {
		return fmt.Errorf("the backup is incomplete: its log ends at entry %d, but should end at entry %d", last, r.set.End)
	}
	return nil
}

// countMissing counts the messages that the restored state needs and that are in no file.
func (r *setRestore) countMissing() (n int, err error) {
	snapshot, err := r.store.LatestSnapshot()
	if err != nil {
		return 0, err
	}
	live, err := r.machine.Live(snapshot.Data(), snapshot.Refs)
	if err != nil || live == nil {
		return 0, err
	}
	err = r.store.Missing(live, func(int) error { return nil }, func(store.Ref) error {
		n++
		return nil
	})
	return n, err
}

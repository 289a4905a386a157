package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
	"github.com/opencmq/cmq/internal/store/snapshotfile"
)

// Set is a replica that is open for inspection.
type Set struct {
	SetDir
	Owner    snapshotfile.Identity
	Running  bool           // a node uses the directory
	Contents store.Contents // zero if the root cannot be read
	Problems []Problem      // the problems that Open found
	Voters   []api.NodeID   // of the set, as of the newest snapshot; nil if no snapshot can be read

	fs     vfs.FS
	shadow *vfs.Overlay
	store  *store.Store // nil if the node could not open it either

	snapshot store.Snapshot
	meta     *meta.State     // of set 0, after Load
	machine  *engine.Machine // of a data set, after Load
	applied  uint64
	partial  error // why the state is not known up to the end of the log
}

// maxOpenAttempts limits how often the replica of a running node is opened while problems are found.
const maxOpenAttempts = 5

// Open opens a replica. It does not fail, but lists problems in Set.Problems. The caller must always call Close.
func (n *Node) Open(d SetDir) *Set {
	for i := 1; ; i++ {
		s := &Set{SetDir: d, fs: n.fs, Running: n.PID != 0, shadow: vfs.NewOverlay(n.fs)}
		s.open(n)
		s.checkHeaders()
		if len(s.Problems) == 0 || !s.Running || i == maxOpenAttempts {
			return s
		}
		s.Close()
	}
}

func (s *Set) open(n *Node) {
	var err error
	s.Owner, err = n.owner(s.SetDir)
	if err != nil {
		s.addError(err)
		return
	}
	s.store, err = store.Open(s.shadow, s.Dir, s.options())
	if err != nil {
		s.store = nil
		s.cannotOpen(err)
		return
	}
	s.Contents = s.store.Contents()
	for _, d := range s.store.Damage() {
		s.Problems = append(s.Problems, s.problemOfDamage(d))
	}
	for _, h := range s.store.Log().Holes() {
		s.Problems = append(s.Problems, Problem{File: h.File, Offset: h.Offset, Kind: Damaged, Fix: fixAsked,
			What: nameRange(h.Lo, h.Hi, "entry", "entries") + " cannot be read, or may have been overwritten by log entries that cannot be read"})
	}
	if s.store.Log().VoteInDoubt() {
		s.Problems = append(s.Problems, Problem{File: s.path(segment.HardStateFile), Kind: Damaged, Fix: fixAsked, What: "the Raft term and vote may be lost: the file is missing or damaged, and the log was not closed cleanly"})
	}
	if _, err := s.fs.Stat(s.path(segment.HardStateFile)); errors.Is(err, fs.ErrNotExist) && !s.store.Log().VoteInDoubt() {
		s.Problems = append(s.Problems, Problem{File: s.path(segment.HardStateFile), Kind: Missing, SelfHeals: true, What: "the file is missing",
			Fix: "the node creates the file again from the term and vote in the log, which was closed cleanly"})
	}
	if s.store.Log().EndInDoubt() {
		s.Problems = append(s.Problems, Problem{File: s.Dir, Kind: Damaged, Fix: fixAsked, What: "the end of the log is lost, and the number of missing entries is unknown"})
	}
	if s.store.Log().WrongState() {
		s.Problems = append(s.Problems, Problem{File: s.path(segment.HardStateFile), Kind: Diverged, Fix: fixAsked, What: "the state of this replica differs from that of the majority, and has not been replaced yet"})
	}
	s.readSnapshot()
	if len(s.Voters) == 1 && len(s.Problems) > 0 {
		s.fixSingleReplica()
	}
}

// InDoubt reports whether the replica may be missing data that it had acknowledged, because its disk was emptied or lost a part.
// Such a replica does not vote until the other replicas have repaired it.
func (s *Set) InDoubt() bool {
	return s.store != nil && (s.store.Log().VoteInDoubt() || s.store.Log().EndInDoubt())
}

// End returns the index and term of the log's last entry, or 0 if they are unknown.
func (s *Set) End() (index, term uint64) {
	if s.store == nil {
		return 0, 0
	}
	index = s.store.Log().LastIndex()
	term, _ = s.store.Log().Term(index)
	return index, term
}

// fixSingleReplica rewrites the Fix of each problem for the only replica of a set, which cannot fetch lost data from other replicas.
func (s *Set) fixSingleReplica() {
	refused := s.Refused()
	var damage *segment.DamageError
	errors.As(refused, &damage)
	for i := range s.Problems {
		p := &s.Problems[i]
		switch {
		case p.SelfHeals || p.Kind != Damaged && p.Kind != Missing:
		case refused == nil:
			p.Fix = fixWithout
		case damage != nil && damage.File == p.File:
			p.Fix = "the node refuses to start: " + damage.Fix
		default:
			p.Fix = fixRestored
		}
	}
}

func (s *Set) options() store.Options {
	opt := store.Options{
		Cluster: s.Owner.Cluster, Set: s.Owner.Set, Replica: s.Owner.Replica, CacheBytes: 1 << 20,
	}
	if s.isData() {
		opt.Message, opt.Usable = engine.StoredMessage, engine.UsableEntry
	}
	return opt
}

// Refused returns the error with which the node would refuse to start with this replica, or nil if it would start. A node tolerates
// more damage if the set has other replicas.
func (s *Set) Refused() error {
	if s.Owner.Cluster == 0 {
		return nil // the owner of the directory is unknown
	}
	shadow := vfs.NewOverlay(s.fs)
	defer shadow.Close()
	opt := s.options()
	opt.SingleReplica = len(s.Voters) == 1
	st, err := store.Open(shadow, s.Dir, opt)
	if err == nil {
		return st.Close()
	}
	if errors.Is(err, store.ErrNotExist) {
		return nil // the node would create a new replica
	}
	return err
}

// readSnapshot loads the newest readable snapshot, and the voters that it records.
func (s *Set) readSnapshot() {
	before := len(s.store.Damage())
	var err error
	s.snapshot, err = s.store.LatestSnapshot()
	for _, d := range s.store.Damage()[before:] {
		s.Problems = append(s.Problems, s.problemOfDamage(d))
	}
	if err != nil {
		s.addError(err)
		return
	}
	conf := new(raftpb.ConfState)
	if err := proto.Unmarshal(s.snapshot.ConfState, conf); err != nil {
		s.addError(fmt.Errorf("the list of members in the snapshot at index %d cannot be read: %w", s.snapshot.Index, err))
	}
	for _, v := range conf.GetVoters() {
		s.Voters = append(s.Voters, api.NodeID(v))
	}
}

// cannotOpen records why the store could not be opened, and reads the root if that is possible.
func (s *Set) cannotOpen(err error) {
	if errors.Is(err, store.ErrNotExist) {
		s.Problems = append(s.Problems, Problem{File: s.Dir, Kind: Unfinished,
			What: "the directory has no replica, or creating the replica was interrupted; the node creates a new replica"})
		return
	}
	s.addError(err)
	if c, err := store.ReadContents(s.shadow, s.Dir, s.Owner); err == nil {
		s.Contents = c
	}
}

func (s *Set) addError(err error) { s.Problems = append(s.Problems, problemOf(err, s.Dir)) }

// Close closes the replica's files.
func (s *Set) Close() {
	if s.store != nil {
		s.store.Close() // writes go only to the overlay, so an error loses nothing
	}
	s.shadow.Close()
}

func (s *Set) path(name string) string { return filepath.Join(s.Dir, name) }

// nameRange formats the range [lo, hi), such as "entry 4" or "entries 4 to 7".
func nameRange(lo, hi uint64, singular, plural string) string {
	if hi == lo+1 {
		return fmt.Sprintf("%s %d", singular, lo)
	}
	return fmt.Sprintf("%s %d to %d", plural, lo, hi-1)
}

// errNoState means that the state of a set cannot be loaded.
var errNoState = errors.New("no snapshot can be read, or the log entries after the snapshot are lost")

// Load restores the newest snapshot and applies the log entries after it. After an error, a partial state may be available: the
// state up to the first entry that cannot be read.
func (s *Set) Load() (err error) {
	if s.meta != nil || s.machine != nil {
		return s.partial
	}
	defer func() { s.partial = err }()
	if s.store == nil || s.snapshot.Index == 0 {
		return fmt.Errorf("set %d: %w", s.ID, errNoState)
	}
	defer func() {
		if p := recover(); p != nil { // a state machine panics on an entry that it cannot apply
			err = api.Errorf("set %d: %v", s.ID, p)
		}
	}()
	if s.ID == api.ControllerSet {
		return s.loadMeta()
	}
	m := s.newMachine()
	if err := m.Restore(s.snapshot.Index, s.snapshot.Data(), s.snapshot.Refs); err != nil {
		return fmt.Errorf("set %d: snapshot at index %d: %w", s.ID, s.snapshot.Index, err)
	}
	s.machine = m
	return s.replay(func(e segment.Entry, data []byte) error {
		m.Apply(e.Index, e.Term, data)
		return nil
	})
}

// newMachine creates a state machine for the set. No replica runs it; it only restores snapshots and applies entries.
func (s *Set) newMachine() *engine.Machine {
	return engine.New(engine.Config{
		Set: s.ID, Node: api.NodeID(s.Owner.Replica), Logger: slog.New(slog.DiscardHandler), FS: s.shadow, Dir: s.Dir,
		Refs: msgindex.Options{Cluster: s.Owner.Cluster, Set: s.Owner.Set},
	})
}

func (s *Set) loadMeta() (err error) {
	s.meta = meta.New()
	if data := s.snapshot.Data(); len(data) > 0 {
		s.meta, err = meta.DecodeState(data)
		if err != nil {
			return fmt.Errorf("set 0: snapshot at index %d: %w", s.snapshot.Index, err)
		}
	}
	return s.replay(func(e segment.Entry, data []byte) error {
		if data == nil {
			return nil
		}
		b, err := meta.ParseBatch(data)
		if err == nil {
			s.meta.ApplyBatch(b)
		}
		return err
	})
}

// replay calls apply for each entry after the snapshot. data is nil for empty entries and membership changes, as the state machines
// expect.
func (s *Set) replay(apply func(e segment.Entry, data []byte) error) error {
	log := s.store.Log()
	s.applied = s.snapshot.Index
	for i := s.snapshot.Index + 1; i <= log.LastIndex(); i++ {
		e, err := log.Entry(i)
		if err != nil {
			return fmt.Errorf("the log can be applied only up to entry %d: %s", s.applied, problemOf(err, s.Dir))
		}
		data := e.Data
		if raftpb.EntryType(e.Type) != raftpb.EntryNormal || len(data) == 0 {
			data = nil
		}
		if err := apply(e, data); err != nil {
			return fmt.Errorf("set %d: entry %d: %w", s.ID, i, err)
		}
		s.applied = i
	}
	return nil
}

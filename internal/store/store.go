// Package store manages the directory of one replica of a replica set (one Raft group). The directory holds:
//
//   - the Raft log (package segment);
//   - snapshots of the state machine (package snapshotfile), each with its reference files, which map queue positions to messages
//     (package msgindex);
//   - the archive, which holds the messages that are still needed after their segments were detached from the log. It consists of
//     those segments and of compacted files (package archive);
//   - the manifest, which lists the files that are part of the store.
//
// A message is live while a queue may still deliver it, and dead afterwards. A file is dead once the manifest no longer needs it.
//
// The main type is Store. The package contains neither consensus nor a state machine. Package set and its callers use it. See
// DESIGN.md.
//
// # Files
//
//	LOCK                  locked while a process uses the directory
//	CREATING              exists while Create is running
//	MANIFEST              the manifest                                    (manifest.go)
//	MANIFEST.bad          an unusable manifest, kept for diagnosis
//	MANIFEST.incomplete   empty; the manifest was rebuilt, and the check for missing messages is pending
//	DAMAGED               empty; damage in the archive awaits its repair  (damage_marker.go)
//	hardstate             term and vote                                   (package segment)
//	0000000007.seg        a segment of the log or the archive             (package segment)
//	0000000009.arc        messages                                        (package archive)
//	0000000012.image      a snapshot; "image" is its released name        (package snapshotfile)
//	refs-….chunk          a reference file of a snapshot                  (package msgindex)
//	ballast-2             space reserved for a full disk                  (ballast.go)
//	*.lost                the operator confirms the loss of that file     (single_replica.go)
//	*.gone.tmp            a dead file that is being removed gradually     (trash.go)
//	*.tmp, *.part         being written or downloaded; not part of the store
//
// # Concurrency
//
// Any goroutine may call Log, Message, Has and the other read-only methods. Only the goroutine that appends to the log may call
// Stage, Install and the methods that change the log. One background goroutine at a time may call SaveSnapshot, Maintain, Erase,
// Sort, Scrub, Rewrite, Add and Flush, concurrently with the others. These methods change the log only through
// Options.Serial.
package store

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/archive"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
	"github.com/opencmq/cmq/internal/store/snapshotfile"
)

// Errors that callers distinguish.
var (
	// ErrNotExist means that the directory has no store, or a store whose creation was not finished.
	ErrNotExist = fs.ErrNotExist
	// ErrMessageNotFound means that no file holds the message, because it is dead or was lost.
	ErrMessageNotFound = errors.New("the message is missing from this replica's files")
	// ErrNotDurable means that the snapshot's entry is not yet durable in the log.
	ErrNotDurable = errors.New("the snapshot includes log entries that are not on disk yet")
	// ErrNoSnapshot means that no snapshot is readable. The replica must get its state from its peers.
	ErrNoSnapshot = errors.New("no snapshot can be read")
)

// Ref identifies a message by the entry and slot in which it was first stored.
type Ref = archive.Ref

// Message is one stored message.
type Message = archive.Message

// Run is N messages in consecutive slots of one entry. Bytes is their total size.
type Run struct {
	Index   uint64
	Slot, N uint16
	Bytes   uint32

	// Only sorting uses these. They are zero in the Live of another replica's snapshot.
	Queue   uint64 // the queue that refers to the messages
	Waiting bool   // consumers will read the messages: they are not kept only for a rewind or a replay
	Due     int64  // the cluster time at which their delay ends; 0 if they were sent without one
}

// Live is the set of stored messages that are still needed. It is used by one goroutine at a time.
type Live interface {
	// Weigh calls f for ranges of entries [lo, hi) that together hold every live message. bytes is an estimate of the live bytes in
	// the range.
	Weigh(f func(lo, hi, bytes uint64)) error
	// Each calls f for the live messages in the entries [lo, hi), queue by queue and in queue order. It yields a message once for
	// every queue that refers to it. If some references are damaged, Each yields all other messages and then returns a
	// *msgindex.PartialError.
	Each(lo, hi uint64, f func(Run) error) error
}

// Options configure the log and the archive.
type Options struct {
	segment.Options

	// Message extracts a message from the data of an entry and verifies it. It is nil if the set stores no messages.
	Message func(entry segment.Payload, slot uint16) (Message, error)
	// Serial runs f on the goroutine that appends to the log, and waits for it. If Serial is nil, f is called directly.
	Serial func(f func() error) error
	// Voters decodes the set's voters from a snapshot's ConfState, and returns nil if it cannot. The store needs them because a
	// set's only replica treats losses differently (single_replica.go).
	Voters func(membership []byte) []uint64
	// SingleReplica means that the set has no other replica. It applies only until a snapshot names the voters.
	SingleReplica bool
	// Usable reports whether the data of a damaged normal entry (type 0) can still be applied because only messages in it are
	// damaged. If Usable is nil, no damaged entry can be applied.
	Usable func(data []byte) bool
	// OpenFiles is how many archive files are kept open; 128 if 0.
	OpenFiles int
}

// Snapshot is a saved state of the state machine. Refs are its reference files.
type Snapshot struct {
	snapshotfile.Snapshot
	Refs []msgindex.File
}

// Store is the open directory of one replica.
type Store struct {
	fs    vfs.FS       // wraps files and turns read errors into damage, see Readable
	files *vfs.Watched // tracks which files are being read
	dir   string
	opt   Options
	lock  io.Closer
	log   *segment.Log

	archiveFiles    archiveFiles
	entries         entryCache
	adding          *archive.Writer // the file that Add is writing; nil: none
	damage          []Damage        // found by Open
	manifestRebuilt bool            // the manifest was rebuilt, by this Open or an earlier one
	incomplete      bool            // the check for missing messages is pending; only MarkComplete changes it after Open
	changed         changedRanges   // for MissingAfterChanges
	checkedRefs     atomic.Uint64   // see CheckedRefs
	single          *singleReplica  // used only during Open; nil: there are other replicas
	onlyReplica     atomic.Bool     // the newest snapshot names no other voter

	ballast   sync.Mutex  // held while ballast files are created or removed
	redundant atomic.Bool // the set can make progress without this replica, see SetRedundant
	running   atomic.Bool // Open has finished
	trashed   trashQueue

	mu   sync.Mutex
	man  manifest
	next uint64         // number of the next file
	pins map[uint64]int // number of Pin calls in effect, by snapshot number
	// discarded are the snapshots that the manifest no longer needs and whose files may still be on disk. The manifest lists those
	// files as dead.
	discarded []snapshot
	dead      map[string]bool // dead files that may still be on disk

	newestIndex atomic.Uint64
}

const (
	lockName     = "LOCK"
	creatingName = "CREATING"
	partSuffix   = ".part"

	fixReplace = "restore the directory only if you have a copy of its very latest state. Otherwise: " + segment.FixFill
)

// ManifestFile is the name of the manifest.
const ManifestFile = manifestName

// IsRewrittenInPlace reports whether a file is the hard state file or ballast. The store only appends to all other files, apart from
// replacing the end of the log.
func IsRewrittenInPlace(path string) bool {
	name := strings.TrimSuffix(filepath.Base(path), vfs.TempSuffix)
	return name == segment.HardStateFile || isBallast(name)
}

func identityOf(opt *Options) snapshotfile.Identity {
	return snapshotfile.Identity{Cluster: opt.Cluster, Set: opt.Set, Replica: opt.Replica}
}

func (s *Store) archiveID() archive.ID {
	return archive.ID{Cluster: s.opt.Cluster, Set: s.opt.Set, Replica: s.opt.Replica}
}

func (s *Store) path(name string) string { return filepath.Join(s.dir, name) }

func newStore(fsys vfs.FS, dir string, opt Options, lock io.Closer) *Store {
	if opt.Serial == nil {
		opt.Serial = func(f func() error) error { return f() }
	}
	opt.OpenFiles = cmp.Or(opt.OpenFiles, 128)
	s := &Store{dir: dir, opt: opt, lock: lock, next: 1, pins: map[uint64]int{}, dead: map[string]bool{}}
	s.opt.MakeRoom = s.makeRoomForLog
	s.opt.BeforeSpare = s.growSegments
	s.onlyReplica.Store(opt.SingleReplica)
	s.files = vfs.Watch(fsys)
	s.fs = Readable(s.files, opt.Logger)
	return s
}

// Readable wraps a file system so that unreadable sectors yield wrong bytes instead of an error. The checksums of every format then
// report them like any other damage.
func Readable(fsys vfs.FS, logger *slog.Logger) vfs.FS {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	return vfs.TolerateReadErrors(fsys, func(name string, off int64, n int) {
		logger.Error("the disk cannot read a part of a file", "file", name, "offset", off, "bytes", n)
	})
}

// Create creates the directory of a new replica, with the snapshot boot and an empty log after it. The error is fs.ErrExist if a
// store exists, and vfs.ErrLocked if another process uses the directory. After a crash in Create, Open returns fs.ErrNotExist and
// Create can be called again.
func Create(fsys vfs.FS, dir string, opt Options, boot Snapshot) (*Store, error) {
	return create(fsys, dir, opt, func(s *Store) ([]snapshot, *segment.Log, error) {
		info, err := s.save(&boot)
		if err != nil {
			return nil, nil, err
		}
		hs := segment.HardState{Term: boot.Term, Commit: boot.Index}
		log, err := segment.Create(s.fs, s.dir, s.opt.Options, boot.Index+1, boot.Term, hs)
		return []snapshot{{Info: info, refs: boot.Refs}}, log, err
	})
}

// CreateLost creates the directory of a replica that lacks its set's history, because the disk was replaced or the replica is new.
// The store has no snapshot (ErrNoSnapshot). Its term, vote and log end are in doubt (Log.VoteInDoubt, Log.EndInDoubt) from the
// moment the store exists. Errors and crash behaviour are as for Create. CreateLost refuses to create a set's only replica, which
// would have no peer to get the state from.
func CreateLost(fsys vfs.FS, dir string, opt Options) (*Store, error) {
	if opt.SingleReplica {
		return nil, fmt.Errorf("cannot create an empty replica in %s: this is the only replica of its set, so there is no replica to copy the data from", dir)
	}
	return create(fsys, dir, opt, func(s *Store) ([]snapshot, *segment.Log, error) {
		log, err := segment.CreateLost(s.fs, s.dir, s.opt.Options)
		return nil, log, err
	})
}

// create creates a store with the snapshots and the log that begin returns.
func create(fsys vfs.FS, dir string, opt Options, begin func(*Store) ([]snapshot, *segment.Log, error)) (*Store, error) {
	if err := vfs.MakeDirs(fsys, dir); err != nil {
		return nil, fmt.Errorf("create store: %w", err)
	}
	lock, err := fsys.Lock(filepath.Join(dir, lockName))
	if err != nil {
		return nil, fmt.Errorf("create store: %w", err)
	}
	s := newStore(fsys, dir, opt, lock)
	if err := s.create(begin); err != nil {
		return nil, errors.Join(fmt.Errorf("create store in %s: %w", dir, err), lock.Close())
	}
	p, err := s.prepare()
	if err != nil {
		return nil, err
	}
	return p.Open()
}

func (s *Store) create(begin func(*Store) ([]snapshot, *segment.Log, error)) error {
	switch _, err := s.readManifest(); {
	case err == nil:
		return fs.ErrExist
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := vfs.WriteFile(s.fs, s.path(creatingName)); err != nil {
		return err
	}
	if err := s.removeUnfinished(); err != nil {
		return err
	}
	snapshots, log, err := begin(s)
	if err != nil {
		return err
	}
	if err := log.Close(); err != nil {
		return err
	}
	err = s.change(nil, nil, func(m *manifest) { m.first, m.snapshots = log.FirstNumber(), snapshots })
	if err != nil {
		return err
	}
	if err := s.fs.Remove(s.path(creatingName)); err != nil {
		return err
	}
	return s.fs.SyncDir(s.dir)
}

// removeUnfinished empties a directory whose creation was not finished.
func (s *Store) removeUnfinished() error {
	names, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == lockName || name == creatingName {
			continue
		}
		if err := s.fs.Remove(s.path(name)); err != nil {
			return fmt.Errorf("cannot remove a file of a replica whose creation was interrupted: %w", err)
		}
	}
	return s.fs.SyncDir(s.dir)
}

// Log returns the Raft log.
func (s *Store) Log() *segment.Log { return s.log }

// HoldsMessages reports whether the set stores messages.
func (s *Store) HoldsMessages() bool { return s.opt.Message != nil }

// NewestIndex returns the index of the newest snapshot.
func (s *Store) NewestIndex() uint64 { return s.newestIndex.Load() }

// Size returns the total size in bytes of the log's files and of the archive's files. A lost file counts only
// while it is open, and so keeps its space.
func (s *Store) Size() (log, archive int64) {
	for _, p := range s.archiveFiles.all() {
		if !p.lost.Load() || p.deletedOpen.Load() {
			archive += p.size
		}
	}
	return s.log.Size(), archive
}

// Close closes all files and releases the directory's lock.
func (s *Store) Close() error {
	if s.adding != nil {
		s.adding.Abort()
	}
	return errors.Join(s.log.Close(), s.archiveFiles.close(), s.lock.Close())
}

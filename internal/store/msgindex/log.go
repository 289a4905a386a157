package msgindex

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/base/vfs"
)

const (
	minCache          = 4 << 20 // more than one query can need, which is one block of every level
	defaultCacheBytes = 16 << 20
	defaultTailBytes  = 16 << 20
)

// Log is the message index of one replica set. It covers all lanes of all shards.
type Log struct {
	fs    vfs.FS
	dir   string
	opt   Options
	names map[uint32]string // names that differ from fileName(number); constant after Open
	cache *cache

	fetching fetching
	salvaged salvaged

	visitedSpans atomic.Uint64 // how often walks have compared a span with runs

	// mu guards view, tables, patches, last and frozen. It is never held during disk access.
	mu      sync.RWMutex
	view    *view
	tables  []*table // oldest first; Add writes to the last one
	patches []*patch
	last    uint64  // the highest index added
	frozen  *Frozen // not yet installed or abandoned

	suspects struct {
		sync.Mutex
		files map[uint32]bool // files with an unreadable part
	}
}

// New returns an empty map that keeps its files in dir.
func New(fs vfs.FS, dir string, opt Options) *Log { return newLog(fs, dir, opt, &view{next: 1}) }

func newLog(fs vfs.FS, dir string, opt Options, v *view) *Log {
	opt.CacheBytes = cmp.Or(opt.CacheBytes, defaultCacheBytes)
	opt.TailBytes = cmp.Or(opt.TailBytes, defaultTailBytes)
	if opt.runs == 0 {
		opt.runs, opt.inSnapshot = maxRuns, inSnapshot
		opt.CacheBytes = max(opt.CacheBytes, minCache)
	}
	l := &Log{fs: fs, dir: dir, opt: opt, view: v, tables: []*table{newTable()}}
	l.cache = newCache(opt.CacheBytes)
	l.salvaged.bodies = make(map[cacheID][]byte)
	l.fetching.ids = make(map[cacheID]bool)
	l.suspects.files = make(map[uint32]bool)
	return l
}

// Open returns the map that a snapshot describes. It reads no file, so a missing or damaged file shows as a *DamageError when it is
// first needed. Open fails if the snapshot is invalid or does not match the files.
func Open(fs vfs.FS, dir string, opt Options, snapshot []byte, files []File) (*Log, error) {
	v, err := decodeSnapshot(snapshot)
	if err != nil {
		return nil, err
	}
	names, err := v.rename(files)
	if err != nil {
		return nil, err
	}
	l := newLog(fs, dir, opt, v)
	l.names = names
	return l, nil
}

// rename sets the local names of the snapshot's files, and returns those that differ from the default. A file that was fetched from
// another replica has a different name, so that it does not overwrite a local file with the same number.
func (v *view) rename(files []File) (map[uint32]string, error) {
	if len(files) != len(v.files) {
		return nil, errSnapshot
	}
	byNumber := make(map[uint32]File, len(files))
	for _, f := range files {
		byNumber[numberOf(f.Name)] = f
	}
	names := make(map[uint32]string)
	for i := range v.files {
		f := &v.files[i]
		have, ok := byNumber[numberOf(f.Name)]
		if !ok || have.Size != f.Size || have.CRC != f.CRC {
			return nil, errSnapshot
		}
		if have.Name != f.Name {
			names[numberOf(f.Name)] = have.Name
			f.Name = have.Name
		}
	}
	return names, nil
}

// Files returns the files that the map needs now: those of the snapshot that was installed last, or that it was opened with.
func (l *Log) Files() []File { return slices.Clone(l.current().files) }

func (l *Log) current() *view {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.view
}

// Pending returns the approximate memory use of the runs that the next Merge will write. The caller uses it to decide when to take a
// snapshot.
func (l *Log) Pending() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	var sum int64
	for _, t := range l.tables {
		sum += t.size
	}
	return sum
}

// Add records that n messages got the positions from seq on and are stored in the entry index from slot on. time is their send time,
// and bytes is their total size. The positions of a lane must be added in order. In a main lane, indexes need not increase.
func (l *Log) Add(k Key, seq, index uint64, slot uint16, n int, time int64, bytes uint32) {
	if n <= 0 || int(slot)+n > math.MaxUint16+1 {
		panic("BUG: references to no messages, or to more than an entry has")
	}
	if n > math.MaxUint16 {
		first := bytes / uint32(n)
		l.Add(k, seq, index, slot, 1, time, first)
		seq, slot, n, bytes = seq+1, slot+1, n-1, bytes-first
	}
	r := Run{Seq: seq, Index: index, Time: time, Bytes: bytes, Slot: slot, N: uint16(n)}
	l.mu.Lock()
	l.tables[len(l.tables)-1].add(k, r)
	l.last = max(l.last, index)
	l.mu.Unlock()
}

// DropShard removes all lanes of a shard. Runs that are later added for the shard with higher indexes are kept.
func (l *Log) DropShard(shard uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tables[len(l.tables)-1].dropped[shard] = l.last
}

// Repair supplies a peer's runs for the damaged positions [lo, hi) of a lane. runs may be empty. Lookups use them in place of the
// files' data for that range, and the next Merge writes them. The range must include that of the *DamageError. Repair fails if the
// runs are not in a valid order.
func (l *Log) Repair(k Key, lo, hi uint64, runs []Run) error {
	if !inOrder(k, runs) {
		return fmt.Errorf("the index entries for the repair of shard %d, lane %d are out of order", k.Shard, k.Lane)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.patches = append(l.patches, &patch{key: k, lo: lo, hi: hi, runs: slices.Clone(runs)})
	return nil
}

// suspect marks a file as damaged, so that the next Merge rewrites it.
func (l *Log) suspect(file uint32) {
	l.suspects.Lock()
	defer l.suspects.Unlock()
	l.suspects.files[file] = true
}

func (l *Log) suspected(file uint32) bool {
	l.suspects.Lock()
	defer l.suspects.Unlock()
	return l.suspects.files[file]
}

// reader returns a reader for the runs that are not in tables. l.mu must be held. The caller must not use it for a dropped shard.
func (l *Log) reader(cached bool) *reader {
	return &reader{l: l, v: l.view, patches: l.patches, cached: cached}
}

// Freeze sets aside the runs added so far for a Merge. Only one Frozen may exist at a time.
func (l *Log) Freeze() *Frozen {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.frozen != nil {
		panic("BUG: the references are frozen already")
	}
	n := len(l.tables)
	if t := l.tables[n-1]; t.lanes.n > 0 || len(t.dropped) > 0 {
		l.tables = append(l.tables[:n:n], newTable())
		n++
	}
	p := len(l.patches)
	l.frozen = &Frozen{l: l, old: l.view, tables: l.tables[: n-1 : n-1], patches: l.patches[:p:p]}
	return l.frozen
}

// Install switches the map to the merged files and frees the tables that they replace. Call it once the snapshot is durable.
func (l *Log) Install(f *Frozen) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.frozen != f || f.merged == nil {
		panic("BUG: references are installed that were not merged")
	}
	l.frozen, l.view = nil, f.merged
	l.salvaged.keep(f.merged)
	l.tables = slices.Clone(l.tables[len(f.tables):])
	l.patches = slices.Clone(l.patches[len(f.patches):])
}

// Abandon gives up a Frozen whose Merge failed or whose snapshot was not saved. The next Frozen includes all its runs.
func (l *Log) Abandon(f *Frozen) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.frozen != f {
		panic("BUG: references are abandoned that are not frozen")
	}
	l.frozen = nil
}

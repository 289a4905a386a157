package msgindex

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"slices"
)

// Frozen is the state of the map at a call of Freeze. Any goroutine may use it, but only one at a time.
type Frozen struct {
	l       *Log
	old     *view
	tables  []*table
	patches []*patch
	merged  *view // after Merge
}

var errOrder = errors.New("BUG: what is needed of the references was not given in the order of shards and lanes")

// Merge writes the needed references to new files and makes the files and their names durable. It returns the snapshot and all files
// that the snapshot uses. The caller removes the other files once no snapshot lists them. On an error, Merge removes the files that
// it created, as far as possible. If throttle is not nil, Merge calls it with the bytes read and written, and stops if it returns an
// error.
func (f *Frozen) Merge(needed Needed, throttle func(bytes int) error) (snapshot []byte, files []File, err error) {
	m := newMerge(f, throttle)
	defer m.cleanUp(&err)
	if err := needed.Shards(m.shard); err != nil {
		return nil, nil, fmt.Errorf("merge message index files: %w", err)
	}
	v, err := m.finish()
	if err != nil {
		return nil, nil, fmt.Errorf("merge message index files: %w", err)
	}
	f.merged = v
	return encodeSnapshot(v, m.numbers), slices.Clone(v.files), nil
}

// merge is the state of one call of Merge.
type merge struct {
	f        *Frozen
	l        *Log
	r        *reader // of the old view
	throttle func(bytes int) error
	keys     []Key // the tables' keys that have not been processed yet
	next     uint32
	writers  []*writer
	files    map[uint32]File // the finished files

	begun bool   // a shard has been processed, so last is valid
	last  uint64 // the most recently processed shard

	lanes []*mainLane
	chunk *writer // the file that new chunks are written to

	groups  []*group
	numbers []uint32 // of the files that the new view uses
}

func newMerge(f *Frozen, throttle func(int) error) *merge {
	if throttle == nil {
		throttle = func(int) error { return nil }
	}
	m := &merge{
		f: f, l: f.l, throttle: throttle, next: f.old.next, keys: keys(f.tables), files: make(map[uint32]File),
	}
	m.r = &reader{l: f.l, v: f.old, patches: f.patches, throttle: throttle}
	m.r = m.r.scanner()
	m.plan()
	return m
}

// shard merges the needed lanes of one shard.
func (m *merge) shard(shard uint64, lanes iter.Seq2[int64, uint64]) error {
	if m.begun && shard <= m.last {
		return errOrder
	}
	first := true
	var before int64
	var err error
	drops := dropStateOf(m.f.tables, shard)
	if err := m.ids(shard, lanes, drops); err != nil {
		return err
	}
	for lane, from := range lanes {
		if !first && lane <= before {
			return errOrder
		}
		first, before = false, lane
		k := Key{Shard: shard, Lane: lane}
		fresh := m.fresh(k, drops)
		if lane == 0 {
			err = m.mainLane(k, from, drops, fresh)
		} else {
			err = m.delayed(k, from, drops, fresh)
		}
		if err != nil {
			return err
		}
	}
	m.begun, m.last = true, shard
	return nil
}

// fresh returns the lane's runs in each of the frozen tables, or nil if they have none.
func (m *merge) fresh(k Key, drops dropState) []*lane {
	for len(m.keys) > 0 && m.keys[0].less(k) {
		m.keys = m.keys[1:]
	}
	if len(m.keys) == 0 || m.keys[0] != k {
		return nil
	}
	m.keys = m.keys[1:]
	var lanes []*lane
	for _, t := range m.f.tables {
		if ln := t.lane(k); ln != nil && !drops.dropsRun(ln.last()) {
			lanes = append(lanes, ln)
		}
	}
	return lanes
}

// eachFresh calls f for the runs that end after position from and were not dropped.
func eachFresh(lanes []*lane, from uint64, drops dropState, f func(Run) error) (err error) {
	for _, ln := range lanes {
		ln.parts(func(runs []Run) bool {
			for i := range runs {
				if r := &runs[i]; r.end() > from && !drops.dropsRun(r) {
					if err = f(*r); err != nil {
						return false
					}
				}
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// finish completes all files and returns the new view.
func (m *merge) finish() (*view, error) {
	if err := m.sealLongTails(); err != nil {
		return nil, err
	}
	if err := m.rewrite(); err != nil {
		return nil, err
	}
	v := &view{main: m.lanes}
	for _, g := range m.groups {
		lv, err := g.finish()
		if err != nil {
			return nil, err
		}
		if lv != nil {
			v.levels = append(v.levels, lv)
		}
	}
	if err := m.endFiles(); err != nil {
		return nil, err
	}
	v.next = m.next
	m.list(v)
	return v, nil
}

// create begins a file.
func (m *merge) create() (*writer, error) {
	w, err := createFile(m.l, m.next, m.throttle)
	if w != nil {
		m.next++
		m.writers = append(m.writers, w)
	}
	return w, err
}

// endFiles makes the files and their names durable.
func (m *merge) endFiles() error {
	for _, w := range m.writers {
		f, err := w.finish()
		if err != nil {
			return err
		}
		m.files[w.number] = f
	}
	if len(m.writers) == 0 {
		return nil
	}
	return m.l.fs.SyncDir(m.l.dir)
}

// list records the files that the view uses.
func (m *merge) list(v *view) {
	used := make(map[uint32]bool)
	for _, ln := range v.main {
		for i := range ln.chunks {
			used[ln.chunks[i].file] = true
		}
	}
	for _, lv := range v.levels {
		used[lv.file] = true
	}
	delete(used, 0)
	m.numbers = slices.AppendSeq(m.numbers, maps.Keys(used))
	slices.Sort(m.numbers)
	for _, number := range m.numbers {
		f, ok := m.files[number]
		if !ok {
			f = *m.f.old.file(number)
		}
		v.files = append(v.files, f)
	}
}

// cleanUp removes the files of a failed Merge.
func (m *merge) cleanUp(err *error) {
	if *err == nil {
		return
	}
	for _, w := range m.writers {
		if w.file != nil {
			_ = w.file.Close()
		}
		if e := m.l.fs.Remove(m.l.path(w.number)); e != nil && !errors.Is(e, os.ErrNotExist) {
			*err = errors.Join(*err, e)
		}
	}
}

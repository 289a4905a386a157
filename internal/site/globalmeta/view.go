// Package globalmeta computes how the follower site catches up with the global metadata (accounts, permissions, queues and topics)
// of the site that owns it. It is pure: package node sends the requests and commits the results. The main type is View, the set of
// one site's global records.
//
// No change log is kept. The follower sends checksums of its records, grouped into buckets, and receives the buckets whose checksums
// differ. For one change that is about the square root of all records. So the first copy, a single change, and the return after an
// outage or a forced failover all work the same way.
//
//	follower: View.Sums ──► owner: View.Differences ──► follower: View.Apply ─┬─► Offers, if any ──► owner: meta.ImportRecords
//	                                                                          └─► Steps ──► meta.AdoptRecords
package globalmeta

import (
	"cmp"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/opencmq/cmq/internal/core/meta"
)

const (
	minBuckets = 64
	// viewParts is the number of parts of a View, and the largest number of buckets. It is what a million records need.
	viewParts = 2048
	// maxDifferenceBytes is the size after which no further bucket is added to a response.
	maxDifferenceBytes = 2 << 20
)

// View holds all global records of a site by key, with secrets decrypted. It is immutable. A view shares its unchanged parts
// with the view from which it was derived, so deriving and comparing views skips those parts.
type View []*part

// part holds the entries whose keyHash modulo viewParts is the part's index in the view.
type part struct {
	entries map[string]*entry
	sum     uint64
}

type entry struct {
	meta.GlobalRecord
	key     string
	keyHash uint64 // selects the bucket
	sum     uint64
	size    int
}

func newEntry(x meta.GlobalRecord) *entry {
	key, essence := x.Key(), x.CanonicalBytes()
	return &entry{x, key, xxhash.Sum64String(key), xxhash.Sum64(essence), len(essence)}
}

// with returns a view without the removed keys, and then with the added entries. v may be nil.
func (v View) with(removed []string, added []*entry) View {
	if v == nil {
		v = slices.Repeat(View{new(part)}, viewParts)
	}
	next := slices.Clone(v)
	remove := func(key string) *part {
		i := xxhash.Sum64String(key) % viewParts
		if next[i] == v[i] {
			next[i] = &part{make(map[string]*entry, len(v[i].entries)), v[i].sum}
			maps.Copy(next[i].entries, v[i].entries)
		}
		if old := next[i].entries[key]; old != nil {
			next[i].sum -= old.sum
			delete(next[i].entries, key)
		}
		return next[i]
	}
	for _, key := range removed {
		remove(key)
	}
	for _, e := range added {
		p := remove(e.key)
		p.entries[e.key] = e
		p.sum += e.sum
	}
	return next
}

// Viewer builds the views of one site's tables. It processes only the records that have changed since the last table. The zero value
// is ready to use.
type Viewer struct {
	last  View
	table *meta.Table // of last
}

// View returns the view of a table. decrypt returns a record with its secret decrypted.
func (w *Viewer) View(table *meta.Table, decrypt func(meta.GlobalRecord) (meta.GlobalRecord, error)) (View, error) {
	var was, is []meta.GlobalRecord
	if w.table == nil {
		is = table.GlobalRecords()
	} else {
		was, is = table.ChangedGlobalRecords(w.table)
	}
	removed, added := make([]string, len(was)), make([]*entry, len(is))
	for i, x := range was {
		removed[i] = x.Key()
	}
	for i, x := range is {
		plain, err := decrypt(x)
		if err != nil {
			return nil, err
		}
		added[i] = newEntry(plain)
	}
	w.last, w.table = w.last.with(removed, added), table
	return w.last, nil
}

// Sums returns one checksum for each bucket.
func (v View) Sums() []uint64 {
	records := 0
	for _, p := range v {
		records += len(p.entries)
	}
	buckets := minBuckets
	for buckets*buckets < 4*records && buckets < viewParts {
		buckets *= 2
	}
	return v.sums(buckets)
}

func (v View) sums(buckets int) []uint64 {
	sums := make([]uint64, buckets)
	for i, p := range v {
		if viewParts%buckets == 0 { // the whole part is in one bucket
			sums[i%buckets] += p.sum
			continue
		}
		for _, e := range p.entries {
			sums[e.keyHash%uint64(buckets)] += e.sum
		}
	}
	return sums
}

// inBuckets calls visit for each entry of the buckets that are chosen.
func (v View) inBuckets(buckets int, chosen func(bucket int) bool, visit func(bucket int, e *entry)) {
	for i, p := range v {
		if viewParts%buckets == 0 && !chosen(i%buckets) {
			continue
		}
		for _, e := range p.entries {
			if bucket := int(e.keyHash % uint64(buckets)); chosen(bucket) {
				visit(bucket, e)
			}
		}
	}
}

// Difference holds all records that a view has in the buckets in which another view differs.
type Difference struct {
	Differs []bool // one element per bucket
	Records []byte `json:"Facts"` // see meta.EncodeGlobalRecords
	More    bool   // further buckets differ, but did not fit
}

// Differences compares v with the checksums of another view. sums must not be empty.
func (v View) Differences(sums []uint64) *Difference {
	local, buckets := v.sums(len(sums)), make([][]*entry, len(sums))
	v.inBuckets(len(sums), func(i int) bool { return local[i] != sums[i] }, func(i int, e *entry) { buckets[i] = append(buckets[i], e) })
	d, size := &Difference{Differs: make([]bool, len(sums))}, 0
	var list []meta.GlobalRecord
	for i, bucket := range buckets {
		if local[i] == sums[i] {
			continue
		}
		d.More = size > maxDifferenceBytes
		if d.More {
			break
		}
		d.Differs[i] = true
		for _, e := range bucket {
			list, size = append(list, e.GlobalRecord), size+e.size
		}
	}
	d.Records = meta.EncodeGlobalRecords(list)
	return d
}

// Apply returns the other site's view, given the Difference that it sent in response to v.Sums. If d.More is set, the result is only
// closer to that view.
func (v View) Apply(d *Difference) (View, error) {
	list, err := meta.DecodeGlobalRecords(d.Records)
	if err != nil || len(d.Differs) == 0 {
		return nil, cmp.Or(err, meta.ErrFormat)
	}
	var removed []string
	v.inBuckets(len(d.Differs), func(i int) bool { return d.Differs[i] }, func(_ int, e *entry) { removed = append(removed, e.key) })
	added := make([]*entry, len(list))
	for i, x := range list {
		added[i] = newEntry(x)
	}
	return v.with(removed, added), nil
}

// get returns the entry with this key, or nil.
func (v View) get(key string) *entry { return v[xxhash.Sum64String(key)%viewParts].entries[key] }

// has reports whether v has a record with the key of x.
func (v View) has(x meta.GlobalRecord) bool { return v.get(x.Key()) != nil }

// all iterates over the entries in no particular order.
func (v View) all(yield func(*entry) bool) {
	for _, p := range v {
		for _, e := range p.entries {
			if !yield(e) {
				return
			}
		}
	}
}

// differing returns the wanted entries among those that other lacks or has with other content, sorted by key.
func (v View) differing(other View, wanted func(*entry) bool) (list []*entry) {
	for i, p := range v {
		if p == other[i] {
			continue
		}
		for key, e := range p.entries {
			if there := other[i].entries[key]; (there == nil || there.sum != e.sum) && wanted(e) {
				list = append(list, e)
			}
		}
	}
	slices.SortFunc(list, func(a, b *entry) int { return cmp.Compare(a.key, b.key) })
	return list
}

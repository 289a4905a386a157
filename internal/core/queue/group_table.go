package queue

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// groupRecord is the compact form of a group that has only pending, failed and rewindable messages. Its lane's low and age watermarks
// equal floor.
type groupRecord struct {
	lane                int64
	key                 api.GroupKey
	since               int64
	turn                uint64
	floor, cursor, tail uint64
}

// groupTable holds a record for each group, sorted by lane. New groups have the highest lanes, so pages are filled completely, and a
// million groups take 56 MB without pointers. A copy of the table shares all pages until they change.
type groupTable struct {
	pages  sorted.Map[int64, *groupPage] // by a lower bound of the page's lanes
	n      int
	copies uint32 // how often the table was copied; pages created before the latest copy are shared
}

type groupPage struct {
	records []groupRecord // not empty, unless decode is set
	copies  uint32        // the table's value of copies when the page was created

	// decode appends the records of a page that is still part of a snapshot; see ReadSnapshot. nil: records is valid.
	decode func([]groupRecord) []groupRecord
}

// read returns the page's records. If it has to decode them, it uses the memory of scratch.
func (p *groupPage) read(scratch []groupRecord) []groupRecord {
	if p.decode == nil {
		return p.records
	}
	return p.decode(scratch[:0])
}

// groupsPerPage is the length from which a page accepts no record at its end.
const groupsPerPage = 128

// find returns the page to which a lane belongs with its key, and the index that the lane has or would have in the page. The page is
// nil if the lane is below all pages.
func (t *groupTable) find(lane int64) (key int64, p *groupPage, i int, found bool) {
	sorted.AsMap(&t.pages).Descend(lane, func(k int64, v *groupPage) bool {
		key, p = k, v
		return false
	})
	if p != nil {
		if p.decode != nil {
			p.records, p.decode = p.decode(nil), nil
		}
		i, found = slices.BinarySearchFunc(p.records, lane, func(r groupRecord, lane int64) int { return cmp.Compare(r.lane, lane) })
	}
	return key, p, i, found
}

func (t *groupTable) get(lane int64) (groupRecord, bool) {
	if _, p, i, found := t.find(lane); found {
		return p.records[i], true
	}
	return groupRecord{}, false
}

// set inserts or replaces a record.
func (t *groupTable) set(r groupRecord) {
	key, p, i, found := t.find(r.lane)
	switch {
	case found:
		t.writable(key, p).records[i] = r
		return
	case p == nil:
		sorted.AsMap(&t.pages).Set(r.lane, &groupPage{records: []groupRecord{r}, copies: t.copies})
	case i == len(p.records) && i >= groupsPerPage:
		sorted.AsMap(&t.pages).Set(r.lane, &groupPage{records: append(make([]groupRecord, 0, groupsPerPage), r), copies: t.copies})
	default:
		p = t.writable(key, p)
		p.records = slices.Insert(p.records, i, r)
	}
	t.n++
}

// delete removes a record, which must exist.
func (t *groupTable) delete(lane int64) {
	key, p, i, _ := t.find(lane)
	t.n--
	if len(p.records) == 1 {
		sorted.AsMap(&t.pages).Delete(key)
		return
	}
	p = t.writable(key, p)
	p.records = slices.Delete(p.records, i, i+1)
	if len(p.records) < cap(p.records)/4 {
		p.records = slices.Clone(p.records)
	}
}

// writable returns the page, after cloning it if a copy of the table shares it.
func (t *groupTable) writable(key int64, p *groupPage) *groupPage {
	if p.copies != t.copies {
		p = &groupPage{records: slices.Clone(p.records), copies: t.copies}
		sorted.AsMap(&t.pages).Set(key, p)
	}
	return p
}

// from visits the records from a lane on, in ascending order, until yield returns false. A record is valid until yield returns.
func (t *groupTable) from(lane int64, yield func(*groupRecord) bool) {
	key, _, _, _ := t.find(lane)
	var scratch []groupRecord
	sorted.AsMap(&t.pages).Ascend(key, func(_ int64, p *groupPage) bool {
		records := p.read(scratch)
		if p.decode != nil {
			scratch = records
		}
		for i := range records {
			if records[i].lane >= lane && !yield(&records[i]) {
				return false
			}
		}
		return true
	})
}

// upTo visits the records up to a lane, in descending order, until yield returns false.
func (t *groupTable) upTo(lane int64, yield func(*groupRecord) bool) {
	sorted.AsMap(&t.pages).Descend(lane, func(_ int64, p *groupPage) bool {
		records := p.read(nil)
		for i := range slices.Backward(records) {
			if records[i].lane <= lane && !yield(&records[i]) {
				return false
			}
		}
		return true
	})
}

// appendPage adds a page of n records, whose lanes begin with first and are above all lanes of the table.
func (t *groupTable) appendPage(first int64, n int, p *groupPage) {
	p.copies = t.copies
	sorted.AsMap(&t.pages).Load(first, p)
	t.n += n
}

// copy returns a read-only copy that another goroutine may use.
func (t *groupTable) copy() groupTable {
	t.copies++
	return groupTable{pages: sorted.CopyMap(&t.pages), n: t.n}
}

package formstore

import "sync"

// The limits of one node. The oldest records and values are evicted first. A record without its value still prevents
// a repetition, so a few large values cannot make a form act twice.
const (
	maxRecords    = 20_000
	maxValueBytes = 16 << 20
)

// The values of operation and state are part of the protocol between nodes.
type (
	operation byte
	state     byte
)

const (
	opClaim operation = iota + 1
	opRelease
	opPut
	opGet
	opForget
)

const (
	unreachable state = iota
	absent
	claimed
	stored
)

type record struct {
	key   Key
	state state
	value []byte
}

// table has the records of one node.
type table struct {
	mu      sync.Mutex
	records map[Key]*record
	order   []*record // oldest first; it may still have records that were released
	bytes   int       // Invariant: the sum of the lengths of the values in order.
}

// do executes an operation, and returns the record as it was before.
func (t *table) do(op operation, key Key, value []byte) (state, []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := record{state: absent}
	if r := t.records[key]; r != nil {
		before = *r
	}
	switch {
	case op == opClaim && before.state == absent:
		t.add(&record{key: key, state: claimed})
	case op == opRelease && before.state == claimed:
		delete(t.records, key)
	case op == opPut && before.state != stored:
		t.add(&record{key: key, state: stored, value: value})
	case op == opForget && before.state == stored:
		t.dropValue(t.records[key])
	}
	return before.state, before.value
}

func (t *table) add(r *record) {
	if t.records == nil {
		t.records = map[Key]*record{}
	}
	t.records[r.key] = r
	t.order = append(t.order, r)
	t.bytes += len(r.value)
	if oldest := t.order[0]; len(t.order) > maxRecords {
		t.order = t.order[1:]
		t.dropValue(oldest)
		if t.records[oldest.key] == oldest {
			delete(t.records, oldest.key)
		}
	}
	for i := 0; t.bytes > maxValueBytes; i++ {
		t.dropValue(t.order[i])
	}
}

func (t *table) dropValue(r *record) {
	t.bytes -= len(r.value)
	r.value = nil
}

package queue

import (
	"encoding/binary"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// decisions remembers how the most recent prepared messages were decided, so that a producer that decides late can
// tell a delivered message from a lost one. The methods that only read treat nil as empty.
//
// An overdue message, whose first query was due, is usually decided by a checker or an operator, while its producer
// may still be working. Those decisions have their own lists, so that the ordinary ones of a busy queue cannot evict
// them.
//
// Invariant: each list is oldest first, and has at most MaxDecisions ids. Lists only grow at the end and shrink at the
// start, so a copy shares their memory.
type decisions [4][]api.MsgID // indexed by the following flags

const (
	wasCommitted = 1 << iota
	wasOverdue
)

// MaxDecisions is the length of each list. The lists have no index, because only a repeated or mistaken decision
// searches them, and an index would take several times their memory.
const MaxDecisions = 10_000

func (d *decisions) len() (n int) {
	if d == nil {
		return 0
	}
	for _, ids := range d {
		n += len(ids)
	}
	return n
}

// with adds a decision and returns the table. d may be nil.
func (d *decisions) with(id api.MsgID, commit, overdue bool) *decisions {
	if d == nil {
		d = new(decisions)
	}
	kind := 0
	if commit {
		kind |= wasCommitted
	}
	if overdue {
		kind |= wasOverdue
	}
	if len(d[kind]) == MaxDecisions {
		d[kind] = d[kind][1:]
	}
	d[kind] = append(d[kind], id)
	return d
}

// refusal returns the error for a decision about a message that is not prepared.
func (d *decisions) refusal(id api.MsgID) *api.Error {
	if d == nil {
		return api.ErrNotPrepared
	}
	for kind, ids := range d {
		switch {
		case !slices.Contains(ids, id):
		case kind&wasCommitted != 0:
			return api.ErrAlreadyCommitted
		default:
			return api.ErrAlreadyRolledBack
		}
	}
	return api.ErrNotPrepared
}

// copy returns a copy that another goroutine may read. d may be nil.
func (d *decisions) copy() *decisions {
	if d == nil {
		return nil
	}
	return new(*d)
}

// hasDecisions is the flag in a snapshot's delivery counter that announces this section, from level 10 on:
//
//	4 × (n, n × signed difference of an id from the previous one)
const hasDecisions = 1 << 61

// append appends the section, unless d is nil.
func (d *decisions) append(b []byte) []byte {
	if d == nil {
		return b
	}
	for _, ids := range d {
		b = appendNumbers(b, uint64(len(ids)))
		last := api.MsgID(0)
		for _, id := range ids {
			b = binary.AppendVarint(b, int64(id-last))
			last = id
		}
	}
	return b
}

func readDecisions(r *codec.Reader) *decisions {
	d := new(decisions)
	for kind := range d {
		id := api.MsgID(0)
		for n := r.Count(1); n > 0; n-- {
			id += api.MsgID(r.Varint())
			d[kind] = append(d[kind], id)
		}
		if len(d[kind]) > MaxDecisions {
			r.Fail()
		}
	}
	if d.len() == 0 {
		r.Fail()
	}
	return d
}

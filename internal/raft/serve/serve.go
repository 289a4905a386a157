// Package serve answers the requests of package fetch from a replica's store. The store may be damaged: every item has its own
// checksum, so it is served intact or not at all. Read fills in a response, and Pins keeps the snapshots that are being downloaded.
// The caller is package set, which adds to each response whether the replica is intact.
package serve

import (
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
)

const (
	// MaxRuns is the maximum number of reference runs in one response.
	MaxRuns = 16 << 10
	// entryOverhead is the size that an entry counts for in addition to its data.
	entryOverhead = 64
	// PinExpiry is how long a snapshot stays pinned after the last request.
	PinExpiry = 30 * time.Second
)

// References reads a state machine's references to messages; see maintain.References.
type References interface {
	Runs(key msgindex.Key, lo, hi uint64, limit int) ([]msgindex.Run, error)
	WreckRefs(key msgindex.Key, lo, hi uint64, limit int) []byte
}

// Read fills in a response from the store. Any goroutine may call it. refs is nil for a state machine without references. x is the
// requester's pin, which requests for snapshot parts need.
func Read(st *store.Store, refs References, x *Pin, q *fetch.Request, a *fetch.Response) {
	switch q.Kind {
	case fetch.Entries:
		readEntries(st.Log(), q, a)
	case fetch.Messages:
		readMessages(st, q, a)
	case fetch.References:
		if refs != nil {
			readRefs(refs, q, a)
		}
	case fetch.Snapshot, fetch.File:
		readPart(x, q, a)
	}
}

// readEntries returns the first readable entries in the requested range. A log with holes still serves the entries between its
// holes, so replicas with damage in different places can repair each other.
func readEntries(log *segment.Log, q *fetch.Request, a *fetch.Response) {
	lo, hi := max(q.Lo, a.First), min(q.Hi, a.Last+1)
	if q.AnchorTerm == 0 {
		hi = min(hi, a.Commit+1)
	} else {
		switch t, err := log.Term(q.Anchor); {
		case errors.Is(err, segment.ErrCompacted), err == nil && t != q.AnchorTerm, q.Anchor <= a.Commit && errors.Is(err, segment.ErrUnavailable):
			a.Verdict = fetch.Absent
			return
		case err != nil:
			return // the anchor is in a hole or not written yet
		}
	}
	if lo >= hi {
		if q.Hi <= a.First {
			a.Verdict = fetch.Absent
		}
		return
	}
	bytes := 0
	for i := lo; i < hi && bytes < q.Limit(); i++ {
		e, err := log.Entry(i)
		switch {
		case err == nil:
			a.Verdict, a.Entries = fetch.Found, append(a.Entries, fetch.ToRaft([]segment.Entry{e})...)
			bytes += len(e.Data) + entryOverhead
		case store.IsDamage(err) && len(a.Entries) == 0:
		default:
			return
		}
	}
}

func readMessages(st *store.Store, q *fetch.Request, a *fetch.Response) {
	if len(q.Refs) > fetch.MaxRefs {
		return
	}
	a.Verdict = fetch.Found
	bytes := 0
	for _, ref := range q.Refs {
		if bytes >= q.Limit() {
			break
		}
		if ref.Index > a.Commit && ref.Index >= a.First && ref.Index <= a.Last {
			if a.Checked == 0 {
				a.Verdict = fetch.Retry // the entry at this index may not be the committed one
			}
			return
		}
		a.Checked++
		m, err := st.Message(ref)
		switch {
		case err == nil:
			a.Messages = append(a.Messages, m)
			bytes += len(m.Body) + 64
		case errors.Is(err, store.ErrMessageNotFound), store.IsDamage(err):
		default:
			a.Verdict = fetch.Retry // a read error that may be temporary
			return
		}
	}
	if len(a.Messages) == 0 && int(a.Checked) == len(q.Refs) {
		a.Verdict = fetch.Absent
	}
}

func readRefs(refs References, q *fetch.Request, a *fetch.Response) {
	key := msgindex.Key{Shard: q.Shard, Lane: q.Lane}
	runs, err := refs.Runs(key, q.Lo, q.Hi, MaxRuns)
	switch {
	case err == nil:
		a.Verdict, a.Runs = fetch.Found, runs
	case store.IsDamage(err):
		a.Verdict, a.Runs, a.Data = fetch.Absent, runs, refs.WreckRefs(key, q.Lo, q.Hi, fetch.PartBytes)
	}
}

// readPart reads a part of a pinned snapshot or of one of its reference files.
func readPart(x *Pin, q *fetch.Request, a *fetch.Response) {
	if x == nil {
		a.Verdict = fetch.Absent
		return
	}
	if q.Kind == fetch.Snapshot {
		readBytes(x.data, q, a)
		return
	}
	data := make([]byte, q.Limit())
	n, err := x.pinned.ReadRef(q.Name, int64(q.Offset), data)
	if err == nil || n > 0 {
		a.Verdict, a.Data = fetch.Found, data[:n]
	}
}

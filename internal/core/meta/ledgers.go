package meta

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
	"github.com/opencmq/cmq/internal/core/outbox"
)

// A ledger is an internal queue that stores the cluster's own records, such as usage and the audit log. Like any queue it has a
// shard, which tasks open and change. But it has no name, appears in no list, and counts towards no limit.

// ensureLedger creates the ledger if it does not exist, and sets its retention. It does nothing if retention is 0.
func (s *State) ensureLedger(id api.QueueID, retention time.Duration) {
	old := s.ledger(id)
	if retention <= 0 || old != nil && old.Attributes.MsgRetention == retention {
		return
	}
	q := &api.Queue{ID: id, Owner: api.Operators, Attributes: api.DefaultQueueAttributes(), Created: s.nowTime()}
	if old != nil {
		q = new(*old)
	} else {
		q.Shards = s.place(id, 1)
		if q.Shards == nil {
			return // there is no data set yet
		}
	}
	q.Attributes.MsgRetention, q.Attributes.MaxMsgHeapNum = retention, 0
	q.Version, q.Modified = q.Version+1, s.nowTime()
	s.ledgers = append(slices.DeleteFunc(slices.Clone(s.ledgers), func(l *api.Queue) bool { return l.ID == id }), q)
	if old != nil {
		s.changeShard(q.Shards[0], q.Version)
	} else {
		sortedmap.Set(s.tasks, q.Shards[0].ID, task{Kind: OpenShard, Set: q.Shards[0].Set, Version: q.Version})
	}
}

// TrimOutbox reports that all records numbered below Number have arrived in the ledger, so that set 0 can remove them from its outbox.
type TrimOutbox struct {
	Ledger api.QueueID
	Number uint64
}

func (c *TrimOutbox) fields(f *form) {
	unsigned(f, &c.Ledger)
	unsigned(f, &c.Number)
}

func (c *TrimOutbox) execute(s *State) Result {
	if o := s.outbox(c.Ledger); o != nil {
		o.Forget(c.Number)
	}
	return Result{}
}

// outbox returns the records waiting to be moved to a ledger, or nil if set 0 writes no records for that ledger.
func (t *tables) outbox(ledger api.QueueID) *outbox.Outbox {
	switch ledger {
	case api.UsageLedger:
		return &t.deletionRecords
	case api.AuditLedger:
		return &t.auditRecords
	}
	return nil
}

// Records returns up to limit of the oldest records waiting to be moved to a ledger, and the number of the first.
func (t *tables) Records(ledger api.QueueID, limit int) (number uint64, list []outbox.Record) {
	if o := t.outbox(ledger); o != nil {
		return o.Head(limit)
	}
	return 0, nil
}

// recordDeletion writes the names of a deleted queue, topic or subscription to the usage ledger. Usage is recorded by id, so reports
// need this record to resolve the id.
func (s *State) recordDeletion(b *api.DeletedResource) {
	if s.ledger(api.UsageLedger) != nil {
		s.deletionRecords.Add(s.now, api.StablePayload(b))
	}
}

// ledger returns the ledger with the given id, or nil if there is none.
func (t *tables) ledger(id api.QueueID) *api.Queue {
	if i := slices.IndexFunc(t.ledgers, func(q *api.Queue) bool { return q.ID == id }); i >= 0 {
		return t.ledgers[i]
	}
	return nil
}

// byID returns the queue or ledger with the given id, or nil if there is none.
func (t *tables) byID(id api.QueueID) *api.Queue {
	if q, ok := sortedmap.Get(t.queues, id); ok {
		return q
	}
	return t.ledger(id)
}

package api

import "time"

// The cluster stores its own records in internal queues, the ledgers. They belong to Operators and have no names, so no client
// request can address them. Each set transfers its records to a ledger in the same way as dead letters: the records are numbered,
// and each is accepted once.
//
//	set ──► outbox, a shard that only has a transfer list ──Transfer──► ledger

// firstLedgerID is the start of the id range of ledgers and their outboxes. The ids of ordinary queues never reach it.
const firstLedgerID QueueID = 1 << 56

// The ledgers.
const (
	UsageLedger = firstLedgerID + 1 // hourly usage of queues and topics
	AuditLedger = firstLedgerID + 2 // the audit log

	ReportLedger  = firstLedgerID + 3 // open entries of the reconciliation report; created at the first forced failover
	SettledLedger = firstLedgerID + 4 // settled entries of the reconciliation report
)

// LedgerRetention is the default retention of a ledger.
const LedgerRetention = 90 * 24 * time.Hour

// UntilSettled is the retention of ReportLedger. It is practically unlimited.
const UntilSettled = 100 * 365 * 24 * time.Hour

// DeletedResource is a record that set 0 writes to UsageLedger. It keeps the name of a deleted queue, topic or subscription for
// usage reports.
type DeletedResource struct {
	ID           QueueID `json:"id"` // or the id of a topic or a subscription
	Account      string  `json:"account"`
	Queue        string  `json:"queue,omitempty"`
	Topic        string  `json:"topic,omitempty"` // also set for a subscription
	Subscription string  `json:"subscription,omitempty"`
	Destination  string  `json:"destination,omitempty"` // of an SNS subscription; stored from level 4 on
}

// Outbox returns the shard in which a set keeps its records until they are transferred to the ledger q.
func (q QueueID) Outbox(set SetID) ShardID {
	return (q&^firstLedgerID<<16 | firstLedgerID | QueueID(set)).Shard(0)
}

// Outbox returns the ledger and the set of an outbox shard. ledger is 0 if s is not the outbox of a ledger.
func (s ShardID) Outbox() (ledger QueueID, set SetID) {
	q := s.Queue()
	if q < firstLedgerID+1<<16 {
		return 0, 0
	}
	return firstLedgerID | q&^firstLedgerID>>16, SetID(q & 0xffff)
}

// Internal reports whether the shard belongs to a ledger or is the outbox of one.
func (s ShardID) Internal() bool { return s.Queue() >= firstLedgerID }

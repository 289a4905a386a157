package controller

import (
	"time"

	"github.com/opencmq/cmq/internal/cmq"
)

// ledgers are those that set 0 has records for.
var ledgers = [...]cmq.QueueID{cmq.UsageLedger, cmq.AuditLedger}

// announceRecords tells the mover of records for ledgers.
func (m *Machine) announceRecords() {
	if !m.leading || m.cfg.OnRecords == nil {
		return
	}
	for _, ledger := range ledgers {
		if _, list := m.state.Records(ledger, 1); len(list) > 0 {
			m.cfg.OnRecords(ledger.Outbox(cmq.ControllerSet))
		}
	}
}

// listRecords answers the mover as for dead letters.
func (m *Machine) listRecords(q query) *cmq.Reply {
	number, list := m.state.Records(q.ledger, q.most)
	r := &cmq.Reply{Queue: q.ledger, Number: number, Base: number}
	for i := range list {
		r.Messages = append(r.Messages, cmq.Message{Body: list[i].Body, Enqueued: time.UnixMilli(list[i].Time + m.state.Ahead())})
	}
	return r
}

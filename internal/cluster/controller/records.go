package controller

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// ledgers lists the ledgers for which set 0 writes records.
var ledgers = [...]api.QueueID{api.UsageLedger, api.AuditLedger}

// announceRecords notifies the mover of each ledger outbox that has records.
func (m *Machine) announceRecords() {
	if !m.leading || m.cfg.OnRecords == nil {
		return
	}
	for _, ledger := range ledgers {
		if _, list := m.state.Records(ledger, 1); len(list) > 0 {
			m.cfg.OnRecords(ledger.Outbox(api.ControllerSet))
		}
	}
}

// listRecords returns outbox records in the form of a dead-letter list, so that the mover can transfer them like dead letters.
func (m *Machine) listRecords(q query) *api.Reply {
	number, list := m.state.Records(q.ledger, q.limit)
	r := &api.Reply{Destination: q.ledger, FirstTransfer: number, CompleteBelow: number}
	for i := range list {
		r.Messages = append(r.Messages, api.Message{Body: list[i].Body, Enqueued: time.UnixMilli(list[i].Time + m.state.Ahead())})
	}
	return r
}

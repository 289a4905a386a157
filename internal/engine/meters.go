package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meter"
)

// metering is the leader's part of the usage metering, which the broker does. It ends an hour when there is no other traffic, and
// passes the finished records on to the usage ledger. The leader also tells the broker the real sizes of delivered messages: see
// addWeight.
type metering struct {
	*replicaState
	enqueue          func(*Call)
	hourEntryPending bool // an entry that ends a metering hour is in flight, see closeHour
}

// hourEnds returns the time at which an entry is needed to end the metering hour. It returns 0 if none is needed or one is in
// flight.
func (mt *metering) hourEnds() int64 {
	if !mt.leading || mt.hourEntryPending {
		return 0
	}
	return mt.b.HourEnds()
}

// closeHour proposes an entry if the metering hour has ended. The content of the entry does not matter.
func (mt *metering) closeHour() {
	if at := mt.hourEnds(); at == 0 || at > mt.now {
		return
	}
	mt.hourEntryPending = true
	req := api.Request{Call: &command.SetClock{Ahead: mt.b.DisplayClock().Ahead()}}
	mt.enqueue(newCall(req, nil))
}

// announceRecords calls Config.TransfersPending if usage records are waiting to be transferred to the ledger.
func (mt *metering) announceRecords() {
	if mt.cfg.TransfersPending == nil {
		return
	}
	if _, list := mt.b.Records(1); len(list) > 0 {
		mt.cfg.TransfersPending(api.UsageLedger.Outbox(mt.cfg.Set), 0)
	}
}

// listRecords answers a TransferList call for the ledger's outbox. Usage records are transferred like dead letters.
func (mt *metering) listRecords(c *Call, limit int) {
	number, list := mt.b.Records(limit)
	r := &Result{Reply: api.Reply{Destination: api.UsageLedger, FirstTransfer: number, CompleteBelow: number}}
	for i := range list {
		r.Reply.Messages = append(r.Reply.Messages, api.Message{Body: list[i].Body, Enqueued: at(mt.displayClock().At(list[i].Time))})
	}
	c.finish(r, nil)
}

// readMeters answers with the usage that is counted but not yet in the ledger.
func (mt *metering) readMeters(c *Call) {
	mt.cfg.Read(c.unlessFailed(func() {
		number, list := mt.b.Meters(mt.now)
		c.finish(&Result{Reply: api.Reply{FirstTransfer: number, Meters: list}}, nil)
	}))
}

// weigh records the real size of one message of the reply.
func (r *Result) weigh(i, bytes int) {
	r.sizeCorrection.Out += int64(bytes)
	if r.Reply.Messages[i].DequeueCount == 1 {
		r.sizeCorrection.First += int64(bytes)
	}
}

// flushWeight adds the reply's size correction to the shard's counters, if all messages of the reply were read.
func (r *Result) flushWeight() {
	if r.traffic == nil || r.sizeCorrection == (meter.Estimate{}) || !r.Complete() || len(r.Surplus) > 0 {
		return
	}
	r.traffic.sizeCorrection.out.Add(r.sizeCorrection.Out)
	r.traffic.sizeCorrection.first.Add(r.sizeCorrection.First)
}

// addWeight adds the shard's accumulated size correction to the entry, before the shard's next operation.
func (m *Machine) addWeight(s *shard) {
	if s.traffic == nil {
		return
	}
	h := &s.traffic.sizeCorrection
	if h.out.Load() == 0 && h.first.Load() == 0 {
		return
	}
	m.builder.Add(command.Op{Shard: s.id, Call: &command.CorrectUsage{Out: h.out.Swap(0), First: h.first.Swap(0)}})
}

// addLastWeights adds the size corrections of a unit that is about to be handed over. Its shards have no next operation
// at this site, so the estimates would stay in the usage.
func (m *Machine) addLastWeights(unit api.ShardID) {
	for _, id := range m.b.ShardsOfUnit(unit) {
		if s := m.views.byID[id]; s != nil {
			m.addWeight(s)
		}
	}
}

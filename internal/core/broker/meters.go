package broker

import (
	"encoding/binary"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meter"
	"github.com/opencmq/cmq/internal/core/outbox"
)

// meters counts the usage of the set's shards per hour of the display clock, from featureUsageMetering on.
//
//	shard's meter ──end of the hour, or of the shard──► closed ──► record in the outbox ──► api.UsageLedger
//
// With a hundred thousand shards, closing an hour at once would stall the set. Each batch closes the hour for some shards, and a
// shard that is used before its turn is closed at that moment.
type meters struct {
	hour    int64                    // the current hour; 0: nothing was counted yet
	begun   int64                    // cluster time at which that hour began
	next    api.ShardID              // while closing, shards from this id on may still count an earlier hour
	closing bool                     // the previous hour is being closed
	open    ShardSet                 // shards that have a meter; derived from the shards
	topic   map[api.ShardID]*counted // topics that were published to in this hour; no shard has a topic's id
	order   ShardSet                 // the keys of topic, for ordered iteration

	closed []uint64 // see api.AppendMetered; only appended to, so snapshots may share it
	out    outbox.Outbox
}

// counted holds the counts of a topic in one hour.
type counted = api.Counts

const (
	// shardsClosedPerBatch is the number of shards for which one batch closes the hour. That takes a few hundred microseconds.
	shardsClosedPerBatch = 512
	// minRecordNumbers is the minimum length of a record, in numbers, except for the last record of an hour.
	minRecordNumbers = 8192
)

// rollHour begins a new hour when it is due, and continues closing the previous hour.
func (b *Broker) rollHour() {
	if b.level < featureUsageMetering {
		return
	}
	m, shown := &b.meters, b.display.At(b.time)
	if hour := shown / meter.HourMillis; hour != m.hour {
		b.closeTopics()
		m.hour, m.begun = hour, b.time-shown%meter.HourMillis
		m.next, m.closing = 0, true
	}
	if !m.closing {
		return
	}
	var ids []api.ShardID
	m.open.Ascend(m.next, func(id api.ShardID) bool {
		ids = append(ids, id)
		return len(ids) < shardsClosedPerBatch
	})
	for _, id := range ids {
		s := b.shards[id]
		b.saveForSnapshot(id, s)
		if s.meter.Hour != m.hour {
			b.closeHour(id, s)
		}
	}
	m.closing = len(ids) == shardsClosedPerBatch
	if m.closing {
		m.next = ids[len(ids)-1] + 1
	}
	if len(m.closed) > 0 && (!m.closing || len(m.closed) >= minRecordNumbers) {
		m.out.Add(b.time, encodeMetered(m.out.Next(), m.closed))
		m.closed = nil
	}
}

// metered returns the shard's meter for the current hour, or nil if the shard is not metered.
func (b *Broker) metered(id api.ShardID, s *shard) *meter.Meter {
	if b.level < featureUsageMetering || id.Internal() || s.isDedupShard(id) {
		return nil
	}
	switch m := &b.meters; {
	case !s.ownership.serves(): // a copy or mirror only tracks the bytes that it stores
		if s.meter == nil {
			s.meter = new(meter.Meter)
		}
		return s.meter
	case s.meter == nil:
		s.meter = meter.New(m.hour, b.time, m.begun+meter.HourMillis)
		m.open.Insert(id)
	case s.meter.Hour != m.hour:
		b.closeHour(id, s)
		if s.meter == nil {
			return b.metered(id, s)
		}
	}
	s.meter.Accrue(b.time)
	return s.meter
}

// closeHour ends the hour of a shard's meter.
func (b *Broker) closeHour(id api.ShardID, s *shard) {
	m, hour := &b.meters, s.meter.Hour
	counts, goesOn := s.meter.Close(m.begun, m.hour, m.begun+meter.HourMillis)
	b.recordCounts(id, hour, &counts)
	if !goesOn {
		s.meter = nil
		m.open.Delete(id)
	}
}

// recordCounts records the counts of an hour that has ended, or of a shard that has ended.
func (b *Broker) recordCounts(id api.ShardID, hour int64, counts *api.Counts) {
	if *counts == (api.Counts{}) {
		return
	}
	b.meters.closed = api.AppendMetered(b.meters.closed, &api.Metered{Shard: id, Hour: hour, Counts: *counts})
	b.sum = mix(mix(b.sum, uint64(id), uint64(hour)), counts.ByteSeconds^counts.Requests, counts.InBytes^counts.OutBytes<<1)
}

func (b *Broker) closeTopics() {
	m := &b.meters
	m.order.Scan(func(id api.ShardID) bool {
		b.recordCounts(id, m.hour, m.topic[id])
		return true
	})
	m.topic, m.order = nil, ShardSet{}
}

// endMeter records the last hour of a shard that is dropped or no longer served.
func (b *Broker) endMeter(id api.ShardID, s *shard) {
	if s.meter == nil || !s.ownership.serves() {
		return
	}
	b.metered(id, s)
	if s.meter != nil {
		b.recordCounts(id, s.meter.Hour, &s.meter.Counts)
		b.meters.open.Delete(id)
	}
}

// measure runs change and meters the messages that it adds to the shard or removes from it.
func (b *Broker) measure(id api.ShardID, s *shard, out *Output, change func()) {
	m := b.metered(id, s)
	if m == nil {
		change()
		return
	}
	before, placed, given := s.Stock(), len(out.Placed), len(out.deliveries)
	change()
	came, size := uint64(0), uint64(0)
	for i := placed; i < len(out.Placed); i++ {
		if p := &out.Placed[i]; p.Shard == id && p.Time == 0 { // messages with a Time are only folded or requeued
			came += uint64(p.N)
			size += uint64(p.Bytes)
			if p.Index == 0 {
				size += uint64(b.batch.MeteredBytes(p.Slot, p.N))
			}
		}
	}
	m.Change(before, s.Stock(), came, size, uint64(len(out.deliveries)-given))
	if s.isHistory(id) { // its usage has the topic's id, under which countPublish counts the traffic
		m.In = 0
		m.InBytes = 0
	}
}

// countRequest counts a request that has changed something.
func (b *Broker) countRequest(s *shard, call api.Call, r *Result) {
	m := s.meter
	if m == nil || r.Err != nil || r.Index != 0 {
		return
	}
	done := uint64(0) // messages
	switch call.(type) {
	case *api.Send, *api.Prepare:
		done = max(uint64(r.N), 1)
	case *api.Receive:
		done = uint64(len(r.Deliveries))
		if done > 0 {
			r.Estimate = m.LastDelivered
		}
	case *api.Delete, *api.ChangeVisibility, *api.DeadLetterNow, *api.Decide, *command.Fail:
		for _, err := range r.Errors {
			if err == nil {
				done++
			}
		}
		if _, deletes := call.(*api.Delete); deletes {
			m.Deleted += done
		}
	}
	if !api.IsJoined(call) {
		done = min(done, 1)
	}
	m.Requests += done
}

// countPublish counts a publish to a topic.
func (b *Broker) countPublish(op *command.Op) {
	if b.level < featureUsageMetering || b.following != nil {
		return
	}
	m := &b.meters
	c := m.topic[op.Shard]
	if c == nil {
		if m.topic == nil {
			m.topic = make(map[api.ShardID]*counted)
		}
		c = new(counted)
		m.topic[op.Shard] = c
		m.order.Insert(op.Shard)
	}
	c.Requests, c.In, c.InBytes = c.Requests+1, c.In+uint64(op.N), c.InBytes+uint64(b.batch.BodyBytes(op.First, op.N))
}

// encodeMetered returns the body of a record: its number followed by the counts, all as varints.
func encodeMetered(number uint64, list []uint64) []byte {
	body := binary.AppendUvarint(make([]byte, 0, 3*len(list)), number)
	for _, n := range list {
		body = binary.AppendUvarint(body, n)
	}
	return body
}

// DecodeMetered decodes the body of a record in api.UsageLedger: the number that the set gave it, and a list for api.ReadMetered.
func DecodeMetered(body []byte) (number uint64, list []uint64, ok bool) {
	r := codec.NewReader(body)
	for number = r.Uvarint(); r.Len() > 0 && !r.Bad(); {
		list = append(list, r.Uvarint())
	}
	return number, list, !r.Bad()
}

// Meters returns all counts that are not known to be in the ledger (see api.ReadMetered), and the number of the first record that
// they include. Stored bytes are counted until now.
func (b *Broker) Meters(now int64) (number uint64, list []uint64) {
	m := &b.meters
	number, records := m.out.Head(m.out.Len())
	add := func(of []uint64) {
		api.ReadMetered(of, func(one *api.Metered) { list = api.AppendMetered(list, one) })
	}
	for i := range records {
		_, part, _ := DecodeMetered(records[i].Body)
		add(part)
	}
	add(m.closed)
	m.order.Scan(func(id api.ShardID) bool {
		list = api.AppendMetered(list, &api.Metered{Shard: id, Hour: m.hour, Counts: *m.topic[id]})
		return true
	})
	m.open.Scan(func(id api.ShardID) bool {
		one := *b.shards[id].meter
		one.Accrue(min(b.at(now), one.Ends))
		if one.Counts != (api.Counts{}) {
			list = api.AppendMetered(list, &api.Metered{Shard: id, Hour: one.Hour, Counts: one.Counts})
		}
		return true
	})
	return number, list
}

// Records returns the number of the first record that waits for the ledger, and up to maxCount records from there.
func (b *Broker) Records(maxCount int) (number uint64, list []outbox.Record) {
	return b.meters.out.Head(maxCount)
}

// HourEnds returns the time at which another batch is needed to close the hour, or 0 if nothing was counted.
func (b *Broker) HourEnds() int64 {
	switch m := &b.meters; {
	case m.closing:
		return b.time + 1
	case m.open.Len()+m.order.Len()+len(m.closed) > 0:
		return m.begun + meter.HourMillis
	}
	return 0
}

// forgetRecords drops the records below number, which have arrived in the ledger.
func (b *Broker) forgetRecords(number uint64) { b.meters.out.Forget(number) }

// copy returns a copy for a snapshot. It does not include the shards' meters.
func (m *meters) copy() *meters {
	c := &meters{hour: m.hour, begun: m.begun, next: m.next, closing: m.closing, closed: m.closed, out: m.out, topic: make(map[api.ShardID]*counted, len(m.topic))}
	m.order.Scan(func(id api.ShardID) bool {
		c.topic[id] = new(*m.topic[id])
		c.order.Insert(id)
		return true
	})
	return c
}

// fields encodes or decodes the meters in the head of a snapshot.
func (m *meters) fields(f *codec.Form) {
	codec.Int(f, &m.hour)
	codec.Int(f, &m.begun)
	codec.Uint(f, &m.next)
	f.Bool(&m.closing)
	var topics []uint64
	m.order.Scan(func(id api.ShardID) bool {
		topics = api.AppendMetered(topics, &api.Metered{Shard: id, Hour: m.hour, Counts: *m.topic[id]})
		return true
	})
	codec.Uints(f, &topics)
	codec.Uints(f, &m.closed)
	m.out.Fields(f)
	if f.Writes {
		return
	}
	m.closed = slices.Clip(m.closed)
	m.topic = make(map[api.ShardID]*counted)
	api.ReadMetered(topics, func(one *api.Metered) {
		m.topic[one.Shard] = &one.Counts
		m.order.Insert(one.Shard)
	})
}

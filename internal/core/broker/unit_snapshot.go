package broker

import (
	"encoding/binary"
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
)

// UnitSnapshot is the state of one placement unit at one moment, for a copy, a mirror or a fork point. Any goroutine may use it. It
// is encoded as:
//
//	level, set, the unit's time, ownership state, clock, n, n × (id, shard as in a set's snapshot)
type UnitSnapshot struct {
	level   api.SetLevel
	set     api.SetID
	time    int64
	clock   unitClock // only its display clock and downtimes are set
	members subscriptions
	ownershipState

	frozenAt int64 // the set's time; not encoded
}

// Freeze takes a snapshot of a placement unit, which must have an ownership record, at the set's time now. This is cheap; see
// queue.Shard.Freeze.
func (b *Broker) Freeze(unit api.ShardID, now int64) *UnitSnapshot {
	t := b.ownershipOf(unit)
	f := &UnitSnapshot{level: b.level.ForReplication(), set: b.set, time: t.at(b.time), ownershipState: t.ownershipState, members: b.members(unit)}
	f.frozenAt = b.at(now)
	f.clock.display, f.clock.downtimes = b.DisplayClockOf(unit), b.DowntimesOf(unit, b.time)
	if t.role == HandedOver { // no client could receive since the hand-over, so that time is downtime
		f.time = t.at(b.at(now))
		f.clock.downtimes = f.clock.downtimes.until(t.time).with(t.time, f.time)
	}
	for i := range f.members {
		f.members[i].shard = f.members[i].shard.freeze(f.members[i].shard.filtered())
		f.members[i].shard.ReleaseKept()
	}
	return f
}

// Shards visits the unit's shards in order of id. The caller must not modify them.
func (f *UnitSnapshot) Shards(yield func(api.ShardID, *queue.Shard) bool) {
	for _, m := range f.members {
		if !yield(m.id, &m.shard.Shard) {
			return
		}
	}
}

// Encode returns the encoded snapshot, as command.Install carries it.
func (f *UnitSnapshot) Encode() []byte {
	w := codec.Writer(nil)
	f.fields(&w)
	buf := binary.AppendUvarint(w.Out, uint64(len(f.members)))
	for _, m := range f.members {
		buf = m.shard.appendSnapshot(binary.AppendUvarint(buf, uint64(m.id)), f.level)
	}
	return buf
}

// AddCounts adds the operations that carry the counts of discarded and filtered messages, which Encode omits.
func (f *UnitSnapshot) AddCounts(change *command.Builder) { addCounts(change, f.members, f.frozenAt) }

func (f *UnitSnapshot) fields(form *codec.Form) {
	codec.Uint(form, &f.level)
	codec.Uint(form, &f.set)
	codec.Int(form, &f.time)
	f.ownershipState.fields(form)
	f.clock.fields(form)
}

// Position returns the replication position of a mirrored unit.
func (f *UnitSnapshot) Position() api.ReplicationPosition { return f.mirror.position }

// Degraded reports whether the unit was acknowledging writes without its mirror.
func (f *UnitSnapshot) Degraded() bool { return f.mirror.degraded }

// InSyncSince returns the number of the change since which the unit was not degraded.
func (f *UnitSnapshot) InSyncSince() uint64 { return f.mirror.inSyncSince }

// ReadUnit decodes the result of UnitSnapshot.Encode.
func ReadUnit(data []byte) (*UnitSnapshot, error) {
	f, ok := readUnit(data, 0)
	if !ok {
		return nil, errors.New("the state of a queue or topic cannot be read")
	}
	return &f, nil
}

// readUnit decodes the snapshot of the unit with this id, or of any unit if id is 0.
func readUnit(data []byte, id api.ShardID) (f UnitSnapshot, ok bool) {
	r := codec.FormOf(data)
	f.fields(&r)
	if f.level < featureRelocation || f.level > api.NewestLevel {
		return f, false
	}
	for n, last := r.Count(2), api.ShardID(0); n > 0; n-- {
		member := api.ShardID(r.Uvarint())
		s := new(shard)
		err := s.read(&r.Reader, member, f.level, false, func(api.ShardID) int64 { return f.time })
		if err != nil || member <= last || id != 0 && s.unit(member) != id {
			return UnitSnapshot{}, false
		}
		f.members, last = append(f.members, subscription{member, s}), member
	}
	return f, r.End() == nil
}

// SumOf returns a checksum of the counters and deliveries of a unit, which must have an ownership record. A copy or mirror that has
// applied the same changes as the owner has the same checksum.
func (b *Broker) SumOf(unit api.ShardID) (sum uint64) {
	sum = b.ownershipOf(unit).deliverySum
	for _, m := range b.members(unit) {
		sum = m.shard.mixInto(mix(sum, uint64(m.id), m.shard.version))
		for _, a := range m.shard.arrivalList() {
			sum = mix(sum, uint64(a.from), a.next)
		}
	}
	return sum
}

package broker

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meter"
	"github.com/opencmq/cmq/internal/core/queue"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// The snapshot format of the whole state. Numbers are varints of encoding/binary, and each id is written as its difference from the
// previous id:
//
//	magic "cmqi", version, level, n, n × (from, until) of a downtime, n, n × (from, ahead) of the display clock
//	set, index, time, sum (8 bytes, little endian)
//	n, n × id                       tombstones of the current period
//	start of the period, n, n × id  tombstones of the previous period
//	meters                          see meters.fields
//	n, n × ownership                see ownership.fields
//	n, n × shard
//
//	shard  id, version, subscriber (as in an operation), n, n × (from, next) of arrivals,
//	       package queue's snapshot of the shard and its job, optional meter,
//	       adopts, package queue's lists of copied and of kept messages, optional discards
//
// Feature level 1 writes version 5, which has no level, downtimes, display clock, tombstone periods, jobs, meters or ownership
// records. All other levels write version 6. From featureWallOffset on, the wall offset follows the display clock.
// The shards have their discards from featureDiscardCounts on. From level 6 on, a subscription's shard ends with
// its count of filtered messages, and the ownership records are followed by the optional discards of each that is Gone.
// From featureForkRelease on, a flag follows for each record that has a fork snapshot.
//
// The file that holds a snapshot has its own checksum. Replicas that applied the same batches write the same bytes, so the digest of
// the state is the SHA-256 of the snapshot.
const (
	snapshotMagic   = "cmqi"
	firstVersion    = 5
	snapshotVersion = 6
)

var errSnapshot = errors.New("snapshot of a set is damaged")

// Encode returns a snapshot of the whole state.
func (b *Broker) Encode() []byte {
	var snapshot []byte
	b.write(func(part []byte) { snapshot = append(snapshot, part...) })
	return snapshot
}

// Digest is a fingerprint of the whole state: equal on all replicas that applied the same batches.
func (b *Broker) Digest() [32]byte {
	h := sha256.New()
	b.write(func(part []byte) { h.Write(part) })
	return [32]byte(h.Sum(nil))
}

// write passes the snapshot to emit in parts. A part is valid only until emit returns.
func (b *Broker) write(emit func([]byte)) {
	h := b.head()
	emit(h.append(nil))
	var buf []byte
	last := api.ShardID(0)
	b.order.Scan(func(id api.ShardID) bool {
		buf = b.shards[id].appendSnapshot(binary.AppendUvarint(buf[:0], uint64(id-last)), b.level)
		last = id
		emit(buf)
		return true
	})
}

// head is the part of a snapshot that precedes the shards.
type head struct {
	level      api.SetLevel
	set        api.SetID
	index      uint64
	time       int64
	sum        uint64
	downtimes  Downtimes
	display    DisplayClock
	wallOffset int64
	dropped    *dropped
	meters     *meters
	ownerships *ownerships
	shards     int
}

func (b *Broker) head() head {
	return head{b.level, b.set, b.index, b.time, b.sum, b.downtimes, b.display, b.wallOffset, &b.dropped, &b.meters, &b.ownerships, b.order.Len()}
}

func (h *head) append(buf []byte) []byte {
	buf = append(buf, snapshotMagic...)
	if h.level == api.FirstLevel {
		buf = binary.AppendUvarint(buf, firstVersion)
	} else {
		buf = binary.AppendUvarint(buf, snapshotVersion)
		buf = h.display.append(h.downtimes.append(binary.AppendUvarint(buf, uint64(h.level))))
	}
	if h.level >= featureWallOffset {
		buf = codec.Append(buf, codec.Varint[int64], &h.wallOffset)
	}
	buf = binary.AppendUvarint(buf, uint64(h.set))
	buf = binary.AppendUvarint(buf, h.index)
	buf = codec.AppendInt(buf, h.time)
	buf = binary.LittleEndian.AppendUint64(buf, h.sum)
	buf = h.dropped.append(buf, h.level)
	if h.level >= featureUsageMetering {
		buf = codec.Append(buf, fieldsOfMeters, h.meters)
	}
	if h.level >= featureRelocation {
		buf = codec.Append(buf, fieldsOfOwnerships, h.ownerships)
	}
	if h.level >= featureLastingCounts {
		buf = codec.Append(buf, fieldsOfRetiredDiscards, h.ownerships)
	}
	if h.level >= featureForkRelease {
		buf = codec.Append(buf, fieldsOfForkReleases, h.ownerships)
	}
	return binary.AppendUvarint(buf, uint64(h.shards))
}

func fieldsOfMeters(f *codec.Form, m *meters) { m.fields(f) }

// appendSnapshot appends the shard's snapshot, without its id.
func (s *shard) appendSnapshot(buf []byte, level api.SetLevel) []byte {
	return s.appendSnapshotWith(buf, level, s.filtered())
}

// appendSnapshotWith is appendSnapshot with the given count of filtered messages.
func (s *shard) appendSnapshotWith(buf []byte, level api.SetLevel, filtered int64) []byte {
	buf = s.AppendSnapshot(s.appendBrokerState(buf))
	if level >= featureJobs {
		buf = s.AppendDeaths(s.AppendJob(buf))
	}
	if level >= featureUsageMetering {
		buf = codec.Append(buf, fieldsOfMeter, &s.meter)
	}
	if level >= featureRelocation {
		buf = s.AppendCopied(codec.Append(buf, (*codec.Form).Bool, &s.adopts))
	}
	if level >= featureSites {
		buf = s.AppendKept(buf)
	}
	if level >= featureDiscardCounts {
		buf = codec.Append(buf, fieldsOfDiscards, &s.discards)
	}
	if level >= featureFilteredCounts && s.sub != nil {
		buf = codec.AppendInt(buf, filtered)
	}
	return buf
}

func fieldsOfMeter(f *codec.Form, m **meter.Meter) {
	if codec.Optional(f, m) {
		(*m).Fields(f)
	}
}

// appendBrokerState appends the shard's state that is not kept by package queue.
func (s *shard) appendBrokerState(buf []byte) []byte {
	buf = binary.AppendUvarint(buf, s.version)
	subscriber := s.subscriber()
	buf = codec.Append(buf, command.Subscriber, &subscriber)
	return appendArrivals(buf, s.arrivalList())
}

func appendArrivals(buf []byte, list []arrival) []byte {
	buf = binary.AppendUvarint(buf, uint64(len(list)))
	for _, a := range list {
		buf = binary.AppendUvarint(buf, uint64(a.from))
		buf = binary.AppendUvarint(buf, a.next)
	}
	return buf
}

// Decode restores the state of the set from a snapshot. The error says what is wrong with the snapshot.
func Decode(set api.SetID, snapshot []byte) (*Broker, error) {
	b := New(set)
	var all subscriptions
	h, err := walk(set, [][]byte{snapshot}, false, func(id api.ShardID, s *shard) error {
		all = append(all, subscription{id, s})
		return nil
	})
	if err != nil {
		return nil, err
	}
	b.level, b.index, b.time, b.sum, b.downtimes, b.display, b.dropped = h.level, h.index, h.time, h.sum, h.downtimes, h.display, *h.dropped
	b.wallOffset, b.meters, b.ownerships = h.wallOffset, *h.meters, *h.ownerships
	for _, one := range all {
		b.insert(one.id, one.shard)
	}
	sorted.AsMap(&b.ownerships).Scan(func(unit api.ShardID, t *ownership) bool {
		if t.role == Demoted && !t.local.reported {
			b.demoted.Insert(unit)
		}
		return true
	})
	b.parsePolicies(math.MaxInt) // now, while no request waits for this replica
	return b, nil
}

// WalkSnapshot visits the shards of a snapshot in order of id, holding one in memory at a time. It stops at the first error from f
// and returns it. The snapshot may be split into parts as by SnapshotWriter.Parts. f must not modify or keep the shards.
func WalkSnapshot(set api.SetID, parts [][]byte, f func(api.ShardID, *queue.Shard) error) error {
	_, err := walk(set, parts, true, func(id api.ShardID, s *shard) error { return f(id, &s.Shard) })
	return err
}

// WalkSnapshotWithHistories is WalkSnapshot, and also tells f whether a shard is the history of a topic.
func WalkSnapshotWithHistories(set api.SetID, parts [][]byte, f func(api.ShardID, *queue.Shard, bool) error) error {
	_, err := walk(set, parts, true, func(id api.ShardID, s *shard) error { return f(id, &s.Shard, s.isHistory(id)) })
	return err
}

// walk decodes a snapshot. inPlace is as for queue.ReadSnapshot, and also decodes all shards into the same memory. Otherwise each
// walk would leave as much garbage as the state is large.
func walk(set api.SetID, parts [][]byte, inPlace bool, f func(api.ShardID, *shard) error) (head, error) {
	if len(parts) == 0 || len(parts[0]) < len(snapshotMagic) || string(parts[0][:len(snapshotMagic)]) != snapshotMagic {
		return head{}, fmt.Errorf("%w: it does not begin with %q", errSnapshot, snapshotMagic)
	}
	r := codec.NewReader(parts[0][len(snapshotMagic):])
	parts = parts[1:]
	h, err := readHead(&r, set)
	if err != nil {
		return h, err
	}
	last := api.ShardID(0)
	var s *shard
	for i := 0; i < h.shards && !r.Bad(); i++ {
		if r.Len() == 0 && len(parts) > 0 {
			r, parts = codec.NewReader(parts[0]), parts[1:]
		}
		last = readID(&r, last, i)
		if s == nil || !inPlace {
			s = new(shard)
		}
		err := s.read(&r, last, h.level, inPlace, h.timeOf)
		if err == nil && h.dropped.has(last) {
			err = fmt.Errorf("%w: shard %d is listed both as existing and as deleted", errSnapshot, last)
		}
		if err == nil {
			err = f(last, s)
		}
		if err != nil {
			return h, err
		}
	}
	if r.Bad() || r.Len() > 0 || len(parts) > 0 {
		return h, errSnapshot
	}
	return h, nil
}

func readHead(r *codec.Reader, set api.SetID) (head, error) {
	h := head{level: api.FirstLevel, set: set}
	switch v := r.Uvarint(); v {
	case firstVersion:
	case snapshotVersion:
		level := r.Uvarint()
		if level <= uint64(api.FirstLevel) || level > uint64(api.NewestLevel) {
			return h, fmt.Errorf("%w: it has feature level %d, and this program supports levels up to %d", errSnapshot, level, api.NewestLevel)
		}
		h.level, h.downtimes, h.display = api.SetLevel(level), readDowntimes(r), readDisplayClock(r)
	default:
		return h, fmt.Errorf("%w: version %d is not known", errSnapshot, v)
	}
	if h.level >= featureWallOffset {
		h.wallOffset = codec.Read(r, codec.Varint[int64])
	}
	if from := api.SetID(r.Uvarint()); from != set {
		return h, fmt.Errorf("%w: the snapshot belongs to set %d, not %d", errSnapshot, from, set)
	}
	h.index, h.time, h.sum = r.Uvarint(), r.Int(), r.Uint64()
	h.dropped, h.meters = readDropped(r, h.level), new(meters)
	if h.level >= featureUsageMetering {
		*h.meters = codec.Read(r, fieldsOfMeters)
	}
	h.ownerships = new(ownerships)
	if h.level >= featureRelocation {
		*h.ownerships = codec.Read(r, fieldsOfOwnerships)
	}
	if h.level >= featureLastingCounts {
		f := codec.Form{Reader: *r}
		fieldsOfRetiredDiscards(&f, h.ownerships)
		if h.level >= featureForkRelease {
			fieldsOfForkReleases(&f, h.ownerships)
		}
		*r = f.Reader
	}
	// The shards may be in other parts, so their number cannot be checked against the bytes that remain in this part.
	h.shards = int(min(r.Uvarint(), 1<<40))
	if r.Bad() || h.time < 0 {
		return h, errSnapshot
	}
	return h, nil
}

// readID reads the i-th id of an ascending list.
func readID(r *codec.Reader, last api.ShardID, i int) api.ShardID {
	id := last + api.ShardID(r.Uvarint())
	if i > 0 && id <= last {
		r.Fail()
	}
	return id
}

// timeOf returns a unit's own time at the moment of the snapshot.
func (h *head) timeOf(unit api.ShardID) int64 {
	t, _ := sorted.AsMap(h.ownerships).Get(unit)
	return t.at(h.time)
}

func readArrivals(r *codec.Reader) (list []arrival) {
	for n := r.Count(2); n > 0; n-- {
		a := arrival{from: api.ShardID(r.Uvarint()), next: r.Uvarint()}
		if k := len(list); k > 0 && list[k-1].compare(a) >= 0 {
			r.Fail()
		}
		list = append(list, a)
	}
	return list
}

// read replaces s with what appendSnapshot wrote. It avoids codec.Read, which allocates on every call.
func (s *shard) read(r *codec.Reader, id api.ShardID, level api.SetLevel, inPlace bool, timeOf func(unit api.ShardID) int64) error {
	*s = shard{version: r.Uvarint()}
	var subscriber *api.Subscriber
	f := codec.Form{Reader: *r}
	command.Subscriber(&f, &subscriber)
	*r, s.sub = f.Reader, newSubscriber(subscriber)
	if list := readArrivals(r); len(list) > 0 {
		s.arrivals, s.adopts = new(list), true
	}
	if err := s.ReadSnapshot(r, id.Ordinal(), timeOf(s.unit(id)), inPlace); err != nil {
		return fmt.Errorf("%w: shard %d: %w", errSnapshot, id, err)
	}
	if level >= featureJobs {
		s.ReadJob(r)
		s.ReadDeaths(r)
	}
	if level >= featureUsageMetering {
		f.Reader = *r
		fieldsOfMeter(&f, &s.meter)
		*r = f.Reader
	}
	if level >= featureRelocation {
		s.adopts = r.Bool()
		s.ReadCopied(r)
	}
	if level >= featureSites {
		s.ReadKept(r)
	}
	if level >= featureDiscardCounts {
		f.Reader = *r
		fieldsOfDiscards(&f, &s.discards)
		*r = f.Reader
	}
	if level >= featureFilteredCounts && s.sub != nil {
		s.setFiltered(r.Int())
	}
	return nil
}

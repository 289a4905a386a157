package broker

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// byteSource turns fuzz input into operations, with both small and extreme numbers.
type byteSource struct{ data []byte }

func (d *byteSource) roll(n int) int {
	if len(d.data) == 0 {
		return 0
	}
	v := int(d.data[0]) % n
	d.data = d.data[1:]
	return v
}

func (d *byteSource) number() uint64 {
	switch v := d.roll(256); {
	case v < 200:
		return uint64(v % 32)
	case v < 220:
		return uint64(start) + uint64(v-200)*1000
	case v < 240 && len(d.data) >= 8:
		v := binary.LittleEndian.Uint64(d.data)
		d.data = d.data[8:]
		return v
	default:
		return 1<<63 - 5 + uint64(v-240)
	}
}

// op returns an operation. It also consumes input for fields that it does not use, so that the saved fuzz inputs keep their meaning.
func (d *byteSource) op() command.Op {
	kind, shard := 1+d.roll(20), api.ShardID(d.roll(5))
	version, number, from, base := d.number(), d.number(), api.ShardID(d.roll(2)), d.number()
	delay, lock, maxCount, interval := d.period(), d.period(), int(d.number()), d.period()
	session := api.Session{ID: uint64(d.roll(3)), Epoch: d.number(), Number: d.number(), Acked: d.number()}
	var bodies [][]byte
	var handles []api.Handle
	var to []command.LaneSeq
	var ids []api.MsgID
	var sizes []uint32
	var decisions []api.Decision
	var marks []command.LaneWatermarks
	for range d.roll(4) {
		bodies = append(bodies, []byte{1})
		handles = append(handles, api.Handle(d.number()))
		to = append(to, command.LaneSeq{Lane: int64(d.number()), Seq: d.number()})
		ids = append(ids, api.NewMsgID(1, d.number(), uint16(d.roll(3))))
		sizes = append(sizes, uint32(d.number()))
		decisions = append(decisions, api.Decision{ID: api.NewMsgID(1, d.number(), uint16(d.roll(3))), Commit: d.roll(2) == 0})
		marks = append(marks, command.LaneWatermarks{Lane: int64(d.number()), Low: d.number(), Floor: d.number(), Age: d.number()})
	}
	open := api.OpenShard{Version: version, Attributes: api.ShardAttributes{
		MaxMsgHeapNum: int64(d.number()), VisibilityTimeout: time.Duration(d.number()), Rewind: time.Duration(d.number()),
		MaxInFlight: d.roll(20) - 3,
		Transaction: api.TransactionPolicy{On: d.roll(4) > 0, FirstQueryInterval: time.Duration(d.number()), MaxQueryCount: d.roll(5) - 1},
		DeadLetter: api.DeadLetterPolicy{
			Queue: api.QueueID(d.roll(2)), Policy: d.roll(3), MaxReceiveCount: d.roll(4), MaxTimeToLive: time.Duration(d.number()),
		},
	}}
	publication := api.Publication{Tags: d.tags(), RoutingKey: d.key()}
	if d.roll(3) == 2 {
		open.Subscriber = &api.Subscriber{
			Topic: api.ShardID(d.roll(5)), Filter: api.FilterType(d.roll(4)), Tags: d.tags(), Keys: []string{d.key()}, Forward: d.roll(2) == 1,
		}
	}
	call := [...]api.Call{
		&api.Send{Bodies: bodies, Delay: delay, Session: session}, &api.Receive{Max: maxCount, Lock: lock},
		&api.Delete{Handles: handles}, &api.Release{Handles: handles}, &command.Rewind{To: to}, &api.Clear{}, &command.Expire{Watermarks: marks},
		&open, (*api.SetShard)(&open), &api.DropShard{}, &api.Transfer{From: from, Base: base, Number: number, IDs: ids, Bodies: bodies},
		&api.Forget{Number: number}, &api.ChangeVisibility{Handles: handles, Lock: lock},
		&api.Prepare{Bodies: bodies, Interval: interval}, &api.Decide{Decisions: decisions}, &command.RecordQueries{IDs: ids}, &api.OpenSession{ID: session.ID},
		&api.Publish{Bodies: bodies, Publication: publication}, &api.Move{From: from, Number: number, IDs: ids, Sizes: sizes},
		&api.Spread{IDs: ids, Bodies: bodies},
	}[kind-1]
	if spread, ok := call.(*api.Spread); ok && len(bodies) > 0 {
		for range d.roll(4) {
			share := api.Share{Shard: api.ShardID(d.roll(5)), From: api.ShardID(d.roll(2)), Base: d.number(), Number: d.number()}
			for range d.roll(4) {
				share.Indexes = append(share.Indexes, uint16(d.roll(len(bodies))))
			}
			spread.Shares = append(spread.Shares, share)
		}
	}
	return command.Op{Shard: shard, Call: call}
}

// period returns a number of milliseconds; an extreme number gives the longest possible duration.
func (d *byteSource) period() time.Duration {
	return ms(int64(min(d.number(), math.MaxInt64/uint64(time.Millisecond))))
}

func (d *byteSource) tags() (tags []string) {
	for range d.roll(3) {
		tags = append(tags, string(rune('a'+d.roll(3))))
	}
	return tags
}

func (d *byteSource) key() string { return []string{"", "#", "a", "a.b", "*.b", "#.b.#"}[d.roll(6)] }

// ask runs all queries and fails on impossible counters.
func ask(t *testing.T, b *Broker) {
	b.Shards(func(id api.ShardID) bool {
		for _, now := range []int64{0, b.Time(), b.Time() + 30_000, 1<<63 - 1} {
			st, _ := b.Status(id, now)
			for _, n := range counts(st) {
				if n < 0 {
					t.Fatalf("%+v", st)
				}
			}
			b.Ready(id, now)
			b.NextWake(id, now)
			b.Dying(id, now)
			b.NextUndecided(id, now)
			if all, undecided := b.Prepared(id, now); undecided > all {
				t.Fatalf("%d of %d undecided", undecided, all)
			}
		}
		b.Lanes(id, func(l LaneInfo) bool {
			if l.Low > l.Floor || l.Floor > l.Cursor || l.Cursor > l.Tail || l.Needed > l.Oldest || l.Needed < l.Low {
				t.Fatalf("%+v", l)
			}
			b.Lane(id, l.Lane)
			return true
		})
		b.TransferHead(id, 10)
		return true
	})
}

func play(t *testing.T, b *Broker, d *byteSource, steps int) {
	builder := command.NewBuilder()
	var out Output
	now := b.Time()
	for i := 0; i < steps && len(d.data) > 0; i++ {
		builder.Reset(command.Header{Level: api.FirstLevel, Proposer: 1, Number: 1})
		for range 1 + d.roll(3) {
			builder.Add(d.op())
		}
		now += int64(d.roll(40) * 300)
		if d.roll(50) == 49 {
			now = int64(d.number())
		}
		batch, err := command.Parse(builder.Finish(now))
		if err != nil {
			return // the front ends reject such attributes
		}
		if err := b.Apply(b.Index()+1, batch, &out); err != nil {
			t.Fatal(err)
		}
	}
}

// FuzzApply applies arbitrary operations: nothing may panic, and the snapshot must round-trip.
func FuzzApply(f *testing.F) {
	for i := range 20 {
		seed := make([]byte, 900)
		for k := range seed {
			seed[k] = byte((k*k*7 + i*31 + k*(i+3)) >> (i % 3))
		}
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		b := New(1)
		d := &byteSource{data}
		for len(d.data) > 0 {
			play(t, b, d, 5)
			ask(t, b)
			snapshot := b.Encode()
			restored, err := Decode(1, snapshot)
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(restored.Encode(), snapshot) {
				t.Fatal("the snapshot changed")
			}
			b = restored
		}
	})
}

// FuzzDecode decodes arbitrary snapshots: any snapshot that is accepted must be usable.
func FuzzDecode(f *testing.F) {
	for i := range 8 {
		seed := make([]byte, 2000)
		for k := range seed {
			seed[k] = byte((k*k*5 + i*77 + k*(i+1)) >> (i % 3))
		}
		b := New(1)
		play(&testing.T{}, b, &byteSource{seed}, 30)
		f.Add(b.Encode(), seed)
	}
	f.Fuzz(func(t *testing.T, snapshot, ops []byte) {
		b, err := Decode(1, snapshot)
		if err != nil {
			return
		}
		ask(t, b)
		again, err := Decode(1, b.Encode())
		if err != nil || again.Digest() != b.Digest() {
			t.Fatalf("not the same after a second round: %v", err)
		}
		play(t, b, &byteSource{ops}, 20)
		ask(t, b)
	})
}

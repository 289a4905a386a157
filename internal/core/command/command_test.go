package command

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// everyOp returns one operation of each kind, with a distinct value in every field.
func everyOp() []Op {
	attributes := api.ShardAttributes{
		MaxMsgHeapNum: 11, VisibilityTimeout: 12 * time.Second, MsgRetention: 13 * time.Second,
		Rewind: 14 * time.Second, MaxInFlight: 15,
		Transaction: api.TransactionPolicy{On: true, FirstQueryInterval: 41 * time.Second, MaxQueryCount: 42},
		DeadLetter:  api.DeadLetterPolicy{Queue: 16, Policy: 1, MaxReceiveCount: 17, MaxTimeToLive: 18 * time.Second},
	}
	shard := api.QueueID(1 << 50).Shard(5)
	return []Op{
		{Shard: shard, Call: &api.Send{Delay: 1 << 40 * time.Millisecond, Session: api.Session{ID: 1 << 63, Epoch: 36, Number: 37, Acked: 38}, Bodies: [][]byte{[]byte("a"), {}, []byte("ccc")}}},
		{Shard: shard, Call: &api.Receive{Max: 16, Lock: 30 * time.Second}},
		{Shard: shard, Call: &api.Delete{Handles: []api.Handle{1, 1<<63 - 1, 300}}},
		{Shard: shard, Call: &api.Release{Handles: []api.Handle{77}}},
		{Shard: shard, Call: &Rewind{To: []LaneSeq{{0, 5}, {1 << 41, 6}}}},
		{Shard: shard, Call: &api.Clear{}},
		{Shard: shard, Call: &Expire{Watermarks: []LaneWatermarks{{1, 2, 3, 4}, {-5, 6, 7, 1<<64 - 1}}}},
		{Shard: shard, Call: &api.OpenShard{Version: 19, Attributes: attributes, Subscriber: &api.Subscriber{
			Topic: 45 << 7, Filter: api.FilterKeys, Tags: []string{"tag", "订单"}, Keys: []string{"a.*", "#"}, Forward: true,
		}}},
		{Shard: shard, Call: &api.SetShard{Version: 20, Attributes: attributes}},
		{Shard: shard, Call: &api.DropShard{}},
		{Shard: shard, Call: &api.Transfer{From: 21, Base: 22, Number: 23, IDs: []api.MsgID{24, 25}, Sources: []api.Source{{Queue: 1 << 56, Enqueued: time.UnixMilli(43), DequeueCount: 44}, {}}, Bodies: [][]byte{[]byte("dd"), []byte("e")}}},
		{Shard: shard, Call: &api.Forget{Number: 26}},
		{Shard: shard, Call: &api.ChangeVisibility{Lock: 27 * time.Millisecond, Handles: []api.Handle{28, 1 << 60}}},
		{Shard: shard, Call: &api.Prepare{Interval: 29 * time.Millisecond, Origin: api.Origin{Node: 30, Conn: 1 << 63}, Bodies: [][]byte{[]byte("f")}}},
		{Shard: shard, Call: &api.Decide{Decisions: []api.Decision{{ID: 1 << 62, Commit: true}, {ID: 34}}}},
		{Shard: shard, Call: &RecordQueries{IDs: []api.MsgID{35, 1 << 63}}},
		{Shard: shard, Call: &api.OpenSession{ID: 1<<64 - 1}},
		{Shard: shard, Call: &api.Publish{Publication: api.Publication{Tags: []string{"x", "订单"}, RoutingKey: "a.b"}, Bodies: [][]byte{[]byte("gg"), {}}}},
		{Shard: shard, Call: &api.Move{From: 46, Number: 47, IDs: []api.MsgID{48, 1 << 63}, Sizes: []uint32{49, 1<<32 - 1}}},
		{Call: &api.Spread{IDs: []api.MsgID{50, 1 << 63}, Bodies: [][]byte{[]byte("h"), []byte("ii")}, Shares: []api.Share{
			{Shard: shard, From: 51, Base: 52, Number: 1 << 62, Indexes: []uint16{0, 1}}, {Shard: 53, From: 54, Base: 55, Number: 56, Indexes: []uint16{1}},
		}}},
		{Call: &api.RaiseLevel{Level: 1<<16 - 1}},
		{Call: &SetClock{Ahead: -28_800_000}},
		{Shard: shard, Call: &Fold{Folded: []Folded{{1 << 41, 57, 58}, {1<<41 + 60, 61, 1 << 61}}, Runs: []Run{
			{Index: 62, Slot: 63, N: 64, Bytes: 65, Time: 1 << 41}, {Index: 1 << 50, Slot: 1<<16 - 1, N: 1, Bytes: 1<<32 - 1, Time: 1<<41 + 66},
		}}},
		{Shard: shard, Call: &StartJob{ID: 1<<64 - 1, Spec: []byte(`{"to":67}`)}},
		{Shard: shard, Call: &SetJobState{ID: 68, State: api.JobStopped}},
		{Shard: shard, Call: &Pick{ID: 69, From: LaneSeq{0, 70}, Next: LaneSeq{1 << 41, 71}, Scanned: 72, Picked: []Picked{
			{LaneSeq: LaneSeq{0, 73}, N: 74}, {To: 1 << 56, LaneSeq: LaneSeq{1 << 41, 75}, N: 1 << 61},
		}}},
		{Shard: shard, Call: &Reclaim{Number: 76, State: api.JobFailed}},
		{Shard: shard, Call: &api.DeadLetterNow{Reason: "不能读", Handles: []api.Handle{77, 1 << 61}}},
		{Shard: shard, Call: &api.Transfer{Returned: 2, From: 78, Base: 79, Number: 80}},
		{Shard: shard, Call: &api.Publish{Publication: api.Publication{RoutingKey: "a"}, Attributes: []api.PackedAttributes{api.PackedFrom([]byte(`{"a":"b"}`))}, Bodies: [][]byte{[]byte("j")}}},
		{Shard: shard, Call: &CorrectUsage{Out: -81, First: 1 << 40}},
		{Shard: shard, Call: &api.Handover{Step: api.StepInherit, Epoch: 82, ChildRange: api.HashRange{Index: 1, Count: 2}, ParentRange: api.HashRange{Index: 3, Count: 4}, DedupState: []byte("k")}},
		{Shard: shard, Call: &FeedHeader{Epoch: 83, Copy: 89, Feed: api.Feed{Term: 84, Number: 85}, Number: 86, Time: 1 << 41, Ops: 87}},
		{Shard: shard, Call: &Stage{}},
		{Shard: shard, Call: &Install{Offset: 88, Last: true, Bytes: []byte("l")}},
		{Shard: shard, Call: &TakeOver{Sum: 1<<64 - 1}},
		{Shard: shard, Call: &api.MirrorControl{Step: api.MirrorRecordLag, SwitchID: 18, Topic: true, Home: 2, Downtime: time.Second, Position: api.ReplicationPosition{FailoverEpoch: 17, Number: 3, Messages: 4, Bytes: 5}, OldestMissing: 6, Offset: 7}},
		{Shard: shard, Call: &MirrorHeader{Purpose: PurposeReplicate, Position: api.ReplicationPosition{FailoverEpoch: 17, Number: 3}, Sum: 1<<64 - 1, Time: 5, Seed: 6, Number: 7, SenderClock: SenderClock{8, 9, 10, 4}, Ops: 2}},
		{Shard: shard, Call: &api.Discard{To: 90, Spans: []api.Span{{Seq: 91, N: 92}, {Lane: 1 << 41, Seq: 1 << 61, N: 1}}}},
	}
}

// joinedOps returns the joined kinds, whose numbers follow those of everyOp.
func joinedOps() []Op {
	return []Op{
		{Shard: 47, Call: &api.Send{Bodies: [][]byte{[]byte("one"), []byte("two")}, Joined: true}},
		{Shard: 47, Call: &api.Receive{Max: 43, Lock: 44 * time.Second, Joined: true}},
		{Shard: 47, Call: &api.Delete{Handles: []api.Handle{45, 46}, Joined: true}},
	}
}

// sqsOps returns the kinds of SQS and SNS, whose numbers follow those of joinedOps.
func sqsOps() []Op {
	receipts := []api.Receipt{{Lane: 1 << 41, Seq: 48, First: 1<<41 + 49, Count: 50}}
	return []Op{
		{Shard: 47, Call: &api.Send{Bodies: [][]byte{[]byte("three"), []byte("four")}, Delays: []time.Duration{-time.Millisecond, time.Second}}},
		{Shard: 47, Call: &api.Receive{Max: 10, Lock: time.Millisecond, NoLock: true, ReceiveOptions: api.AllReceiveOptions}},
		{Shard: 47, Call: &api.Delete{Handles: []api.Handle{51}, Receipts: receipts}},
		{Shard: 47, Call: &api.ChangeVisibility{Handles: []api.Handle{52}, Lock: time.Second, Receipts: receipts}},
		{Shard: 47, Call: &api.Publish{AllowUnmatched: true, AllowNoSubscription: true, DedupPerGroup: true}},
	}
}

func wallOffsetOp() Op { return Op{Call: &SetWallOffset{Offset: -4001}} }

func failedOps() []Op {
	return []Op{
		{Shard: 47, Call: &Fail{Handles: []api.Handle{62}, Number: 63, Reason: api.DiscardRejected, Cause: "why"}},
		{Shard: 47, Call: &api.ChangeFailed{Action: api.EvictFailed, Spans: []api.Span{{Lane: 64, Seq: 65, N: 66}}, From: api.ShardPosition{Lane: 67, Seq: 68}, Leave: 69}},
	}
}

func replayOps() []Op {
	page := &api.ReplayPage{Number: 72, From: 73, Next: 80, Reached: 75, Lost: true}
	page.Add(76, &api.Message{ID: 77, Body: []byte("b"), Enqueued: time.UnixMilli(78), Publication: &api.Publication{RoutingKey: "k"}})
	return []Op{{Shard: 47, Call: &api.Replay{Start: api.ReplayStart{From: 70, At: 71}, Cancel: true}}, {Shard: 47, Call: page}}
}

func changeMessageOp() Op {
	return Op{Shard: 47, Call: &api.ChangeMessage{At: api.ShardPosition{Lane: 59, Seq: 60}, Change: api.ChangeMove, Force: true, To: 61, Reason: "why"}}
}

func changeDelayOp() Op {
	return Op{Shard: 47, Call: &api.ChangeDelay{Cancel: true, Due: true, Delay: 56 * time.Second, Positions: []api.ShardPosition{{Lane: 57, Seq: 58}}}}
}

func discardsOp() Op {
	counts := api.RemovalCounts{api.DiscardExpired: 53, api.DiscardOwnerDeleted: 54}
	return Op{Shard: 47, Call: &SetDiscards{Counts: counts, RecentlyLost: 55, SinceLoss: 1 << 41}}
}

// The sizes of the properties in everyOp: flags, id and source for its Transfer; flags, two tags and the routing key for its
// Publish.
const (
	deadBytes        = 1 + 8 + 20
	publicationBytes = 1 + 1 + 2 + 7 + 4
)

func encode(ops []Op) []byte {
	b := NewBuilder()
	b.Reset(Header{Level: api.Level2, Proposer: 31, Number: 32})
	for _, op := range ops {
		b.Add(op)
	}
	return b.Finish(33)
}

func TestSubscriberRoundTripsItsOptionalFields(t *testing.T) {
	for _, s := range []*api.Subscriber{{Topic: 1, Headers: []string{"a=b", "c"}, Forward: true}, {Topic: 1, Headers: []string{"c"}}, {Topic: 1, Forward: true},
		{Topic: 1, Headers: []string{"c"}, Policy: api.FilterPolicy{Text: `{"a":[1]}`}}, {Topic: 1, Policy: api.FilterPolicy{OnBody: true}}, {Topic: 1, Inactive: true},
	} {
		data := codec.Append(nil, Subscriber, &s)
		r := codec.NewReader(data)
		if got := codec.Read(&r, Subscriber); !got.Equal(s) || r.End() != nil {
			t.Errorf("%+v, want %+v", got, s)
		}
	}
}

func TestBatchRoundTripsEveryOperation(t *testing.T) {
	ops := slices.Concat(everyOp(), joinedOps(), sqsOps(), []Op{wallOffsetOp(), discardsOp(), changeDelayOp(), changeMessageOp()}, failedOps(), replayOps())
	ops = append(ops, Op{Shard: 47, Call: &StageShared{}}, Op{Call: &ShareMessages{}})
	if len(ops) != len(kinds)-1 {
		t.Fatalf("%d operations for %d kinds", len(ops), len(kinds)-1)
	}
	b, err := Parse(encode(ops))
	if err != nil {
		t.Fatal(err)
	}
	if b.Header != (Header{api.Level2, 31, 32, 33}) || b.Count != len(ops) || b.Slots != 16 {
		t.Fatalf("%+v", b)
	}
	it, slot := b.Ops(), 0
	for i, want := range ops {
		var got Op
		if !it.Next(&got) {
			t.Fatalf("operation %d is missing", i)
		}
		want.N, want.First = len(api.BodiesIn(want.Call)), uint16(slot)
		slot += want.N
		switch c := want.Call.(type) { // the remaining fields are stored in the slots
		case *api.Send:
			c.Bodies = nil
		case *api.Prepare:
			c.Bodies = nil
		case *api.Publish:
			c.Bodies = nil
		case *api.Transfer:
			c.IDs, c.Sources, c.Bodies = nil, nil, nil
		case *api.Spread:
			c.IDs, c.Bodies = nil, nil
		case *api.ReplayPage:
			*c = api.ReplayPage{Number: c.Number, From: c.From, Next: c.Next, Reached: c.Reached, Lost: c.Lost, Positions: c.Positions}
		}
		if !reflect.DeepEqual(got, want) || got.Number() != byte(i+1) || got.Name() == "" {
			t.Errorf("%+v with %+v, want %+v", got, got.Call, want.Call)
		}
	}
	if it.Next(&Op{}) {
		t.Error("one operation too many")
	}
}

// TestCopiedMessagesKeepIDAndProperties checks that a message keeps its id and properties however often it is copied.
func TestCopiedMessagesKeepIDAndProperties(t *testing.T) {
	from, err := Parse(encode(everyOp()))
	if err != nil {
		t.Fatal(err)
	}
	var messages []Stored
	for slot := range uint16(from.Slots) {
		m, err := from.Message(slot)
		if err != nil {
			t.Fatal(err)
		}
		messages = append(messages, m.WithID(api.NewMsgID(7, 8, slot)).WithID(99))
	}
	stage := &Stage{Runs: []Staged{{LaneSeq{0, 1}, 2, 3}, {LaneSeq{1 << 41, 4}, uint16(from.Slots - 2), 1 << 41}}}
	b := NewBuilder()
	b.Reset(Header{Level: api.Level2})
	b.AddStored(Op{Shard: 5, Call: stage}, messages)
	to, err := Parse(b.Finish(6))
	if err != nil {
		t.Fatal(err)
	}
	if op, ops := (Op{}), to.Ops(); !ops.Next(&op) || !reflect.DeepEqual(op, Op{Shard: 5, Call: stage, N: from.Slots}) {
		t.Errorf("%+v", op)
	}
	for slot := range uint16(from.Slots) {
		old, _ := from.Message(slot)
		want, wantBody := DecodeProperties(old.Origin, old.Body)
		if want.ID == 0 {
			want.ID = api.NewMsgID(7, 8, slot)
		}
		copied, err := to.Message(slot)
		got, body := DecodeProperties(copied.Origin, copied.Body)
		if err != nil || !reflect.DeepEqual(got, want) || string(body) != string(wantBody) || to.OriginalID(slot) != want.ID {
			t.Errorf("slot %d: %+v %q, want %+v %q: %v", slot, got, body, want, wantBody, err)
		}
	}
}

func TestReadMessage(t *testing.T) {
	data := encode(everyOp())
	for slot, want := range []Stored{
		{0, 33, []byte("a")}, {0, 33, []byte{}}, {0, 33, []byte("ccc")}, {originHasProperties, 33, []byte("dd")}, {originHasProperties, 33, []byte("e")}, {0, 33, []byte("f")},
		{originHasProperties, 33, []byte("gg")}, {originHasProperties, 33, []byte{}}, {50, 33, []byte("h")}, {1 << 63, 33, []byte("ii")},
	} {
		got, err := ReadMessage(data, uint16(slot))
		_, body := DecodeProperties(got.Origin, got.Body)
		if err != nil || got.Origin != want.Origin || got.Time != want.Time || !bytes.Equal(body, want.Body) {
			t.Errorf("slot %d: %+v, %v", slot, got, err)
		}
	}
	if _, err := ReadMessage(data, 11); !errors.Is(err, ErrDamaged) {
		t.Error(err)
	}
}

// countingPayload counts the reads of a batch and the bytes read.
type countingPayload struct {
	*bytes.Reader
	reads, bytes int
}

func (c *countingPayload) ReadAt(p []byte, off int64) (int, error) {
	c.reads++
	c.bytes += len(p)
	return c.Reader.ReadAt(p, off)
}

func TestReadSlotReadsTheMessageOnly(t *testing.T) {
	big := bytes.Repeat([]byte("0123456789"), 1000)
	data := encode([]Op{{Call: &api.Send{Bodies: [][]byte{big, []byte("a"), {}, big[:500]}}}})
	for slot := range uint16(4) {
		p := &countingPayload{Reader: bytes.NewReader(data)}
		got, err := ReadSlot(p, slot)
		want, _ := ReadMessage(data, slot)
		if err != nil || !reflect.DeepEqual(got, want) || p.reads > 3 || p.bytes > headerSize+slotSize+len(want.Body) {
			t.Errorf("slot %d: %d bytes at %d, %v; %d reads, %d bytes", slot, len(got.Body), got.Time, err, p.reads, p.bytes)
		}
	}
	if _, err := ReadSlot(bytes.NewReader(data), 4); !errors.Is(err, ErrDamaged) {
		t.Error(err)
	}
	if _, err := ReadSlot(bytes.NewReader(data[:len(data)-1]), 1); !errors.Is(err, ErrDamaged) {
		t.Error("a truncated batch is accepted")
	}
	small := encode(everyOp())
	p := &countingPayload{Reader: bytes.NewReader(small)}
	if got, err := ReadSlot(p, 2); err != nil || string(got.Body) != "ccc" || p.reads != 1 {
		t.Errorf("small batch: %+v, %v, %d reads", got, err, p.reads)
	}
}

// TestReadSlotFindsEveryFlippedByte checks that ReadSlot detects damage in the bytes that it reads, and is unaffected by damage
// elsewhere.
func TestReadSlotFindsEveryFlippedByte(t *testing.T) {
	data := encode([]Op{{Call: &api.Send{Bodies: [][]byte{bytes.Repeat([]byte("x"), maxWholeRead), []byte("body")}}}})
	for at := range data {
		data[at] ^= 0x10
		got, err := ReadSlot(bytes.NewReader(data), 1)
		if err == nil && string(got.Body) != "body" {
			t.Fatalf("byte %d: %q", at, got.Body)
		}
		if at < headerSize-8 && err == nil || at >= len(data)-4 && err == nil {
			t.Fatalf("byte %d overlooked", at)
		}
		data[at] ^= 0x10
	}
}

func TestBodyBytes(t *testing.T) {
	b, err := Parse(encode(everyOp()))
	if err != nil {
		t.Fatal(err)
	}
	if got := [...]uint32{b.BodyBytes(0, 3), b.BodyBytes(2, 2), b.BodyBytes(4, 2), b.BodyBytes(4, 0), b.BodyBytes(6, 1)}; got != [...]uint32{4, 5 + deadBytes, 2 + deadBytes, 0, 2 + publicationBytes} {
		t.Error(got)
	}
}

func TestBuilderCounts(t *testing.T) {
	b := NewBuilder()
	for round := range 3 {
		b.Reset(Header{Level: api.FirstLevel, Proposer: 1, Number: 2})
		for i, op := range everyOp() {
			if b.Ops() != i {
				t.Fatal(b.Ops())
			}
			b.Add(op)
		}
		if size := b.Size(); b.Slots() != 11 || len(b.Finish(3)) != size {
			t.Fatalf("round %d: %d slots, size %d", round, b.Slots(), size)
		}
	}
	b.Reset(Header{Level: api.FirstLevel, Proposer: 1, Number: 2})
	if b.Slots() != 0 || b.Ops() != 0 || b.Size() != headerSize {
		t.Fatal("not empty after Reset")
	}
}

func TestBuilderRefusesMoreThanTheSlots(t *testing.T) {
	b := NewBuilder()
	b.Reset(Header{Level: api.FirstLevel, Proposer: 1, Number: 1})
	send := &api.Send{Bodies: make([][]byte, api.MaxSlots)}
	if !b.Fits(send) {
		t.Fatal("an empty batch takes MaxSlots bodies")
	}
	b.Add(Op{Call: send})
	send.Bodies = send.Bodies[:1]
	if b.Fits(send) {
		t.Fatal("one body too many")
	}
	if batch, err := Parse(b.Finish(1)); err != nil || batch.Slots != api.MaxSlots {
		t.Fatal(err)
	}
	defer func() {
		if recover() == nil {
			t.Fatal("Add did not refuse")
		}
	}()
	b.Add(Op{Call: send})
}

func TestNegativeDurationsBecomeZero(t *testing.T) {
	b, err := Parse(encode([]Op{{Call: &api.OpenShard{Attributes: api.ShardAttributes{Rewind: -time.Hour}}}}))
	if err != nil {
		t.Fatal(err)
	}
	var op Op
	if it := b.Ops(); !it.Next(&op) || op.Call.(*api.OpenShard).Attributes.Rewind != 0 {
		t.Fatalf("%+v", op)
	}
}

// TestEveryFlippedBitIsFound checks that Parse detects damage in the operations and the slot table, and ReadMessage in a body.
func TestEveryFlippedBitIsFound(t *testing.T) {
	data := encode(everyOp())
	bodies := 8 + 2 + 3 + 2*deadBytes + 2*publicationBytes + 15 // bytes at the end; 15 belong to the Publish with headers
	for at := range data {
		for bit := range 8 {
			data[at] ^= 1 << bit
			_, err := Parse(data)
			if at < len(data)-bodies && err == nil {
				t.Fatalf("Parse overlooks byte %d bit %d", at, bit)
			}
			if at >= len(data)-bodies && !anyDamaged(data) {
				t.Fatalf("ReadMessage overlooks byte %d bit %d", at, bit)
			}
			data[at] ^= 1 << bit
		}
	}
	for n := range data {
		if _, err := Parse(data[:n]); err == nil {
			t.Fatalf("Parse accepts the first %d bytes", n)
		}
	}
}

func anyDamaged(data []byte) bool {
	for slot := range uint16(11) {
		if _, err := ReadMessage(data, slot); errors.Is(err, ErrDamaged) {
			return true
		}
	}
	return false
}

func TestUnknownVersionAndKind(t *testing.T) {
	for _, unknown := range []api.SetLevel{0, api.NewestLevel + 1, 1<<16 - version - 1} {
		b := NewBuilder()
		b.Reset(Header{Level: unknown})
		if _, err := Parse(b.Finish(1)); !errors.Is(err, ErrVersion) {
			t.Errorf("level %d: %v", unknown, err)
		}
	}
	b := NewBuilder()
	b.Reset(Header{Level: api.FirstLevel, Proposer: 1, Number: 1})
	b.ops, b.count = append(b.ops, byte(len(kinds)), 0), 1
	if _, err := Parse(b.Finish(1)); !errors.Is(err, ErrVersion) {
		t.Error(err)
	}
}

// FuzzParse parses arbitrary bytes, once unchanged and once with corrected checksums.
func FuzzParse(f *testing.F) {
	f.Add(encode(everyOp()), uint16(3))
	f.Add(encode(nil), uint16(0))
	f.Add([]byte("cmqb"), uint16(1))
	f.Fuzz(func(t *testing.T, data []byte, slot uint16) {
		for range 2 {
			if b, err := Parse(data); err == nil {
				it, n := b.Ops(), 0
				for op := (Op{}); it.Next(&op); n++ {
				}
				if n != b.Count {
					t.Fatalf("%d operations of %d", n, b.Count)
				}
			}
			m, err := ReadMessage(data, slot)
			if err == nil && len(m.Body) > len(data) {
				t.Fatal("body longer than the batch")
			}
			if s, other := ReadSlot(bytes.NewReader(data), slot); (other == nil) != (err == nil) || !bytes.Equal(s.Body, m.Body) {
				t.Fatalf("ReadMessage: %v; ReadSlot: %v", err, other)
			}
			data = fixChecksums(data)
		}
	})
}

// fixChecksums corrects the checksums of a batch, so that the parser also reaches the bytes that they cover.
func fixChecksums(data []byte) []byte {
	if len(data) < headerSize {
		return data
	}
	data = bytes.Clone(data)
	copy(data, magic)
	b := Builder{bodies: make([]pendingMessage, int(data[6]))}
	b.header = Header{Level: api.FirstLevel, Proposer: 1, Number: 2, Time: 3}
	b.count = int(data[32])
	table := len(b.bodies) * slotSize
	size := min(int(data[36])|int(data[37])<<8, len(data)-headerSize)
	if headerSize+size+table > len(data) {
		return data
	}
	b.ops, b.bytes = data[headerSize:headerSize+size], len(data)-headerSize-size-table
	b.writeHeader(data[:headerSize], codec.Checksum(data[headerSize:headerSize+size+table]))
	return data
}

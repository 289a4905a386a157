package broker

import (
	"bytes"
	"flag"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
	_ "github.com/opencmq/cmq/test/support/ballast"
	"github.com/opencmq/cmq/test/support/property"
	"github.com/opencmq/cmq/test/support/tier"
)

// checkHistories checks a property with count random histories. The small size has fewer and shorter ones.
func checkHistories(t *testing.T, count int, check func(*rapid.T)) {
	t.Helper()
	for name, value := range map[string]int{"rapid.checks": tier.Size(15, count), "rapid.steps": tier.Size(15, 30)} {
		if err := flag.Set(name, fmt.Sprint(value)); err != nil {
			t.Fatal(err)
		}
	}
	property.Check(t, check)
}

// TestHistoriesAgreeWithModel applies random histories to the reference model and to two replicas, and compares every result. One
// replica is repeatedly restored from snapshots.
func TestHistoriesAgreeWithModel(t *testing.T) {
	for _, kind := range []struct {
		name       string
		attributes []*rapid.Generator[api.ShardAttributes]
	}{
		{"plain", list(attributes(none))},
		{"rewind", list(attributes(rewind))},
		{"dead by receives", list(attributes(receives))},
		{"dead by age", list(attributes(age), attributes(older))},
		{"dead of either", list(attributes(either), attributes(either, rewind))},
		{"transactions", list(attributes(transactions))},
		{"sessions", list(attributes(none))},
		{"topics", list(attributes(none), attributes(receives))},
		{"dead by age with rewind", list(attributes(age, rewind))},
		{"changing", list(attributes(none), attributes(rewind), attributes(receives), attributes(age, rewind), attributes(older, rewind), attributes(either), attributes(transactions, rewind))},
	} {
		t.Run(kind.name, func(t *testing.T) {
			checkHistories(t, 250, func(t *rapid.T) { newHistory(t, rapid.OneOf(kind.attributes...)).play() })
		})
	}
}

func list[T any](v ...T) []T { return v }

func none(*api.ShardAttributes)     {}
func rewind(a *api.ShardAttributes) { a.Rewind = time.Minute }
func transactions(a *api.ShardAttributes) {
	a.Transaction = api.TransactionPolicy{On: true, FirstQueryInterval: 3 * time.Second, MaxQueryCount: 2}
}
func receives(a *api.ShardAttributes) {
	a.DeadLetter = api.DeadLetterPolicy{Queue: 8, Policy: api.PolicyReceives, MaxReceiveCount: 2}
}

func age(a *api.ShardAttributes) {
	a.DeadLetter = api.DeadLetterPolicy{Queue: 8, Policy: api.PolicyAge, MaxTimeToLive: time.Minute}
}

func either(a *api.ShardAttributes) {
	a.DeadLetter = api.DeadLetterPolicy{Queue: 8, Policy: api.PolicyEither, MaxReceiveCount: 2, MaxTimeToLive: time.Minute}
}

func older(a *api.ShardAttributes) {
	age(a)
	a.DeadLetter.MaxTimeToLive = time.Hour
}

func attributes(change ...func(*api.ShardAttributes)) *rapid.Generator[api.ShardAttributes] {
	return rapid.Custom(func(t *rapid.T) api.ShardAttributes {
		a := api.ShardAttributes{
			MaxMsgHeapNum:     rapid.SampledFrom([]int64{0, 6, 1000}).Draw(t, "heap"),
			VisibilityTimeout: rapid.SampledFrom([]time.Duration{time.Second, 5 * time.Second}).Draw(t, "lock"),
			MaxInFlight:       rapid.SampledFrom([]int{1, 3, 1000}).Draw(t, "cap"),
		}
		for _, f := range change {
			f(&a)
		}
		return a
	})
}

// history is one random history.
type history struct {
	*rapid.T
	attributes *rapid.Generator[api.ShardAttributes]
	m          *model
	a, b       *Broker
	out, outB  Output
	builder    *command.Builder
	now        int64
	handles    []api.Handle // all that were ever returned
	deliveries []Delivery   // all that were ever returned
	prepared   []api.MsgID  // all that were ever prepared
	epochs     []uint64     // all session epochs so far
	lanes      []int64      // all that were ever sent to
	version    uint64

	writer   *SnapshotWriter // the running snapshot of b
	snapshot []byte          // the bytes that writer must produce
}

func newHistory(t *rapid.T, a *rapid.Generator[api.ShardAttributes]) *history {
	return &history{
		T: t, attributes: a, m: newModel(), builder: command.NewBuilder(), now: 1_000_000,
		a: New(3), b: New(3), lanes: []int64{0},
	}
}

var shardIDs = []api.ShardID{
	api.QueueID(1).Shard(0), api.QueueID(1).Shard(1), api.QueueID(2).Shard(0),
	api.SubscriptionID(3).Shard(), api.SubscriptionID(4).Shard(), api.SubscriptionID(5).Shard(),
}

// topicID has two subscriptions by tags, of which the second forwards, and otherTopic has one by keys.
const (
	topicID    = api.TopicID(6)
	otherTopic = api.TopicID(7)
)

// subscriber draws the subscriber for an OpenShard or SetShard: nil for a queue's shard, and occasionally for any shard.
func (h *history) subscriber(id api.ShardID) *api.Subscriber {
	if id.Queue() < 3 || rapid.IntRange(0, 9).Draw(h.T, "no subscriber") == 9 {
		return nil
	}
	s := &api.Subscriber{Topic: topicID.Shard(), Filter: api.FilterTags, Forward: id == shardIDs[4]}
	s.Tags = rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c"}), 0, 2).Draw(h.T, "tags")
	s.Headers = rapid.SampledFrom([][]string{nil, nil, {"k=1"}, {"k=1", "k=2"}}).Draw(h.T, "header filter")
	s.Policy = rapid.SampledFrom([]api.FilterPolicy{{}, {}, {}, {}, attributePolicy, bodyPolicy}).Draw(h.T, "policy")
	s.Inactive = rapid.IntRange(0, 9).Draw(h.T, "inactive") == 9
	if id == shardIDs[5] {
		s.Topic, s.Filter = otherTopic.Shard(), api.FilterKeys
		s.Keys = rapid.SliceOfN(rapid.SampledFrom([]string{"#", "a.#", "*.b", "c"}), 0, 2).Draw(h.T, "keys")
	}
	return s
}

func (h *history) play() {
	var first []command.Op
	for i, id := range shardIDs {
		if i == 2 {
			continue // opened later, or never
		}
		h.version++
		first = append(first, command.Op{Shard: id, Call: &api.OpenShard{Version: h.version, Attributes: h.attributes.Draw(h.T, "attributes"), Subscriber: h.subscriber(id)}})
	}
	if rapid.Bool().Draw(h.T, "new cluster") {
		first = append(first, command.Op{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	}
	h.step(first)
	for range rapid.IntRange(10, 60).Draw(h.T, "steps") {
		if h.below("work", 8) == 0 {
			h.work()
		}
		ops := make([]command.Op, rapid.IntRange(1, 4).Draw(h.T, "ops"))
		for i := range ops {
			ops[i] = h.op()
		}
		h.step(ops)
		h.compare()
		h.continueSnapshot()
		if rapid.IntRange(0, 7).Draw(h.T, "restore") == 0 {
			h.restore()
		}
	}
}

// op draws one operation.
func (h *history) op() command.Op {
	op := command.Op{Shard: rapid.SampledFrom([]api.ShardID{
		shardIDs[0], shardIDs[0], shardIDs[0], shardIDs[0], shardIDs[1], shardIDs[2], shardIDs[3], shardIDs[3], shardIDs[4], shardIDs[5],
	}).Draw(h.T, "shard")}
	draw := rapid.SampledFrom([]func(*command.Op) api.Call{
		h.send, h.send, h.send, h.receive, h.receive, h.receive, h.receive, h.delete, h.delete, h.delete, h.release, h.rewind, h.clear, h.expire, h.expire,
		h.open, h.set, h.drop, h.transfer, h.transfer, h.forget, h.change, h.giveUp, h.prepare, h.prepare, h.decide, h.ask, h.openSession,
		h.publish, h.publish, h.publish, h.move, h.move, h.spread, h.spread, h.raise, h.setClock, h.weigh, h.fold, h.fold,
		h.startJob, h.steerJob, h.pick, h.pick, h.pick, h.takeBack, h.fail, h.fail, h.fail, h.changeFailed, h.changeFailed,
		h.sendWithDelays, h.receiveWithOptions, h.receiveWithOptions, h.deleteByReceipt, h.deleteByReceipt, h.changeByReceipt,
	}).Draw(h.T, "kind")
	op.Call = draw(&op)
	return op
}

func (h *history) number(name string) uint64 { return rapid.Uint64Range(0, 25).Draw(h.T, name) }

func (h *history) period(name string, ms ...time.Duration) time.Duration {
	return rapid.SampledFrom(ms).Draw(h.T, name) * time.Millisecond
}

func (h *history) bodies(minCount, maxCount int) [][]byte {
	return bodies(rapid.IntRange(minCount, maxCount).Draw(h.T, "n"))
}

func (h *history) send(*command.Op) api.Call {
	return &api.Send{Bodies: h.bodies(0, 4), Session: h.session(), Delay: h.period("delay", 0, 0, -5, 1, 2000, 3000, 61_000, 3_700_000), Joined: h.joined()}
}

func (h *history) receive(*command.Op) api.Call {
	return &api.Receive{Max: rapid.IntRange(0, 6).Draw(h.T, "max"), Lock: h.period("lock", 0, 0, 1, 700, 9000), Joined: h.joined()}
}

func (h *history) joined() bool { return h.below("joined", 3) == 0 }

func (h *history) delete(*command.Op) api.Call {
	return &api.Delete{Handles: h.someHandles(), Joined: h.joined()}
}
func (h *history) release(*command.Op) api.Call { return &api.Release{Handles: h.someHandles()} }

func (h *history) change(*command.Op) api.Call {
	return &api.ChangeVisibility{
		Handles: h.someHandles(), Lock: h.period("relock", 0, 1, 900, 5000, 70_000), DeadLetter: h.below("dead letter", 6) == 0,
		UnlessPinned: h.below("renewal", 2) == 1, Failure: [6]string{5: "no customer"}[h.below("failure", 6)],
		Uncounted: h.below("uncounted", 3) == 2,
	}
}

func (h *history) giveUp(*command.Op) api.Call {
	return &api.DeadLetterNow{Handles: h.someHandles(), Reason: rapid.SampledFrom([]string{"", "exit status 1"}).Draw(h.T, "why")}
}

func (h *history) openSession(*command.Op) api.Call {
	return &api.OpenSession{ID: rapid.Uint64Range(1, 3).Draw(h.T, "session")}
}

func (h *history) prepare(*command.Op) api.Call {
	return &api.Prepare{Bodies: h.bodies(0, 4), Interval: h.period("interval", 0, 0, 1, 5000), Origin: api.Origin{Node: 4, Conn: h.number("conn")}}
}

func (h *history) decide(*command.Op) api.Call {
	c := &api.Decide{Remember: rapid.Bool().Draw(h.T, "remember")}
	for _, id := range h.someIDs() {
		c.Decisions = append(c.Decisions, api.Decision{ID: id, Commit: rapid.Bool().Draw(h.T, "commit")})
	}
	return c
}

func (h *history) ask(*command.Op) api.Call { return &command.RecordQueries{IDs: h.someIDs()} }

func (h *history) rewind(*command.Op) api.Call {
	c := new(command.Rewind)
	for range rapid.IntRange(0, 2).Draw(h.T, "lanes") {
		c.To = append(c.To, command.LaneSeq{Lane: h.lane(), Seq: h.number("to")})
	}
	return c
}

func (h *history) expire(*command.Op) api.Call {
	c := new(command.Expire)
	for range rapid.IntRange(0, 2).Draw(h.T, "marks") {
		c.Watermarks = append(c.Watermarks, command.LaneWatermarks{Lane: h.lane(), Low: h.number("low") / 2, Floor: h.number("floor"), Age: h.number("age")})
	}
	return c
}

func (h *history) open(op *command.Op) api.Call {
	h.version++
	return &api.OpenShard{
		Version:    h.version - rapid.SampledFrom([]uint64{0, 0, 0, 1}).Draw(h.T, "stale"),
		Attributes: h.attributes.Draw(h.T, "attributes"), Subscriber: h.subscriber(op.Shard),
	}
}

func (h *history) set(op *command.Op) api.Call { return (*api.SetShard)(h.open(op).(*api.OpenShard)) }

// drop and clear are rare, or they would keep the shards from reaching interesting states.
func (h *history) drop(op *command.Op) api.Call { return h.seldom(op, &api.DropShard{}) }
func (h *history) clear(op *command.Op) api.Call {
	return h.seldom(op, &api.Clear{KeepLeaving: h.below("keep", 2) == 0})
}

func (h *history) seldom(op *command.Op, call api.Call) api.Call {
	if rapid.IntRange(0, 3).Draw(h.T, "really") > 0 {
		return h.expire(op)
	}
	return call
}

func (h *history) publish(op *command.Op) api.Call {
	op.Shard = rapid.SampledFrom([]api.TopicID{topicID, topicID, otherTopic, 8}).Draw(h.T, "topic").Shard()
	c := &api.Publish{Bodies: h.bodies(0, 3), Publication: api.Publication{
		Tags:       rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "d"}), 0, 2).Draw(h.T, "message tags"),
		RoutingKey: rapid.SampledFrom([]string{"", "a", "a.b", ".b", "c", "d"}).Draw(h.T, "routing key"),
	}}
	for i := range c.Bodies {
		c.Bodies[i] = []byte(rapid.SampledFrom([]string{matchingBody, `{"b":2}`, "no JSON"}).Draw(h.T, "body"))
	}
	c.AllowUnmatched = rapid.IntRange(0, 2).Draw(h.T, "allow unmatched") == 2
	c.AllowNoSubscription = c.AllowUnmatched && rapid.Bool().Draw(h.T, "allow no subscription")
	if rapid.Bool().Draw(h.T, "headed") {
		for range c.Bodies {
			c.Attributes = append(c.Attributes, api.PackedFrom([]byte(rapid.SampledFrom([]string{`{"k":"1"}`, `{"k":"2"}`, `{"k":"3"}`, ""}).Draw(h.T, "headers"))))
		}
	}
	return c
}

func (h *history) transfer(*command.Op) api.Call {
	c := &api.Transfer{
		Returned: max(0, rapid.IntRange(-3, 3).Draw(h.T, "returned")), From: rapid.SampledFrom([]api.ShardID{50, 40}).Draw(h.T, "from"),
		Number: h.number("number") / 3, Base: h.number("base") / 6, Bodies: h.bodies(0, 3),
	}
	c.IDs = make([]api.MsgID, len(c.Bodies))
	return c
}

func (h *history) spread(op *command.Op) api.Call {
	op.Shard = 0
	c := &api.Spread{Bodies: h.bodies(1, 4), Delay: h.period("delay", 0, 0, 0, 2000)}
	c.IDs = make([]api.MsgID, len(c.Bodies))
	if h.a.Level() >= featureSubstitutions && rapid.Bool().Draw(h.T, "substitutions") {
		own := api.PackedAttributes{}.WithSubstitutions(0, []api.Substitution{{Queue: shardIDs[0].Queue(), Text: "a"}, {Queue: shardIDs[1].Queue(), Text: "b"}})
		c.Attributes = slices.Repeat([]api.PackedAttributes{own}, len(c.Bodies))
	}
	for range rapid.IntRange(0, 4).Draw(h.T, "shares") {
		c.Shares = append(c.Shares, h.share(len(c.Bodies)))
	}
	return c
}

func (h *history) move(*command.Op) api.Call {
	c := &api.Move{From: rapid.SampledFrom([]api.ShardID{shardIDs[4], shardIDs[4], shardIDs[4], shardIDs[3], 99}).Draw(h.T, "from")}
	c.Number, _ = h.a.TransferHead(c.From, 1)
	c.Number += rapid.SampledFrom([]uint64{0, 0, 0, 1, 1<<64 - 1}).Draw(h.T, "off")
	for i := range rapid.Uint64Range(0, 4).Draw(h.T, "n") {
		c.IDs, c.Sizes = append(c.IDs, api.NewMsgID(3, 1+h.number("index"), uint16(i))), append(c.Sizes, uint32(h.number("size")))
	}
	return c
}

func (h *history) forget(*command.Op) api.Call { return &api.Forget{Number: h.number("number")} }

func (h *history) raise(op *command.Op) api.Call {
	op.Shard = 0
	return &api.RaiseLevel{Level: api.SetLevel(rapid.IntRange(0, int(api.NewestLevel)).Draw(h.T, "level"))}
}

func (h *history) setClock(op *command.Op) api.Call {
	op.Shard = 0
	ahead := rapid.SampledFrom([]int64{0, 5000, -4_000_000, 1 << 40}).Draw(h.T, "ahead")
	if rapid.Bool().Draw(h.T, "wall offset") {
		return &command.SetWallOffset{Offset: ahead}
	}
	return &command.SetClock{Ahead: ahead}
}

func (h *history) weigh(*command.Op) api.Call {
	bytes := rapid.Int64Range(-200, 200)
	return &command.CorrectUsage{Out: bytes.Draw(h.T, "out"), First: bytes.Draw(h.T, "first")}
}

// share draws a share of n messages, usually with the transfer number that the shard expects.
func (h *history) share(n int) api.Share {
	s := api.Share{
		Shard: rapid.SampledFrom(append([]api.ShardID{99}, shardIDs...)).Draw(h.T, "of"),
		From:  rapid.SampledFrom([]api.ShardID{50, 40}).Draw(h.T, "from"),
		Base:  rapid.Uint64Range(0, 4).Draw(h.T, "base"),
	}
	if to := h.m.shards[s.Shard]; to != nil {
		s.Number = to.arrived[s.From] + rapid.SampledFrom([]uint64{0, 0, 0, 1, 1<<64 - 1}).Draw(h.T, "off")
	}
	for range rapid.IntRange(0, 4).Draw(h.T, "places") {
		s.Indexes = append(s.Indexes, uint16(rapid.IntRange(0, n-1).Draw(h.T, "place")))
	}
	return s
}

func (h *history) lane() int64 {
	if rapid.Bool().Draw(h.T, "main") {
		return 0
	}
	return rapid.SampledFrom(h.lanes).Draw(h.T, "lane")
}

func (h *history) someHandles() []api.Handle {
	list := []api.Handle{0, 1 << 63, api.NewHandle(1, 1)}
	list = append(list, h.handles...)
	if len(h.handles) > 3 { // mostly recent ones
		list = append(list, h.handles[len(h.handles)-3:]...)
		list = append(list, h.handles[len(h.handles)-3:]...)
	}
	return rapid.SliceOfN(rapid.SampledFrom(list), 0, 4).Draw(h.T, "handles")
}

// session draws a producer session for half of the sends.
func (h *history) session() (s api.Session) {
	if len(h.epochs) == 0 || rapid.Bool().Draw(h.T, "alone") {
		return s
	}
	numbers := rapid.SampledFrom([]uint64{0, 1, 1, 2, 2, 3, 4, 5, 1023, 1024, 1025, 1026, 3000, 1<<64 - 1})
	return api.Session{
		ID: rapid.Uint64Range(1, 3).Draw(h.T, "session"), Epoch: rapid.SampledFrom(h.epochs).Draw(h.T, "epoch"),
		Number: numbers.Draw(h.T, "number"), Acked: rapid.SampledFrom([]uint64{0, 0, 1, 2, 4, 1025}).Draw(h.T, "acked"),
	}
}

func (h *history) someIDs() []api.MsgID {
	list := append([]api.MsgID{0, 1 << 63}, h.prepared...)
	list = append(list, h.prepared[max(0, len(h.prepared)-4):]...) // mostly recent ones
	return rapid.SliceOfN(rapid.SampledFrom(list), 0, 4).Draw(h.T, "ids")
}

// step applies one batch to the model and both replicas, and compares the results.
func (h *history) step(ops []command.Op) {
	h.now += rapid.SampledFrom([]int64{0, 0, 1, 100, 999, 1000, 1001, 5000, -400, 60_000, 4_000_000, tombstonePeriod}).Draw(h.T, "later")
	h.builder.Reset(command.Header{Level: h.a.Level(), Proposer: 1, Number: h.a.Index() + 1})
	var want []Result
	var placed []Placed
	before, traced := h.m.conditions(), h.a.Level() >= featureTracing
	h.m.begin(h.a.Index()+1, h.now)
	for _, op := range ops {
		first := h.builder.Add(op)
		r, p := h.m.apply(h.now, op, first)
		h.m.meter(op.Call, &r, p)
		want, placed = append(want, r), append(placed, p...)
	}
	data := h.builder.Finish(h.now)
	h.applyTo(h.a, data, &h.out)
	h.applyTo(h.b, data, &h.outB)
	for i := range want {
		want[i].Estimate = h.out.Results[i].Estimate // the model's messages have no length
		want[i].Restored = h.out.Results[i].Restored
	}
	for i := range placed {
		placed[i].Now = h.m.time
	}
	h.same("results (-model +broker)", want, h.out.Results)
	h.same("placed (-model +broker)", placed, h.out.Placed)
	h.same("results (-replica +other)", h.out.Results, h.outB.Results)
	h.same("placed (-replica +other)", h.out.Placed, h.outB.Placed)
	h.same("events (-replica +other)", h.out.Events(), h.outB.Events())
	for id, s := range h.m.shards {
		if got := h.a.Filtered(id); got != s.filtered {
			h.Fatalf("shard %d has filtered out %d messages, and in the model %d", id, got, s.filtered)
		}
	}
	if traced {
		h.compareRemovals(before)
		h.compareEvents(before)
	}
	for i, r := range h.out.Results {
		switch ops[i].Call.(type) {
		case *api.OpenSession:
			if r.Err == nil {
				h.epochs = append(h.epochs, r.Number)
			}
		case *api.Prepare:
			for i := range r.N {
				h.prepared = append(h.prepared, api.NewMsgID(3, h.a.Index(), r.FirstSlot+uint16(i)))
			}
		}
		for _, d := range r.Deliveries {
			h.handles, h.deliveries = append(h.handles, d.Handle), append(h.deliveries, d)
		}
	}
	for _, p := range h.out.Placed {
		h.lanes = append(h.lanes, p.Lane)
	}
}

// same compares two lists, treating nil and empty as equal, and prints the difference.
func (h *history) same(what string, want, got any) {
	if !reflect.DeepEqual(want, got) && fmt.Sprint(want) != fmt.Sprint(got) {
		h.Fatalf("%s:\n%s", what, cmp.Diff(want, got, cmpopts.EquateEmpty(), cmp.AllowUnexported(Placed{})))
	}
}

func (h *history) applyTo(b *Broker, data []byte, out *Output) {
	batch, err := command.Parse(data)
	if err != nil {
		h.Fatal(err)
	}
	if err := b.Apply(b.Index()+1, batch, out); err != nil {
		h.Fatal(err)
	}
}

// compare runs every query on the model and the broker, for the current or a later time.
func (h *history) compare() {
	if h.a.Digest() != h.b.Digest() {
		h.Fatal("digests of the replicas differ")
	}
	if h.a.Sum() != h.b.Sum() {
		h.Fatal("sums of the replicas differ")
	}
	h.compareMeters()
	asked := []*Broker{h.a, h.b}[rapid.IntRange(0, 1).Draw(h.T, "asked")]
	now := h.m.time + rapid.SampledFrom([]int64{0, 0, 500, 1000, 10_000, 100_000}).Draw(h.T, "ahead")
	for _, id := range shardIDs {
		s := h.m.shards[id]
		if s == nil != !asked.Has(id) {
			h.Fatalf("shard %d: there in one, not in the other", id)
		}
		if s == nil {
			continue
		}
		st, _ := asked.Status(id, now)
		want := s.status(now)
		if counts(st) != want {
			h.Fatalf("counters %v, model %v", counts(st), want)
		}
		if got := asked.Ready(id, now); got != want[0] {
			h.Fatalf("ready %d, model %d", got, want[0])
		}
		if got := asked.NextWake(id, now); got != s.wake(now) {
			h.Fatalf("wake %d, model %d", got, s.wake(now))
		}
		if got := asked.Dying(id, now); got != s.dying(now) {
			h.Fatalf("dying %v", got)
		}
		h.compareDead(asked, id, s)
		h.compareJob(asked, id, s)
		h.compareLanes(asked, id, s)
		h.compareLive(asked, id, s)
		h.compareHeld(asked, id, s)
		h.comparePrepared(asked, id, s, now)
		h.comparePeek(asked, id, s, now)
		if got := asked.Subscriber(id); !cmp.Equal(got, s.sub, cmpopts.EquateEmpty()) {
			h.Fatalf("subscriber %+v, model %+v", got, s.sub)
		}
	}
	held := 0
	for _, s := range h.m.shards {
		held += len(s.prepared)
	}
	if asked.PreparedCount() != int64(held) {
		h.Fatalf("%d prepared in all, model %d", asked.PreparedCount(), held)
	}
}

// compareLive checks that the live positions are exactly those at which the model has a message, and that the needed positions begin
// with the first of them.
func (h *history) compareLive(asked *Broker, id api.ShardID, s *modelShard) {
	type span struct {
		lane   int64
		lo, hi uint64
	}
	var want, got []span
	s.each(func(m *message) {
		if n := len(want) - 1; n >= 0 && want[n].lane == m.lane && want[n].hi == m.seq {
			want[n].hi++
		} else {
			want = append(want, span{m.lane, m.seq, m.seq + 1})
		}
	})
	first := map[int64]uint64{}
	asked.shards[id].Live(func(lane int64, lo, hi uint64) bool {
		got = append(got, span{lane, lo, hi})
		if _, ok := first[lane]; !ok {
			first[lane] = lo
		}
		return true
	})
	h.same("live (-model +broker)", want, got)
	for _, p := range want {
		at := []command.LaneSeq{{Lane: p.lane, Seq: p.lo - 1}, {Lane: p.lane, Seq: p.lo}, {Lane: p.lane, Seq: p.hi - 1}, {Lane: p.lane, Seq: p.hi}}
		if stored := asked.Stores(id, at); !slices.Equal(stored, []bool{false, true, true, false}) {
			h.Fatalf("%v is live, but Stores gives %v for the positions at its edges", p, stored)
		}
	}
	asked.shards[id].Needed(func(lane int64, from uint64) bool {
		if lo, ok := first[lane]; ok && lo < from {
			h.Fatalf("needed from %d, but %d of lane %d is live", from, lo, lane)
		}
		delete(first, lane)
		return true
	})
	if len(first) > 0 {
		h.Fatalf("lanes with live messages are not needed: %v", first)
	}
}

func (h *history) comparePrepared(asked *Broker, id api.ShardID, s *modelShard, now int64) {
	var after api.MsgID
	if n := len(s.prepared); n > 0 {
		after = s.prepared[rapid.IntRange(0, n-1).Draw(h.T, "after")].id - api.MsgID(rapid.IntRange(0, 1).Draw(h.T, "from it"))
	}
	limit, only := rapid.IntRange(1, 5).Draw(h.T, "listed"), rapid.Bool().Draw(h.T, "only undecided")
	h.same("list (-model +broker)", s.list(now, after, only, limit), asked.ListPrepared(id, now, after, only, limit))
	all, undecided := asked.Prepared(id, now)
	if all != int64(len(s.prepared)) || undecided != s.undecided(now) {
		h.Fatalf("%d prepared, %d undecided, model %d, %d", all, undecided, len(s.prepared), s.undecided(now))
	}
	var due []api.MsgID
	asked.DueQueries(id, now, func(id api.MsgID, _ api.Origin) bool {
		due = append(due, id)
		return true
	})
	h.same("due for a query (-model +broker)", s.due(now), due)
	if at, want := asked.NextQuery(id), s.nextQuery(); at != want {
		h.Fatalf("next query at %d, model %d", at, want)
	}
	if at, want := asked.NextUndecided(id, now), s.nextUndecided(now); at != want {
		h.Fatalf("next end of waiting at %d, model %d", at, want)
	}
	var held, want []api.MsgID
	asked.shards[id].EachPrepared(func(h PreparedMessage) bool {
		held = append(held, h.ID, api.MsgID(h.Bytes))
		return true
	})
	for _, m := range s.prepared {
		want = append(want, m.id, api.MsgID(m.bytes))
	}
	h.same("held (-model +broker)", want, held)
}

// comparePeek pages through the messages in a random state from a random position, a few runs at a time.
func (h *history) comparePeek(asked *Broker, id api.ShardID, s *modelShard, now int64) {
	state := rapid.SampledFrom([]api.State{api.StateReady, api.StateLocked, api.StateDelayed, api.StateDead, api.StateDeleted, api.StatePrepared, api.StateFailed, api.StateAll}).Draw(h.T, "state")
	back := rapid.Bool().Draw(h.T, "back")
	want := s.look(now, state, back)
	var from *command.LaneSeq
	if n := len(want); n > 0 && rapid.Bool().Draw(h.T, "not from the beginning") {
		want = want[rapid.IntRange(0, n-1).Draw(h.T, "looked at"):]
		from = &want[0].LaneSeq
	}
	maxCount := rapid.IntRange(1, 5).Draw(h.T, "runs")
	var got []ViewRun
	for steps, next := 0, from; steps == 0 || next != nil; steps++ {
		if steps > 1000 {
			h.Fatalf("looking at %s messages does not end", state)
		}
		var runs []ViewRun
		view := asked.View(id, now, state, next, back)
		if !back && steps%2 == maxCount%2 {
			view = asked.ShortView(id, now, state, next, 1+steps%3)
		}
		runs, next = view.Messages(maxCount)
		if len(runs) > maxCount {
			h.Fatalf("%d runs instead of %d", len(runs), maxCount)
		}
		for _, r := range runs {
			for i := range r.N {
				one := r
				one.N = 1
				if back {
					one.Seq += r.N - 1 - i
				} else {
					one.Seq += i
				}
				got = append(got, one)
			}
		}
	}
	h.same(fmt.Sprintf("%s messages looked at (-model +broker)", state), want, got)
}

func (h *history) compareHeld(asked *Broker, id api.ShardID, s *modelShard) {
	held := map[api.Handle]bool{}
	s.each(func(m *message) { held[m.handle] = held[m.handle] || m.state == locked })
	for _, handle := range h.handles {
		if got := asked.Holds(id, handle); got != held[handle] {
			h.Fatalf("handle %d held: %v", handle, got)
		}
	}
}

// continueSnapshot occasionally begins a snapshot, and advances it between batches.
func (h *history) continueSnapshot() {
	if h.writer == nil {
		if rapid.IntRange(0, 3).Draw(h.T, "writer") > 0 {
			return
		}
		h.writer, h.snapshot = h.b.BeginSnapshot(), h.b.Encode()
		h.writer.maxInlineWeight = rapid.SampledFrom([]int{-1, 3, maxInlineWeight}).Draw(h.T, "heavy")
	}
	if h.writer.Step(rapid.SampledFrom([]int{0, 0, 1, 1 << 20}).Draw(h.T, "limit")) {
		h.compareSnapshot()
		h.writer = nil
	}
}

func (h *history) compareSnapshot() {
	parts := h.writer.Parts()
	if !bytes.Equal(bytes.Join(parts, nil), h.snapshot) {
		h.Fatal("the writer is not the snapshot of the moment it was begun")
	}
	want, err := Decode(3, h.snapshot)
	if err != nil {
		h.Fatal(err)
	}
	var last api.ShardID
	n := 0
	err = WalkSnapshot(3, parts, func(id api.ShardID, s *queue.Shard) error {
		if id <= last || !bytes.Equal(s.AppendSnapshot(nil), want.shards[id].AppendSnapshot(nil)) {
			return fmt.Errorf("shard %d", id)
		}
		last = id
		n++
		return nil
	})
	if err != nil || n != len(want.shards) {
		h.Fatalf("walked over %d shards of %d: %v", n, len(want.shards), err)
	}
}

func (h *history) compareDead(asked *Broker, id api.ShardID, s *modelShard) {
	limit := rapid.IntRange(1, 5).Draw(h.T, "limit")
	number, at := asked.TransferHead(id, limit)
	wantNumber, first, want := s.transferHead(limit)
	to, moved := asked.TransferTarget(id)
	h.same("dead (-model +broker)", want, at)
	if number != wantNumber || moved != (first.to != 0) || moved && to != first.to || !moved && to != s.a.DeadLetter.Queue {
		h.Fatalf("dead from %d, for queue %d, model %d, %d", number, to, wantNumber, first.to)
	}
	listed := false
	asked.WithTransfers(func(with api.ShardID) bool {
		listed = listed || with == id
		return true
	})
	if listed != (len(at) > 0) {
		h.Fatalf("shard %d among those with dead messages: %v", id, listed)
	}
}

func (h *history) compareLanes(asked *Broker, id api.ShardID, s *modelShard) {
	seen := map[int64]bool{}
	last := int64(-1)
	asked.Lanes(id, func(l LaneInfo) bool {
		seen[l.Lane] = true
		if l.Lane <= last || !s.inUse(l.Lane) {
			h.Fatalf("lane %d after %d", l.Lane, last)
		}
		last = l.Lane
		oldest, needed := s.extent(l.Lane)
		if l.Oldest != oldest || l.Needed != needed || l.Cursor != s.cursor(l.Lane) || l.Tail != s.lanes[l.Lane].tail {
			h.Fatalf("%+v, model %+v, oldest %d, needed %d", l, s.lanes[l.Lane], oldest, needed)
		}
		return true
	})
	for lane := range s.lanes {
		if s.inUse(lane) != seen[lane] {
			h.Fatalf("lane %d seen: %v", lane, seen[lane])
		}
	}
}

// restore replaces one replica with the state decoded from its snapshot.
func (h *history) restore() {
	requireMemoryAddsUp(h, h.a)
	snapshot := h.b.Encode()
	b, err := Decode(3, snapshot)
	if err != nil {
		h.Fatal(err)
	}
	if !bytes.Equal(b.Encode(), snapshot) {
		h.Fatal("the snapshot changes by decoding and encoding")
	}
	h.b, h.writer = b, nil
}

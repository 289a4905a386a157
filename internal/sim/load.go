package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/check"
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/meta"
)

// actor is one client program working on one queue. It does one thing after the other.
type actor struct {
	*client
	q       *queue
	number  int
	counter int // of the bodies it made
	session *session
	table   *meta.Table // by which it goes; nil: it takes the newest
	turn    uint64      // at the shards of its queue
	site    *site       // that it has asked last; nil: none yet
	failed  bool        // with that
}

// firstActor is the first end of the network's links that actors have.
const firstActor = 100

func (w *world) newActor(q *queue, number int) *actor {
	return &actor{q: q, number: number, client: &client{
		w: w, id: cmq.NodeID(firstActor + number), rng: newStream(w.cfg.Seed, fmt.Sprint("client ", number)), leaders: map[cmq.SetID]cmq.NodeID{},
	}}
}

// begin starts the nodes, opens the queues and then lets the clients and the faults loose.
func (w *world) begin() {
	w.skewClocks()
	w.startAll()
	w.addLate()
	w.makeQueues()
	w.pair.prepare()
	w.makeFaults()
	w.planRaise()
	for i, q := range w.queues {
		if q.push == nil {
			w.newActor(q, i).openQueue(w.opened)
		}
	}
	for i, t := range w.topics {
		w.newActor(t.place, 500+i).subscribe(t, t.subscriptions)
	}
}

func (a *actor) invoke(op *check.Op) *check.Op {
	op.Client, op.Queue, op.Call = a.number, a.q.name, a.w.now
	switch a.w.phase {
	case settling:
		op.Phase = check.PhaseQuiet
	case draining:
		op.Phase = check.PhaseDrain
	}
	return a.w.history.Invoke(op)
}

func (a *actor) finish(op *check.Op, ans answer) {
	op.Finish(a.w.now, ans.outcome)
	if ans.stamp != nil {
		ans.stamp.op = op
	}
	if a.w.trace.on() {
		a.w.trace.say(a.w.now, "client %d %s %s: %s%s", a.number, op.Kind, a.q.name, ans.outcome, detail(op, ans))
	}
}

func detail(op *check.Op, ans answer) string {
	var b strings.Builder
	for i, body := range op.Bodies {
		fmt.Fprintf(&b, " %.12q", body)
		if ans.outcome == check.OK {
			fmt.Fprintf(&b, "=%d", op.IDs[i])
		}
	}
	if op.Delay > 0 {
		fmt.Fprintf(&b, " delay %v", op.Delay)
	}
	for i := range op.Messages {
		m := &op.Messages[i]
		fmt.Fprintf(&b, " %d (%.12q, handle %d, count %d)", m.ID, m.Body, m.Handle, m.Count)
	}
	if len(op.Handles) > 0 {
		fmt.Fprintf(&b, " handles %v done %v", op.Handles, op.Done)
	}
	if len(op.Decisions) > 0 {
		fmt.Fprintf(&b, " %v done %v", op.Decisions, op.Done)
	}
	if op.Counts != nil {
		fmt.Fprintf(&b, " %+v", *op.Counts)
	}
	if ans.reply != nil && ans.reply.Err != nil {
		fmt.Fprintf(&b, " %v", ans.reply.Err)
	}
	fmt.Fprintf(&b, " [%d, called at %.6f]", op.ID, op.Call.Seconds())
	return b.String()
}

// pausing calls next after a while, as long as clients are at work.
func (a *actor) pausing(next func()) {
	wait := a.rng.mostly(0, 3*a.w.knobs.think)
	a.w.after(wait, func() {
		if a.w.phase == loading {
			next()
		}
	})
}

func (a *actor) openQueue(then func()) {
	q := a.q
	op := a.invoke(&check.Op{Kind: check.Set, Settings: q.settings()})
	req := cmq.Request{Shard: q.shard, Call: &cmq.OpenShard{Attributes: q.attrs, Version: q.version}}
	a.call(q.set, req, 5*time.Second, func(ans answer) {
		a.finish(op, ans)
		if ans.outcome != check.OK {
			a.openQueue(then)
			return
		}
		q.open = true
		then()
	})
}

// ready reports whether all queues and subscriptions are there.
func (w *world) ready() bool {
	for _, q := range w.queues {
		if !q.open {
			return false
		}
	}
	return w.subscribed()
}

// opened starts the load once all queues are there.
func (w *world) opened() {
	if !w.ready() {
		return
	}
	w.phase = loading
	w.beginRelocating()
	w.beginPushing()
	w.beginMoving()
	number := len(w.queues)
	for _, q := range w.queues {
		if q.push == nil { // else its only consumers are couriers
			number = w.work(q, number)
		}
	}
	for _, t := range w.topics {
		number = t.begin(number)
	}
	for _, f := range w.faults {
		f.plan()
	}
	if w.placement != nil {
		w.placement.decide()
	}
	w.planBackup()
	w.pair.begin()
}

// work lets clients loose on a queue. The last one has number taken, and the answer is that of the last one now.
func (w *world) work(q *queue, taken int) int {
	next := func() *actor {
		taken++
		return w.newActor(q, taken)
	}
	for range w.knobs.producers {
		if q.load {
			a := next()
			switch {
			case q.attrs.Transaction.On:
				a.pausing(a.produce)
			case !q.delays && a.rng.chance(40):
				a.pausing(a.openSession)
			default:
				a.pausing(a.send)
			}
		}
	}
	for range w.knobs.consumers {
		if q.kept {
			break
		}
		a := next()
		a.pausing(a.receive)
	}
	a := next()
	a.pausing(a.manage)
	if q.attrs.Transaction.On {
		for range 2 {
			a := next()
			a.pausing(a.carry)
		}
	}
	return taken
}

// populate has clients open a queue on a new set, and work with it. As with a router, the set has the level in force before.
func (w *world) populate(id cmq.SetID) {
	w.stats.hit("new sets")
	w.tellLevel(id, func() { w.openOn(id) })
}

func (w *world) openOn(id cmq.SetID) {
	if w.phase != loading {
		return
	}
	q := w.addQueue(fmt.Sprint("on set ", id), id)
	first := 8000 + 20*int(id)
	w.newActor(q, first).openQueue(func() { w.work(q, first) })
}

// body makes the next body of this client: unlike any other, and long enough to be torn.
func (a *actor) body() string {
	a.counter++
	name := fmt.Sprintf("c%d.%d.", a.number, a.counter)
	n := max(1, a.rng.IntN(a.w.knobs.maxBody)/len(name))
	return strings.Repeat(name, n)
}

// head gives messages headers, in some seeds, as soon as all servers know them.
func (a *actor) head(bodies [][]byte) (headers [][]byte) {
	if !a.w.knobs.headers || !a.w.raised {
		return nil
	}
	for i, b := range bodies {
		one := fmt.Sprintf(`{"of":"%d.%d"}`, a.number, a.counter-len(bodies)+1+i)
		if i%3 == 2 {
			one = ""
		}
		a.w.headers[string(b)] = one
		headers = append(headers, []byte(one))
	}
	return headers
}

// compareHeaders holds what a message has beside its body against what it was sent with.
func (w *world) compareHeaders(q *queue, m *cmq.Message) {
	if want := w.headers[string(m.Body)]; string(m.Headers) != want {
		w.violation("headers", "%s: message %d has %s and was sent with %s", q.name, m.ID, m.Headers, want)
	} else if want != "" {
		w.stats.hit("headers compared")
	}
}

// send sends one message or a batch, at once or delayed.
func (a *actor) send() {
	n := 1
	if a.rng.chance(30) {
		n = 2 + a.rng.IntN(6)
	}
	op := &check.Op{Kind: check.Send}
	send := &cmq.Send{Joined: n%2 == 0}
	for range n {
		b := a.body()
		op.Bodies, send.Bodies = append(op.Bodies, b), append(send.Bodies, []byte(b))
	}
	send.Headers = a.head(send.Bodies)
	if a.q.delays && a.rng.chance(50) {
		op.Delay = a.rng.between(time.Millisecond, maxDelay).Truncate(time.Millisecond)
		send.Delay = op.Delay
	}
	timeout := time.Second
	if a.rng.chance(20) { // long enough for the answer of a leader that was cut off for a while
		timeout = 12 * time.Second
	}
	a.invoke(op)
	a.ask(send, timeout, func(ans answer) {
		if ans.outcome == check.OK {
			if op.IDs = ans.reply.IDs; send.Joined {
				op.Bodies = op.Bodies[:len(op.IDs)] // there was no room for the others
			}
		}
		a.finish(op, ans)
		if a.q.attrs.Transaction.On {
			a.pausing(a.produce)
		} else {
			a.pausing(a.send)
		}
	})
}

// receive asks for messages, waits or not, gives up early or not.
func (a *actor) receive() {
	receive := &cmq.Receive{
		Max:  1 + a.rng.IntN(5),
		Lock: a.rng.between(minLock, maxLock).Truncate(time.Millisecond),
	}
	if a.rng.chance(60) {
		receive.Wait = a.rng.between(50*time.Millisecond, time.Second)
	}
	receive.Joined = receive.Wait == 0 && receive.Max > 1
	timeout := receive.Wait + time.Second
	if a.rng.chance(10) {
		timeout = a.rng.between(time.Millisecond, 300*time.Millisecond)
	}
	a.take(receive, timeout, func(op *check.Op) {
		a.treat(op)
		a.pausing(a.receive)
	})
}

// take receives and hands over the operation when it has ended.
func (a *actor) take(receive *cmq.Receive, timeout time.Duration, then func(op *check.Op)) {
	op := a.invoke(&check.Op{Kind: check.Receive, Max: receive.Max, Lock: receive.Lock})
	k := a.ask(receive, timeout, func(ans answer) {
		a.took(op, ans)
		a.finish(op, ans)
		then(op)
	})
	k.again = a.again(op)
}

// again is for requests whose first attempt may still be felt when the second has its answer.
func (a *actor) again(op *check.Op) func() {
	return func() { a.w.history.Again(op, a.w.now) }
}

// took notes what was received.
func (a *actor) took(op *check.Op, ans answer) {
	if ans.outcome != check.OK {
		return
	}
	for i := range ans.reply.Messages {
		m := &ans.reply.Messages[i]
		op.Messages = append(op.Messages, check.Delivery{
			ID: m.ID, Handle: m.Handle, Body: string(m.Body), Count: m.DequeueCount,
			Enqueued: m.Enqueued.UnixMilli(), Until: m.NextVisible.UnixMilli(), From: a.w.diedIn(m),
		})
		a.q.remember(m.Handle)
		a.q.clock = m.NextVisible.Sub(time.UnixMilli(epoch)) - op.Lock - a.w.now - a.w.off
		a.q.compareSource(m)
		a.w.compareHeaders(a.q, m)
	}
}

// diedIn names the queue that gave up the message, if that is one of the run.
func (w *world) diedIn(m *cmq.Message) string {
	if m.Source == nil || w.queueByID(m.Source.Queue) == nil {
		return ""
	}
	return w.queueByID(m.Source.Queue).name
}

// compareSource holds what a dead letter says about where it died against what is known of that queue.
func (q *queue) compareSource(m *cmq.Message) {
	if q.takesMoved(m) {
		return
	}
	if q.load || q.fed {
		if q.sent == nil {
			q.sent = map[cmq.MsgID]int64{}
		}
		if sent, seen := q.sent[m.ID]; seen && sent != m.Enqueued.UnixMilli() && !q.w.pair.taken(q) {
			q.w.violation("send time", "%s: message %d was sent at %d, and now at %d", q.name, m.ID, sent, m.Enqueued.UnixMilli())
		}
		q.sent[m.ID] = m.Enqueued.UnixMilli()
		if m.Source != nil && !q.w.diesInto(m.Source.Queue, q) {
			q.w.violation("source of a dead letter", "%s: message %d says that it died in %d", q.name, m.ID, m.Source.Queue)
		}
		return
	}
	if m.Source == nil || q.w.queueByID(m.Source.Queue) == nil || q.w.queueByID(m.Source.Queue).dead != q {
		q.w.violation("source of a dead letter", "%s: message %d came from %+v", q.name, m.ID, m.Source)
		return
	}
	from := q.w.queueByID(m.Source.Queue)
	sent, seen := from.sent[m.ID]
	if why := m.Source.Why; why != "" {
		q.w.stats.hit("reasons of dead letters compared")
		if why != reason(m.ID) || m.Source.Cause != cmq.CauseConsumer {
			q.w.violation("reason of a dead letter", "%s: message %d came from %+v", q.name, m.ID, m.Source)
		}
	}
	unread := m.Source.DequeueCount < 1 && from.attrs.DeadLetter.Policy == cmq.PolicyReceives
	if unread || seen && sent != m.Source.Enqueued.UnixMilli() && !q.w.pair.taken(from) {
		q.w.violation("source of a dead letter", "%s: message %d came from %+v, and was sent there at %d", q.name, m.ID, m.Source, sent)
	}
	q.w.stats.hit("sources of dead letters compared")
}

// diesInto reports whether it is a subscription whose dead letters go to the queue.
func (w *world) diesInto(subscription cmq.QueueID, q *queue) bool {
	s := w.outbox(subscription.Shard(0))
	return s != nil && s.patience > 0 && s.to.id == q.id
}

// remember keeps a few handles for clients that use old ones.
func (q *queue) remember(h cmq.Handle) {
	const most = 40
	if len(q.handles) == most {
		q.handles = q.handles[1:]
	}
	q.handles = append(q.handles, h)
}

// treat does with each message what consumers do: delete it soon, late, twice, never, or give it back.
func (a *actor) treat(op *check.Op) {
	var soon []cmq.Handle
	for i := range op.Messages {
		h, id := op.Messages[i].Handle, op.Messages[i].ID
		p := a.rng.IntN(100)
		if a.w.knobs.tidy && p >= 75 {
			p = 0
		}
		switch {
		case p < 55:
			soon = append(soon, h)
		case p < 75: // about when the lock ends, or later
			a.w.after(op.Lock/2+a.rng.between(0, 2*op.Lock), func() { a.handle(check.Delete, []cmq.Handle{h}) })
		case p < 80:
			a.handle(check.Delete, []cmq.Handle{h})
			a.w.after(a.rng.between(0, 300*time.Millisecond), func() { a.handle(check.Delete, []cmq.Handle{h}) })
		case p < 85:
			a.w.after(a.rng.between(0, op.Lock), func() { a.handle(check.Release, []cmq.Handle{h}) })
		case p < 94:
			a.w.after(a.rng.between(0, op.Lock), func() { a.setVisibility(h, id) })
		}
	}
	if len(soon) > 0 {
		a.w.after(a.rng.mostly(0, 100*time.Millisecond), func() { a.handle(check.Delete, soon) })
	}
}

// givesUp lets some consumers of a queue with dead letters, in some seeds, give messages up instead of back.
func (q *queue) givesUp() bool {
	return q.attrs.DeadLetter.Queue != 0 && q.w.knobs.givesUp && q.w.raised
}

// reason is what is said of a message that is given up.
func reason(id cmq.MsgID) string { return fmt.Sprint("no good: ", id) }

// setVisibility gives a message back, or up, or shortens or extends its lock and deletes it about when the new one ends.
func (a *actor) setVisibility(h cmq.Handle, id cmq.MsgID) {
	if a.w.phase != loading {
		return
	}
	lock := a.rng.between(minLock, maxLock).Truncate(time.Millisecond)
	if a.rng.chance(30) {
		lock = 0
	}
	giveUp := a.q.givesUp() && (lock == 0 || h%3 == 0)
	if giveUp {
		lock = 0
	}
	op := a.invoke(&check.Op{Kind: check.ChangeVisibility, Handles: []cmq.Handle{h}, Lock: lock})
	var call cmq.Call = &cmq.ChangeVisibility{Handles: op.Handles, Lock: lock}
	if giveUp {
		call = &cmq.GiveUp{Handles: op.Handles, Why: reason(id)}
		a.w.stats.hit("messages given up")
	}
	k := a.ask(call, time.Second, func(ans answer) {
		a.done(op, ans)
		a.finish(op, ans)
		if ans.outcome == check.OK && op.Done[0] {
			a.w.stats.hit("locks changed")
		}
		if a.rng.chance(50) {
			a.w.after(a.rng.between(lock/2, 3*lock/2), func() { a.handle(check.Delete, op.Handles) })
		}
	})
	k.again = a.again(op)
}

// done notes which handles were not refused.
func (a *actor) done(op *check.Op, ans answer) {
	if ans.outcome != check.OK {
		return
	}
	op.Done = make([]bool, len(op.Handles))
	for i := range op.Handles {
		op.Done[i] = i >= len(ans.reply.Errors) || ans.reply.Errors[i] == nil
	}
}

// handle deletes or releases.
func (a *actor) handle(kind check.Kind, handles []cmq.Handle) {
	if a.w.phase == loading {
		a.remove(kind, handles, func(*check.Op) {})
	}
}

func (a *actor) remove(kind check.Kind, handles []cmq.Handle, then func(op *check.Op)) {
	op := a.invoke(&check.Op{Kind: kind, Handles: handles})
	var call cmq.Call = &cmq.Delete{Handles: handles, Joined: len(handles)%2 == 0}
	if kind == check.Release {
		call = &cmq.Release{Handles: handles}
	}
	k := a.ask(call, time.Second, func(ans answer) {
		if kind == check.Delete {
			a.done(op, ans)
		}
		a.finish(op, ans)
		then(op)
	})
	if p := a.w.pair; p != nil {
		k.again = func() { p.repeated[op] = true }
	}
}

// manage does what is done to a queue now and then.
func (a *actor) manage() {
	next := func() { a.pausing(a.manage) }
	switch p := a.rng.IntN(100); {
	case p < 25:
		a.status(func(*check.Op) { next() })
	case p < 55 && len(a.q.handles) > 0:
		a.remove(check.Delete, []cmq.Handle{pick(a.rng, a.q.handles)}, func(*check.Op) { next() })
	case p >= 60 && p < 85 && a.q.attrs.Rewind > 0:
		a.rewind(next)
	case p == 85 && a.w.knobs.clears:
		a.clear(next)
	case p > 90:
		a.set(next)
	default:
		states := []cmq.State{cmq.StateReady, cmq.StateLocked, cmq.StateDelayed, cmq.StateDead, cmq.StateDeleted, cmq.StatePrepared, cmq.StateAll}
		a.peek(cmq.Peek{State: pick(a.rng, states), Back: a.rng.IntN(2) == 0}, next)
	}
}

// peek looks at messages in some state, page by page.
func (a *actor) peek(ask cmq.Peek, next func()) {
	ask.Max = 1 + a.rng.IntN(5)
	op := a.invoke(&check.Op{Kind: check.Peek, State: ask.State, Max: ask.Max})
	a.ask(&ask, time.Second, func(ans answer) {
		var then cmq.Peeked
		if ans.outcome == check.OK {
			then, _ = cmq.ReadPayload[cmq.Peeked](ans.reply.Payload)
			for i := range ans.reply.Messages {
				m := &ans.reply.Messages[i]
				state := then.Each[i].State
				op.Messages = append(op.Messages, check.Delivery{
					ID: m.ID, Handle: m.Handle, Body: string(m.Body), Count: m.DequeueCount, Enqueued: m.Enqueued.UnixMilli(), From: a.w.diedIn(m), State: state,
				})
				a.w.stats.hit("messages looked at, " + string(state))
			}
		}
		a.finish(op, ans)
		if ask.From = then.Next; ask.From == nil || a.w.phase != loading {
			next()
			return
		}
		a.peek(ask, next)
	})
}

func (a *actor) status(then func(op *check.Op)) {
	op := a.invoke(&check.Op{Kind: check.Status})
	a.ask(&cmq.Status{}, time.Second, func(ans answer) {
		if ans.outcome == check.OK {
			s := ans.reply.Status
			op.Counts = &check.Counts{Active: s.Active, Inactive: s.Inactive, Delayed: s.Delayed, Rewindable: s.Rewindable, Prepared: s.Prepared}
		}
		a.finish(op, ans)
		then(op)
	})
}

func (a *actor) rewind(next func()) {
	back := a.rng.mostly(0, min(a.q.attrs.Rewind, 10*time.Second))
	if a.w.knobs.skewed {
		back -= a.q.clock
	}
	to := time.UnixMilli(epoch + (a.w.now + a.w.off - back).Milliseconds())
	op := a.invoke(&check.Op{Kind: check.Rewind, To: to.UnixMilli()})
	a.ask(&cmq.Rewind{Time: to}, time.Second, func(ans answer) {
		a.finish(op, ans)
		if ans.outcome == check.OK {
			a.w.stats.hit("rewinds")
		}
		next()
	})
}

func (a *actor) clear(next func()) {
	op := a.invoke(&check.Op{Kind: check.Clear})
	a.ask(&cmq.Clear{}, time.Second, func(ans answer) {
		a.finish(op, ans)
		if ans.outcome == check.OK {
			a.w.stats.hit("clears")
		}
		next()
	})
}

// set changes an attribute. The shards hear of it sooner or later: the rules allow the old one and the new.
func (a *actor) set(next func()) {
	q := a.q
	switch {
	case q.attrs.DeadLetter.MaxReceiveCount > 0:
		q.attrs.DeadLetter.MaxReceiveCount = 1 + a.rng.IntN(3)
	case q.attrs.MaxInFlight < 10 && !q.ordered:
		q.attrs.MaxInFlight = 1 + a.rng.IntN(5)
	case q.attrs.Rewind > 0 && a.rng.chance(20) && !a.w.knobs.tidy:
		q.attrs.Rewind = a.rng.between(time.Second, time.Hour).Truncate(time.Second)
	default:
		q.attrs.VisibilityTimeout = a.rng.between(time.Second, 3*time.Second).Truncate(time.Second)
	}
	a.finish(a.invoke(&check.Op{Kind: check.Set, Settings: q.settings()}), answer{outcome: check.OK})
	a.w.metadata.change(q)
	a.w.metadata.tell()
	next()
}

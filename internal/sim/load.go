package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/sim/check"
)

// actor is one client program that works on one queue, one request after another.
type actor struct {
	*client
	q           *queue
	number      int
	counter     int // number of bodies that it has generated
	session     *session
	timed       timedSession
	keyRNG      stream            // draws all choices about groups and deduplication
	unconfirmed []api.MessageKeys // the keys of its last send, if the outcome of that send is unknown
	table       *meta.Table       // the metadata that it routes by; nil makes it fetch the newest
	turn        uint64            // rotates its requests over the shards of its queue
	site        *site             // the site that it called last; nil before the first call
	failed      bool              // its last request failed
	foundIn     uint8             // the ordinal of the shard of the message that it is changing
}

// firstActor is the lowest network address of an actor.
const firstActor = 100

func (w *world) newActor(q *queue, number int) *actor {
	return &actor{q: q, number: number, keyRNG: newStream(w.cfg.Seed, fmt.Sprint("keys ", number)), client: &client{
		w: w, id: api.NodeID(firstActor + number), rng: newStream(w.cfg.Seed, fmt.Sprint("client ", number)), leaders: map[api.SetID]api.NodeID{},
	}}
}

// begin starts the nodes and opens the queues. Clients and faults start when all queues are open.
func (w *world) begin() {
	w.skewClocks()
	w.startAll()
	w.addLate()
	if !w.knobs.operations {
		w.makeQueues()
	}
	w.pair.prepare()
	w.makeFaults()
	w.startAtLevel(func() {
		if o := w.operations(); o != nil {
			o.begin()
		}
		w.openQueues()
	})
}

// openQueues opens the queues and subscriptions.
func (w *world) openQueues() {
	for i, q := range w.queues {
		if q.push == nil {
			w.newActor(q, i).openQueue(w.maybeStartLoad)
		}
	}
	for i, t := range w.topics {
		w.newActor(t.asQueue, 500+i).subscribe(t, t.subscriptions)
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
		a.w.trace.logf(a.w.now, "client %d %s %s: %s%s", a.number, op.Kind, a.q.name, ans.outcome, detail(op, ans))
	}
}

func detail(op *check.Op, ans answer) string {
	var b strings.Builder
	for i, body := range op.Bodies {
		fmt.Fprintf(&b, " %.12q", body)
		if ans.outcome == check.OK {
			fmt.Fprintf(&b, "=%d", op.IDs[i])
		}
		if i < len(op.Keys) {
			fmt.Fprintf(&b, " %v", op.Keys[i])
		}
	}
	if op.Target != 0 {
		fmt.Fprintf(&b, " of %d, cancel %t, %s, force %t", op.Target, op.Cancel, op.Change, op.Force)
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

// afterThinkTime calls next after a random pause, unless the load phase has ended by then.
func (a *actor) afterThinkTime(next func()) {
	wait := a.rng.skewedLow(0, 3*a.w.knobs.thinkTime)
	a.w.after(wait, func() {
		if a.w.phase == loading {
			next()
		}
	})
}

func (a *actor) openQueue(then func()) {
	q := a.q
	op := a.invoke(&check.Op{Kind: check.Set, Settings: q.settings()})
	req := api.Request{Shard: q.shard, Call: &api.OpenShard{Attributes: q.attrs, Version: q.version}}
	a.call(q.set, req, 5*time.Second, func(ans answer) {
		a.finish(op, ans)
		if ans.outcome != check.OK {
			a.openQueue(then)
			return
		}
		a.openSecondShard(func() {
			q.open = true
			then()
		})
	})
}

// openSecondShard opens the second shard of the queue, if it starts with two.
func (a *actor) openSecondShard(then func()) {
	q := a.q
	if q.secondSet == 0 {
		then()
		return
	}
	a.call(q.secondSet, api.Request{Shard: q.id.Shard(1), Call: &api.OpenShard{Attributes: q.attrs, Version: q.version}}, 5*time.Second, func(ans answer) {
		if ans.outcome == check.OK {
			then()
		} else {
			a.openSecondShard(then)
		}
	})
}

// ready reports whether all queues and subscriptions have been opened.
func (w *world) ready() bool {
	for _, q := range w.queues {
		if !q.open {
			return false
		}
	}
	return w.subscribed()
}

// maybeStartLoad starts the clients and the faults if all queues and subscriptions are open.
func (w *world) maybeStartLoad() {
	if !w.ready() {
		return
	}
	w.phase = loading
	w.beginRelocating()
	w.beginLongPauses()
	w.beginPushing()
	w.beginMoving()
	w.beginChangingMessages()
	number := len(w.queues)
	for _, q := range w.queues {
		if q.push == nil { // a push subscription has only pushers as consumers
			number = w.startClients(q, number)
		}
	}
	for _, t := range w.topics {
		number = t.begin(number)
	}
	for _, f := range w.faults {
		f.schedule()
	}
	if w.placement != nil {
		w.placement.decide()
	}
	w.planBackup()
	w.crowdDisks()
	w.pair.begin()
}

// startClients starts the clients of a queue. It numbers them from lastNumber+1, and returns the last number that it has used.
func (w *world) startClients(q *queue, lastNumber int) int {
	next := func() *actor {
		lastNumber++
		return w.newActor(q, lastNumber)
	}
	for range w.knobs.producers {
		if q.hasProducers {
			a := next()
			switch {
			case q.attrs.Transaction.On:
				a.afterThinkTime(a.produce)
			case !q.delays && q.secondSet == 0 && a.rng.chance(40):
				a.afterThinkTime(a.openSession)
			case !q.delays && q.secondSet == 0 && a.usesTimedSession() && w.pair == nil && a.number%2 == 0:
				a.afterThinkTime(a.sendInTimedSession)
			default:
				a.afterThinkTime(a.send)
			}
		}
	}
	for range w.knobs.consumers {
		if q.noConsumers {
			break
		}
		a := next()
		a.afterThinkTime(a.receive)
	}
	a := next()
	a.afterThinkTime(a.manage)
	if q.attrs.Transaction.On {
		for range 2 {
			a := next()
			a.afterThinkTime(a.relayQueries)
		}
	}
	return lastNumber
}

// populate opens a queue on a new set and starts clients for it. As with a router, the set gets the current feature level first.
func (w *world) populate(id api.SetID) {
	w.stats.hit("new sets")
	w.sendLevel(id, func() { w.openOn(id) })
}

func (w *world) openOn(id api.SetID) {
	if w.phase != loading {
		return
	}
	q := w.addQueue(fmt.Sprint("on set ", id), id)
	first := 8000 + 20*int(id)
	w.newActor(q, first).openQueue(func() { w.startClients(q, first) })
}

// bodyPrefix begins every result of actor.body that is not an envelope.
const bodyPrefix = "c"

// body returns the client's next message body. It is unique, and may be long enough for a torn write.
func (a *actor) body() string {
	a.counter++
	name := fmt.Sprintf("%s%d.%d.", bodyPrefix, a.number, a.counter)
	n := max(1, a.bodySize()/len(name))
	body := strings.Repeat(name, n)
	if a.q != nil && a.q.hasEnvelopes() {
		return a.wrap(body)
	}
	return body
}

// makeHeaders returns headers for the bodies, in some seeds.
func (a *actor) makeHeaders(bodies [][]byte) (headers []api.PackedAttributes) {
	if !a.w.knobs.headers {
		return nil
	}
	for i, b := range bodies {
		header := fmt.Sprintf(`{"of":"%d.%d"}`, a.number, a.counter-len(bodies)+1+i)
		if i%3 == 2 {
			header = ""
		}
		a.w.headers[string(b)] = header
		headers = append(headers, api.PackedFrom([]byte(header)))
	}
	return headers
}

// compareHeaders checks that a message has the headers with which it was sent.
func (w *world) compareHeaders(q *queue, m *api.Message) {
	sent := m.Attributes
	if m.TopicSequence() != 0 {
		sent = sent.WithSequence(0)
	}
	if want := w.headers[string(m.Body)]; string(sent.Bytes()) != want {
		w.violation("headers", "%s: message %d has %s and was sent with %s", q.name, m.ID, m.Attributes.Bytes(), want)
	} else if want != "" {
		w.stats.hit("headers compared")
	}
}

// send sends one message or a batch, with or without a delay.
func (a *actor) send() {
	n := 1
	if a.rng.chance(30) {
		n = 2 + a.rng.IntN(6)
	}
	op := &check.Op{Kind: check.Send}
	send := &api.Send{Joined: n%2 == 0}
	for range n {
		b := a.body()
		op.Bodies, send.Bodies = append(op.Bodies, b), append(send.Bodies, []byte(b))
	}
	send.Attributes = a.makeHeaders(send.Bodies)
	if a.q.delays && a.rng.chance(50) {
		op.Delay = a.rng.between(time.Millisecond, maxDelay).Truncate(time.Millisecond)
		send.Delay = op.Delay
	}
	if a.usesSQS() {
		a.sendAsSQS(send, op)
	}
	a.addSendKeys(send, op)
	send.SetGroupedDelay(a.q.attrs.Groups.FIFO)
	timeout := time.Second
	if a.rng.chance(20) { // long enough for the reply of a leader that was partitioned for a while
		timeout = 12 * time.Second
	}
	a.invoke(op)
	a.ask(send, timeout, func(ans answer) {
		if ans.outcome == check.OK {
			op.IDs, op.Orders = ans.reply.IDs, ans.reply.Orders
			if send.Joined {
				op.Bodies = op.Bodies[:len(op.IDs)] // the queue had no room for the others
			}
		}
		a.finish(op, ans)
		a.noteSendOutcome(op, ans)
		a.maybeChangeDelays(send, op)
		if a.q.attrs.Transaction.On {
			a.afterThinkTime(a.produce)
		} else {
			a.afterThinkTime(a.send)
		}
	})
}

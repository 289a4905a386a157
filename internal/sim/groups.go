package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// In half of the seeds, messages have groups and priorities, and queues get policies for groups, deduplication and
// backoff. The policies go to the queues that the seed has anyway, so they meet dead letters, jobs, rewinds, retention
// and topics. All choices come from separate streams.

// groupsPerQueue is more than most queues keep apart, so that groups share lanes.
const groupsPerQueue = 10

// longestPause returns the longest pause of any backoff in the seed.
func (k *knobs) longestPause() time.Duration {
	if k.groups {
		return maxPause
	}
	return 0
}

// chooseGroupPolicies adds a FIFO queue, and gives policies to the queues that can have them. The first queue stays plain.
func (w *world) chooseGroupPolicies() {
	if !w.knobs.groups {
		return
	}
	s := newStream(w.cfg.Seed, "group policies")
	fifo := w.addQueue("fifo", api.SetID(1+s.IntN(w.knobs.sets)))
	fifo.delays = s.chance(30)
	if s.chance(70) { // limits that several messages of a group often reach together
		fifo.deadLetterQueue = w.addQueue("fifo dead", api.SetID(1+s.IntN(w.knobs.sets)))
		fifo.deadLetterQueue.hasProducers, fifo.delays = false, false
		fifo.attrs.DeadLetter = pick(s, []api.DeadLetterPolicy{
			{Policy: api.PolicyReceives, MaxReceiveCount: 1}, {Policy: api.PolicyAge, MaxTimeToLive: 300 * time.Millisecond},
		})
		fifo.attrs.DeadLetter.Queue = fifo.deadLetterQueue.id
	}
	for _, q := range w.queues[1:] {
		if q.push != nil || q.ordered {
			continue
		}
		a := &q.attrs
		if s.chance(40) {
			a.Backoff = api.Backoff{Delay: s.between(50*time.Millisecond, maxPause/2).Truncate(time.Millisecond), MaxDelay: maxPause}
		}
		if a.Transaction.On {
			continue
		}
		switch p := s.IntN(100); {
		case p < 50 || q == fifo || p < 80 && q.movedByJobs || p < 90 && slices.ContainsFunc(w.queues, func(from *queue) bool { return from.deadLetterQueue == q && from.attrs.Groups.FIFO }):
			a.Groups.FIFO = true
			a.MaxInFlight = pick(s, []int{a.MaxInFlight, a.MaxInFlight, a.MaxInFlight, 4})
		case p < 75:
			a.Groups.MaxInFlight = 1
			q.delays = true
		}
		q.changeGroupPolicy(s)
		if q.hasProducers && s.chance(50) {
			a.Dedup = api.DedupPolicy{
				Window: s.between(300*time.Millisecond, 3*time.Second).Truncate(time.Millisecond), PerGroup: s.chance(30), MaxIDs: pick(s, []int{0, 8, 16}),
			}
		}
		if a.Groups.FIFO && a.MaxInFlight == api.DefaultMaxInFlight && w.pair == nil && s.chance(40) {
			q.secondSet, a.Dedup.PerGroup = api.SetID(1+int(q.set)%w.knobs.sets), a.Dedup.Window > 0
			w.metadata.addSecondShard(q)
		}
	}
}

// changeGroupPolicy chooses the numbers of the queue's group policy anew.
func (q *queue) changeGroupPolicy(s stream) {
	q.attrs.Groups.MaxGroups = 2 + s.IntN(7)
	if q.attrs.Groups.MaxInFlight > 0 {
		q.attrs.Groups.MaxInFlight = 1 + s.IntN(3)
	}
}

// drawKeys returns a group and a priority for each of n messages. Groups with low numbers are busy, and the others come and go.
func (a *actor) drawKeys(n int) []api.MessageKeys {
	s, keys := a.keyRNG, make([]api.MessageKeys, n)
	for i := range keys {
		switch {
		case i > 0 && s.chance(50):
			keys[i] = keys[i-1]
			continue
		case s.chance(85):
			keys[i].GroupID = sprint("g", s.IntN(1+s.IntN(groupsPerQueue)))
		}
		if s.chance(30) {
			keys[i].Priority = api.Priority(s.IntN(api.Priorities))
		}
	}
	return keys
}

// addSendKeys gives keys to the messages of a send, as far as a router would accept them for the queue. A producer whose last send
// has an unknown outcome uses the same deduplication ids again. The bodies are new, so that a delivery shows which send was stored.
func (a *actor) addSendKeys(send *api.Send, op *check.Op) {
	if !a.w.knobs.groups {
		return
	}
	keys, attrs := a.drawKeys(len(send.Bodies)), api.QueueAttributes{ShardAttributes: a.q.attrs}
	for i := range keys {
		if attrs.Dedup.Window > 0 && !op.Session {
			a.addDedupID(&keys[i], i)
		}
		if a.q.secondSet != 0 { // a router would divide a send for several shards
			keys[i].GroupID = keys[0].GroupID
		}
		refused := func() bool {
			return attrs.CheckMessage(keys[i], send.DelayOf(i)) != nil
		}
		if refused() {
			keys[i].Priority = api.PriorityNormal
		}
		if refused() {
			keys[i].GroupID = ""
		}
	}
	op.Keys, send.Attributes = keys, a.w.withKeys(send.Bodies, send.Attributes, keys)
	if (api.Request{Call: send}).Repeatable() { // the reply to a retry would not tell how many messages the first attempt stored
		send.Joined = false
	}
}

// addDedupID gives message i of a send the keys of an unconfirmed message, a recently used id, a new id or no id.
func (a *actor) addDedupID(keys *api.MessageKeys, i int) {
	const remembered = 40
	q := a.q
	switch p := a.keyRNG.IntN(100); {
	case i < len(a.unconfirmed) && a.unconfirmed[i].DedupID != "":
		*keys = a.unconfirmed[i]
		a.w.stats.hit("deduplication ids repeated after an unknown outcome")
	case p < 25 && len(q.dedupIDs) > 0:
		*keys = pick(a.keyRNG, q.dedupIDs)
	case p < 35 && len(q.dedupIDs) > 0: // probably in another group
		keys.DedupID = pick(a.keyRNG, q.dedupIDs).DedupID
	case p < 80:
		keys.DedupID = sprint("d", a.number, ".", a.counter, ".", i)
		q.dedupIDs = append(q.dedupIDs[max(0, len(q.dedupIDs)+1-remembered):], *keys)
	}
}

// noteSendOutcome remembers the keys of a send that the producer must repeat.
func (a *actor) noteSendOutcome(op *check.Op, ans answer) {
	a.unconfirmed = nil
	if ans.outcome == check.Info {
		a.unconfirmed = op.Keys
	}
	if ans.reply != nil && ans.reply.Err == api.ErrDedupFull {
		a.w.stats.hit("sends refused by a full table of deduplication ids")
	}
}

// mayBeDuplicate reports whether message i of a send may have got the id of an earlier message.
func mayBeDuplicate(op *check.Op, i int) bool { return i < len(op.Keys) && op.Keys[i].DedupID != "" }

// addPublishKeys gives keys to the messages of a publish, if the topic forwards to queues.
func (a *actor) addPublishKeys(t *topic, publish *api.Publish, op *check.Op) {
	if a.w.knobs.groups && !slices.ContainsFunc(t.subscriptions, func(s *subscription) bool { return s.to.push != nil }) {
		op.Keys = a.drawKeys(len(publish.Bodies))
		publish.Attributes = a.w.withKeys(publish.Bodies, publish.Attributes, op.Keys)
	}
}

// withKeys returns the headers of the bodies with the keys in them, and records them for compareHeaders. headers may be empty.
func (w *world) withKeys(bodies [][]byte, headers []api.PackedAttributes, keys []api.MessageKeys) []api.PackedAttributes {
	if len(headers) == 0 {
		headers = make([]api.PackedAttributes, len(bodies))
	}
	for i, body := range bodies {
		headers[i] = headers[i].WithKeys(keys[i])
		w.headers[string(body)] = string(headers[i].Bytes())
	}
	return headers
}

// receiveWithAttempt is receiveOnce with an attempt id. It repeats the receive while the outcome is unknown. Sometimes it discards a
// reply as if it had been lost, because few replies are really lost while their locks still hold.
func (a *actor) receiveWithAttempt(receive *api.Receive, timeout time.Duration, then func(op *check.Op)) {
	firstCall := a.w.now
	receive.Attempt = api.NewDedupHash(sprint(a.number, " ", firstCall))
	var discarded []api.Handle
	var try func(timeout time.Duration)
	try = func(timeout time.Duration) {
		op := a.invoke(receiveOp(receive))
		op.FirstCall = firstCall
		k := a.ask(receive, timeout, func(ans answer) {
			switch handles := ans.reply.Deliveries(); {
			case len(handles) == 0:
			case slices.Equal(handles, discarded):
				a.w.stats.hit("receives repeated with the same handles")
			case a.keyRNG.chance(25):
				discarded, ans = handles, answer{outcome: check.Info}
			}
			a.recordDeliveries(op, ans)
			a.finish(op, ans)
			if ans.outcome == check.Info && a.w.phase == loading {
				try(receive.Wait + time.Second)
				return
			}
			then(op)
		})
		k.onRetry = a.retryRecorder(op)
	}
	try(timeout)
}

// chooseByPosition makes some receives ask for a message near the last delivery, if the queue promises no order and has no limit that
// such a receive would ignore.
func (a *actor) chooseByPosition(receive *api.Receive) {
	q := a.q
	limited := q.ordered || q.attrs.Groups.FIFO || q.attrs.Groups.MaxInFlight > 0 || q.attrs.MaxInFlight != api.DefaultMaxInFlight
	if limited || receive.ReceiveOptions != (api.ReceiveOptions{}) || !a.keyRNG.chance(10) {
		return
	}
	receive.At = api.Span{Lane: q.lastDelivery.Lane, Seq: q.lastDelivery.Seq + uint64(a.keyRNG.IntN(4)), N: 1}
	receive.Max, receive.Wait, receive.Joined = 1, 0, false
	a.w.stats.hit("receives by position")
}

// shardedByKey reports whether the id belongs to a queue that was created with two shards.
func (w *world) shardedByKey(id api.QueueID) bool {
	q := w.queueByID(id)
	return q != nil && q.secondSet != 0
}

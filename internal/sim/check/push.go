package check

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A push subscription is a queue whose only consumers are the pushing nodes. Their receives, deletes and lock changes are in the
// history like those of any consumer, and all rules of queues apply. So no message is lost, locks are exclusive, and a message that
// has used all its attempts is delivered by the dead-letter queue. In addition, the endpoint records each attempt (Deliver). These
// rules relate the two:
//
//	D1 a message is deleted only after its endpoint has accepted it, or after the last attempt
//	D2 the endpoint gets the attempt number that the queue issued
//	D3 the pause after an attempt follows the schedule, whichever node made the earlier attempts
//	D4 the outcome of an attempt is recorded in the queue, so only a lost outcome causes an extra attempt
//	D5 an ordered subscription pushes a message only after all earlier messages are gone

// Schedule is the retry schedule of a push subscription.
type Schedule struct {
	MaxAttempts      int           `json:"tries"`
	Pauses           []Pause       `json:"pauses"`              // after each attempt; the last pause also applies to all later attempts
	FromAttemptStart bool          `json:"from_try,omitempty"`  // pauses count from the start of an attempt, not from its failure
	MinPause         time.Duration `json:"rest,omitempty"`      // always kept between the end of an attempt and the next attempt
	MaxAge           time.Duration `json:"span,omitempty"`      // no attempt is made this long after the publish; 0 means no limit
	GiveUpAge        time.Duration `json:"give_up,omitempty"`   // no retry is due that would end this long after the publish; 0: no limit
	Lock             time.Duration `json:"lock"`                // the duration to which locks are extended during an attempt
	InOrder          bool          `json:"in_order,omitempty"`  // one message at a time
	Slack            time.Duration `json:"slack,omitempty"`     // tolerance for rounded times
	DeadLetters      bool          `json:"dead_next,omitempty"` // after the last attempt the message goes to the dead-letter queue
}

// Pause is the allowed range of the time until the next attempt.
type Pause struct {
	Min time.Duration `json:"least"`
	Max time.Duration `json:"most"`
}

// after returns the pause after attempt n. The first attempt is 1.
func (s *Schedule) after(n int) Pause { return s.Pauses[min(max(n, 1), len(s.Pauses))-1] }

// push indexes the operations of one push subscription.
type push struct {
	queue    string
	schedule *Schedule
	delivers []*Op                       // in call order
	attempts map[api.Handle][]*Op        // the Delivers of each handle
	written  map[api.Handle][]*Op        // the Deletes and ChangeVisibilities of each handle, whatever their outcome
	received map[api.Handle]*pushReceive // the receive that issued each handle
}

type pushReceive struct {
	op *Op
	d  *Delivery
}

// checkPushes checks all push subscriptions.
func (c *checker) checkPushes() {
	byQueue := map[string]*push{}
	var all []*push
	for _, op := range c.h.Ops {
		if op.Kind == Set && op.Settings.Schedule != nil && byQueue[op.Queue] == nil {
			p := &push{queue: op.Queue, schedule: op.Settings.Schedule, attempts: map[api.Handle][]*Op{}, written: map[api.Handle][]*Op{}, received: map[api.Handle]*pushReceive{}}
			byQueue[op.Queue], all = p, append(all, p)
		}
	}
	for _, op := range c.h.Ops {
		if p := byQueue[op.Queue]; p != nil && op.Phase != PhaseDrain {
			p.index(op)
		}
	}
	for _, p := range all {
		slices.SortStableFunc(p.delivers, func(a, b *Op) int { return int(a.Call - b.Call) })
		for _, op := range p.delivers {
			c.checkAttempt(p, op)
		}
		for _, op := range c.h.Ops {
			if op.Queue == p.queue && op.Phase != PhaseDrain {
				c.checkRecordedOutcome(p, op)
			}
		}
		c.checkPushOrder(p)
	}
}

func (p *push) index(op *Op) {
	switch op.Kind {
	case Deliver:
		if len(op.Handles) == 1 {
			p.delivers = append(p.delivers, op)
			p.attempts[op.Handles[0]] = append(p.attempts[op.Handles[0]], op)
		}
	case Delete, ChangeVisibility:
		for _, h := range op.Handles {
			p.written[h] = append(p.written[h], op)
		}
	case Receive:
		for i := range op.Messages {
			p.received[op.Messages[i].Handle] = &pushReceive{op, &op.Messages[i]}
		}
	}
}

// checkAttempt checks one attempt that reached the endpoint (D2, D4).
func (c *checker) checkAttempt(p *push, op *Op) {
	h := op.Handles[0]
	r := p.received[h]
	if r == nil {
		c.violation("D2", "%s: try %d at the endpoint is with handle %d, which nobody was given", p.queue, op.ID, h)
		return
	}
	if op.Attempt != r.d.Count || len(op.IDs) != 1 || op.IDs[0] != r.d.ID || len(op.Bodies) != 1 || op.Bodies[0] != r.d.Body {
		c.violation("D2", "%s: the endpoint was told of messages %v as try %d (%d), but receive %d gave out message %d with count %d", p.queue, op.IDs, op.Attempt, op.ID, r.op.ID, r.d.ID, r.d.Count)
	}
	if c.exempt(op.AnswerReceived == 0, "the response to a push did not reach its node") {
		return
	}
	want := "delete or lock change"
	if op.Outcome == OK {
		want = "delete"
	}
	if !slices.ContainsFunc(p.written[h], func(w *Op) bool { return w.Call >= op.AnswerReceived && (w.Kind == Delete || op.Outcome != OK) }) {
		c.violation("D4", "%s: the answer to try %d of message %d (%s) arrived at %v, and no %s was asked for", p.queue, op.Attempt, r.d.ID, op.Outcome, op.AnswerReceived, want)
	}
}

// checkRecordedOutcome checks the delete or lock change with which a node recorded the outcome of an attempt (D1, D3).
func (c *checker) checkRecordedOutcome(p *push, op *Op) {
	if op.Kind != Delete && op.Kind != ChangeVisibility || len(op.Handles) != 1 {
		return
	}
	r := p.received[op.Handles[0]]
	if r == nil {
		return // rule I6 covers unknown handles
	}
	last := r.d.Count >= p.schedule.MaxAttempts || p.schedule.expired(r, op)
	if c.exempt(p.schedule.nearRetention(r, op) && p.schedule.givesUp(op), "a push ended near the end of the retention") {
		return // the message is given up in favor of those behind it
	}
	if op.Kind == ChangeVisibility {
		c.checkBackoff(p, op, r, last)
		return
	}
	for _, try := range p.attempts[op.Handles[0]] {
		if try.Outcome == OK && try.Return <= op.Call {
			return
		}
	}
	if !last || p.schedule.DeadLetters {
		c.violation("D1", "%s: message %d was called delivered by delete %d at %v, and its endpoint had not taken it at try %d of %d",
			p.queue, r.d.ID, op.ID, op.Call, r.d.Count, p.schedule.MaxAttempts)
	}
}

// expired reports whether the next attempt would come after MaxAge. The clock of the history and the set's cluster time may
// disagree, but by less than any pause.
func (s *Schedule) expired(r *pushReceive, op *Op) bool {
	d := delivery{Delivery: r.d, op: r.op}
	return s.MaxAge > 0 && d.countedAge()+op.Call-r.op.Return+s.after(r.d.Count).Min > s.MaxAge
}

// givesUp reports whether op ends the retries in the way that the subscription asks for: it dead-letters the message if there is a
// dead-letter queue, and otherwise deletes it.
func (s *Schedule) givesUp(op *Op) bool {
	if s.DeadLetters {
		return op.Kind == ChangeVisibility && op.Lock < 0
	}
	return op.Kind == Delete
}

// nearRetention reports whether the next attempt may end after GiveUpAge, if it takes as long as this attempt.
func (s *Schedule) nearRetention(r *pushReceive, op *Op) bool {
	d := delivery{Delivery: r.d, op: r.op}
	return s.GiveUpAge > 0 && d.countedAge()+2*(op.Call-r.op.Call)+s.after(r.d.Count).Max+s.Slack > s.GiveUpAge
}

// checkBackoff checks the pause that a lock change arranged after an attempt (D3).
func (c *checker) checkBackoff(p *push, op *Op, r *pushReceive, last bool) {
	s := p.schedule
	if op.Lock == s.Lock {
		return // this only extends the lock while the attempt runs
	}
	if last {
		if !s.DeadLetters || op.Lock != 0 {
			c.violation("D3", "%s: lock change %d arranged a try after the last one, %d, of message %d", p.queue, op.ID, r.d.Count, r.d.ID)
		}
		return
	}
	if d := (delivery{Delivery: r.d, op: r.op}); s.GiveUpAge > 0 && d.countedAge()+op.Lock > s.GiveUpAge+s.Slack {
		c.violation("D3", "%s: lock change %d arranged a try of message %d after the age of %v", p.queue, op.ID, r.d.ID, s.GiveUpAge)
	}
	pause := s.after(r.d.Count)
	if s.FromAttemptStart {
		pause.Min = max(pause.Min-(op.Call-r.op.Return), s.MinPause)
	}
	for _, try := range p.attempts[op.Handles[0]] {
		pause.Max = max(pause.Max, try.RetryAfter)
	}
	if op.Lock < pause.Min-s.Slack || op.Lock > pause.Max+s.Slack {
		c.violation("D3", "%s: after try %d of message %d, lock change %d arranged a pause of %v; the schedule wants %v to %v",
			p.queue, r.d.Count, r.d.ID, op.ID, op.Lock, pause.Min, pause.Max)
	}
}

// checkPushOrder checks D5. It ignores an attempt that reached the endpoint after its lock had ended, because a node cannot stop a
// request that is in flight. A lock also ends when its holder deletes the message, and D1 checks that the holder may do that. So it
// does when the message expires, or an operator takes it. A delete excuses one request: a further one was sent again, not delayed.
func (c *checker) checkPushOrder(p *push) {
	if !p.schedule.InOrder {
		return
	}
	var tried orderTracker
	for _, op := range p.delivers {
		d := c.byHandle[handleKey{p.queue, op.Handles[0]}]
		if d == nil ||
			c.exempt(c.mayFollowRedrive(d), "an ordered push's message may have been redriven") ||
			c.exempt(d.mayBeTakenBy(op.Call) || c.mayBeGone(d, op.Call), "an ordered push's message may have been removed") ||
			c.exempt(op.Call >= d.heldUntil()-c.jumpedAhead(d.op.Call, op.Call), "an ordered push may have outlasted its lock") {
			continue
		}
		givenUp := func(w *Op) bool { return w.Kind == Delete && w.Outcome != Fail && w.Call < op.Call }
		h := op.Handles[0]
		delayed := op == p.attempts[h][0] && slices.ContainsFunc(p.written[h], givenUp)
		if c.exempt(delayed, "an ordered push arrived after its node had given it up") {
			continue
		}
		if later := tried.add(d.ID, c.bodyOf(d)); later != 0 {
			c.violation("D5", "%s: message %d was tried at %v (%d), after message %d", p.queue, d.ID, op.Call, op.ID, later)
		}
	}
}

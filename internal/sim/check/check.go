package check

import (
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Violation is one violation of a rule.
type Violation struct {
	Rule string `json:"rule"` // for example "I5"
	Text string `json:"text"`
}

// String formats the violation as "I5: text".
func (v Violation) String() string { return v.Rule + ": " + v.Text }

// Report is what Check found.
type Report struct {
	Violations []Violation
	Truncated  int // number of violations omitted because their rule had maxPerRule already

	OK, Fail, Info int
	Messages       int // distinct messages that were delivered or acknowledged
	Deliveries     int

	Exemptions map[string]int // how often a rule was not applied, by reason
}

// maxPerRule limits the violations reported per rule, so that the report of a badly broken history stays readable.
const maxPerRule = 10

// scanSlack is how long after the end of its retention a message may still be delivered, because the leader scans for expired
// messages only every few seconds.
const scanSlack = 30 * time.Second

// Eps returns how much shorter than requested a lock or delay of length d may appear in true time. Cluster time runs at most 500 ppm
// fast, monotonic clocks differ by about 200 ppm, and times are truncated to milliseconds.
func Eps(d time.Duration) time.Duration { return time.Millisecond + d/1000 }

// Check verifies a history against all rules.
func Check(h *History) *Report {
	c := newChecker(h)
	c.checkIDsIncrease()
	c.checkHandlesIncrease()
	c.checkOrder()
	c.checkGroups()
	c.checkDeduplication()
	c.checkPublishes()
	c.checkSequences()
	for _, m := range c.order {
		c.checkIdentity(m)
		if c.uncertain(m.id) {
			continue
		}
		c.checkTransaction(m)
		c.checkLocks(m)
		c.checkLateDeletes(m)
		c.checkNoDeleteInPause(m)
		c.checkDequeueCounts(m)
		c.checkDelayAndRetention(m)
		c.checkDelayChanges(m)
		c.checkMessageChanges(m)
		c.checkSingleQueue(m)
		c.checkNotDeadEarly(m)
		c.checkRewinds(m)
		c.checkPurges(m)
		c.checkLoss(m)
	}
	c.checkPeeks()
	c.checkPauses()
	c.checkHandles()
	c.checkPushes()
	c.checkCounters()
	return c.report
}

type checker struct {
	h       *History
	report  *Report
	perRule map[string]int

	queues   map[string]*queue
	names    []string // of the queues, in order of first appearance
	byID     map[messageKey]*message
	order    []*message // in order of first appearance
	byBody   map[bodyKey]*sentBody
	byHandle map[handleKey]*delivery

	byDedupKey map[dedupKey]*dedupSends
	dedupOrder []*dedupSends // in order of first appearance

	fed           map[string]bool            // queues to which a subscription delivers
	subscriptions map[string][]*subscription // by topic
	topicClocks   map[string]topicClock      // by topic
}

// newChecker returns a checker that has indexed the history.
func newChecker(h *History) *checker {
	c := &checker{h: h, report: &Report{Exemptions: map[string]int{}}, perRule: map[string]int{}}
	c.index()
	return c
}

// sentBody is one body of a Send.
type sentBody struct {
	op    *Op
	id    api.MsgID // from the send's reply, or else from the first delivery
	delay time.Duration
	index int // in op.Bodies
	keys  api.MessageKeys
	dedup *dedupSends // nil if it has no deduplication id
}

type handleKey struct {
	queue  string
	handle api.Handle
}

// queue holds what the rules need to know about one queue.
type queue struct {
	name           string
	settings       []*Op           // the Sets that did not fail, in call order
	rewinds        []*Op           // that did not fail
	clears         []*Op           // that did not fail
	infoReceives   []time.Duration // call times of the receives with an unknown outcome or an Omission, sorted
	infoPrepares   int             // number of prepares with an unknown outcome
	unlocks        bool            // a receive with a visibility timeout of 0 may have taken effect
	statuses       []*Op
	drainUncertain bool          // the drain found a message that is in History.Uncertain
	drained        int           // messages received in the drain
	drainEnd       time.Duration // return time of the drain's last operation; 0 if there was no drain
	minID, maxID   api.MsgID     // seen in the drain

	requeued map[int64]bool // send times of delayed messages; a rewind goes by their due times, which are later

	pauses []*Op  // the pauses and resumes, whatever their outcome
	stops  []stop // in order

	groups     groupPolicy
	deliveries []*delivery
	clocks     map[uint8]*shardClock // by shard ordinal; see clockOf
}

// message is everything known about one message.
type message struct {
	id           api.MsgID
	op           *Op // the acknowledged Send or Prepare, or nil; a Resend may have got the acknowledgement
	decisions    []decisionResult
	delayChanges []*Op // including those that failed
	changes      []*Op // the ChangeMessages that did not fail
	body         string
	deliveries   []*delivery // sorted by queue, then by handle
}

// delivery is one message of one Receive, with the operations that used its handle.
type delivery struct {
	*Delivery
	op           *Op
	lateDeletes  []*Op // acknowledged deletes by receipt that may have come after later deliveries; see indexLateDelete
	deletes      []*Op // that were applied or have an unknown outcome
	deleted      *Op   // the first Delete that was applied
	maybeDeleted *Op   // a Delete with an unknown outcome
	overtakers   []*Op // the Late deletes of earlier deliveries, which may have ended this lock
	released     *Op   // a Release, or a ChangeMessage with Force, that did not fail
	changes      []*Op // the ChangeMessages that may have come after the delivery
	redrives     []*Op // the releases among them that may have found a failed message
	lateRedrives []*Op // those that may have come after the end of the retention
	lockChanges  []*Op // that neither failed nor rejected this handle
}

func (c *checker) violation(rule, format string, args ...any) {
	c.perRule[rule]++
	if c.perRule[rule] > maxPerRule {
		c.report.Truncated++
		return
	}
	c.report.Violations = append(c.report.Violations, Violation{rule, fmt.Sprintf(format, args...)})
}

// exempt returns applies, and counts the exemption if it is true.
func (c *checker) exempt(applies bool, reason string) bool {
	if applies {
		c.report.Exemptions[reason]++
	}
	return applies
}

// uncertain reports whether a message is in History.Uncertain, and counts that as an exemption.
func (c *checker) uncertain(id api.MsgID) bool {
	return c.exempt(c.h.Uncertain[id], "a forced failover has left a message uncertain")
}

func (c *checker) queue(name string) *queue {
	q := c.queues[name]
	if q == nil {
		q = &queue{name: name, clocks: map[uint8]*shardClock{}, requeued: map[int64]bool{}}
		c.queues[name] = q
		c.names = append(c.names, name)
	}
	return q
}

// index indexes the operations by queue, message and handle.
func (c *checker) index() {
	c.queues, c.byID = map[string]*queue{}, map[messageKey]*message{}
	c.byBody, c.byHandle = map[bodyKey]*sentBody{}, map[handleKey]*delivery{}
	c.byDedupKey = map[dedupKey]*dedupSends{}
	c.indexTopics()
	for _, op := range c.h.Ops {
		if op.Kind != Deliver {
			c.count(op)
		}
		switch op.Kind {
		case Publish:
			c.indexPublish(op)
		case Subscribe, Unsubscribe, Deliver:
		default:
			c.indexOp(op, c.queue(op.Queue))
		}
	}
	c.indexDedupMessages()
	for _, op := range c.h.Ops {
		switch op.Kind {
		case Delete, Release, ChangeVisibility:
			c.indexHandles(op)
		case Decide:
			c.indexDecisions(op)
		case ChangeDelay:
			c.indexDelayChange(op)
		}
	}
	for _, op := range c.h.Ops {
		if op.Kind == ChangeMessage {
			c.indexMessageChange(op)
		}
	}
	c.indexRedrives()
	c.indexPauses()
	for _, o := range c.h.Omissions {
		q := c.queue(o.Queue)
		q.infoReceives = append(q.infoReceives, o.Call)
	}
	for _, q := range c.queues {
		q.groups = q.guaranteedGroupPolicy()
		slices.Sort(q.infoReceives)
	}
	for _, m := range c.order {
		c.indexRequeued(m)
		sort.Slice(m.deliveries, func(i, j int) bool {
			a, b := m.deliveries[i], m.deliveries[j]
			return a.op.Queue < b.op.Queue || a.op.Queue == b.op.Queue && a.Handle < b.Handle
		})
	}
}

func (c *checker) count(op *Op) {
	switch op.Outcome {
	case OK:
		c.report.OK++
	case Fail:
		c.report.Fail++
	default:
		c.report.Info++
	}
}

func (c *checker) indexOp(op *Op, q *queue) {
	if op.Phase == PhaseDrain && op.Outcome == OK {
		q.drainEnd = max(q.drainEnd, op.Return)
	}
	if op.Kind == Resend {
		c.indexResend(op)
		return
	}
	if op.Kind == Send || op.Kind == Prepare {
		if op.Kind == Prepare && op.Outcome == Info {
			q.infoPrepares++
		}
		c.indexSend(op)
		return
	}
	if op.Outcome == Fail {
		return
	}
	switch op.Kind {
	case Receive:
		if op.Outcome == Info {
			q.infoReceives = append(q.infoReceives, op.Call)
		}
		q.unlocks = q.unlocks || op.Unlocked
		c.indexReceive(op, q)
	case Rewind:
		q.rewinds = append(q.rewinds, op)
	case Clear:
		q.clears = append(q.clears, op)
	case Set:
		q.settings = append(q.settings, op)
	case Status:
		if op.Outcome == OK {
			q.statuses = append(q.statuses, op)
		}
	}
}

func (c *checker) indexSend(op *Op) {
	for i, body := range op.Bodies {
		s := &sentBody{op: op, delay: op.Delay, index: i, keys: op.keysAt(i)}
		if i < len(op.Delays) {
			s.delay = op.Delays[i]
		}
		if op.Outcome == OK && i < len(op.IDs) {
			s.id = op.IDs[i]
		}
		if s.keys.DedupID != "" {
			c.indexDedupSend(s)
		} else if s.id != 0 {
			if m := c.message(c.scope(op.Queue), s.id); m.op != nil {
				c.violation("I4", "id %d was given to two messages, %.16q and %.16q", s.id, m.body, body)
			} else {
				m.op, m.body = op, body
			}
		}
		c.byBody[bodyKey{c.scope(op.Queue), body}] = s
	}
	if op.Outcome == OK && len(op.IDs) != len(op.Bodies) {
		c.violation("I4", "send %d of %d messages was answered with %d ids", op.ID, len(op.Bodies), len(op.IDs))
	}
}

// indexResend indexes the reply to a retried send, which may be the first reply that the producer got.
func (c *checker) indexResend(op *Op) {
	for i, body := range op.Bodies {
		s := c.byBody[bodyKey{c.scope(op.Queue), body}]
		if s == nil || op.Outcome != OK || i >= len(op.IDs) {
			continue
		}
		switch id := op.IDs[i]; {
		case s.id == 0:
			s.id = id
			if m := c.message(c.scope(op.Queue), id); m.op == nil {
				m.op, m.body = s.op, body // it was stored at some time after the original call
			}
		case s.id != id:
			c.violation("S1", "%s: send %d of %.16q was answered with id %d, its repetition %d with %d", op.Queue, s.op.ID, body, s.id, op.ID, id)
		}
	}
}

// message returns the message with this id, and creates it if necessary.
func (c *checker) message(scope string, id api.MsgID) *message {
	key := messageKey{scope, id}
	m := c.byID[key]
	if m == nil {
		m = &message{id: id}
		c.byID[key] = m
		c.order = append(c.order, m)
		c.report.Messages++
	}
	return m
}

func (c *checker) indexReceive(op *Op, q *queue) {
	if op.Max > 0 && len(op.Messages) > op.Max {
		c.violation("I2", "receive %d asked for %d messages and got %d", op.ID, op.Max, len(op.Messages))
	}
	for i := range op.Messages {
		d := &delivery{Delivery: &op.Messages[i], op: op}
		c.report.Deliveries++
		key := handleKey{op.Queue, d.Handle}
		if other := c.byHandle[key]; other != nil {
			c.violation("I6", "%s: handle %d was given out twice, for messages %d and %d", op.Queue, d.Handle, other.ID, d.ID)
		}
		c.byHandle[key], q.deliveries = d, append(q.deliveries, d)
		m := c.message(c.scopeOf(d.Delivery, op.Queue), d.ID)
		again := m.drainedFrom(op.Queue)
		m.deliveries = append(m.deliveries, d)
		if op.Phase == PhaseDrain && !again {
			if q.drained == 0 || d.ID < q.minID {
				q.minID = d.ID
			}
			q.maxID = max(q.maxID, d.ID)
			q.drained++
			q.drainUncertain = q.drainUncertain || c.h.Uncertain[d.ID]
		}
	}
}

// drainedFrom reports whether the drain has found the message in this queue.
func (m *message) drainedFrom(queue string) bool {
	return slices.ContainsFunc(m.deliveries, func(d *delivery) bool { return d.op.Phase == PhaseDrain && d.op.Queue == queue })
}

// indexHandles attaches a Delete, Release or ChangeVisibility to the deliveries whose handles it uses.
func (c *checker) indexHandles(op *Op) {
	if op.Outcome == Fail {
		return
	}
	for i, h := range op.Handles {
		d := c.byHandle[handleKey{op.Queue, h}]
		done := op.Outcome == OK && i < len(op.Done) && op.Done[i]
		if d != nil && op.Kind == Delete && (done || op.Outcome == Info) {
			d.deletes = append(d.deletes, op)
		}
		switch {
		case d == nil && done && op.Kind != Release:
			c.violation("I6", "%s: %s %d: handle %d, which nobody was given, was accepted", op.Queue, op.Kind, op.ID, h)
		case d == nil:
		case op.Kind == Release:
			d.released = op
		case op.Kind == ChangeVisibility:
			if done || op.Outcome == Info {
				d.lockChanges = append(d.lockChanges, op)
			}
		case op.ByReceipt && (done || op.Outcome == Info) && c.indexLateDelete(op, d):
		case op.Outcome == Info:
			d.maybeDeleted = op
		case done && d.deleted == nil:
			d.deleted = op
		}
	}
}

// jumpedAhead returns how far cluster time jumped ahead between two moments of true time.
func (c *checker) jumpedAhead(from, to time.Duration) time.Duration {
	var sum time.Duration
	for _, j := range c.h.Jumps {
		if j.At >= from && j.At <= to {
			sum += j.Ahead
		}
	}
	return sum
}

// retention returns the shortest and the longest retention that the queue ever had.
func (q *queue) retention() (shortest, longest time.Duration) {
	for i, s := range q.settings {
		r := s.Settings.Retention
		if i == 0 || r < shortest {
			shortest = r
		}
		longest = max(longest, r)
	}
	return shortest, longest
}

// clearedSince reports whether a Clear may have taken effect after t.
func (q *queue) clearedSince(t time.Duration) bool {
	return slices.ContainsFunc(q.clears, func(op *Op) bool { return op.LatestEffect() >= t })
}

// rewoundSince reports whether a Rewind that covers the send time enqueued may have taken effect after t.
func (q *queue) rewoundSince(t time.Duration, enqueued int64) bool {
	return q.rewoundFrom(t, enqueued) < Never
}

// restorableFrom returns the time from which a rewind undoes del, an acknowledged delete of d. A rewind
// of a FIFO queue also covers the messages in flight.
func (c *checker) restorableFrom(d *delivery, del *Op) time.Duration {
	if c.queue(d.op.Queue).groups.fifo {
		return d.op.Call
	}
	return del.Call
}

// rewoundFrom returns the earliest call time of the Rewinds that rewoundSince looks for, or Never.
func (q *queue) rewoundFrom(t time.Duration, enqueued int64) time.Duration {
	first := Never
	for _, op := range q.rewinds {
		if op.Return >= t && (op.To <= enqueued || q.requeued[enqueued]) {
			first = min(first, op.Call)
		}
	}
	return first
}

// moves reports whether jobs may have moved messages out of the queue.
func (q *queue) moves() bool {
	return slices.ContainsFunc(q.settings, func(op *Op) bool { return op.Settings.Moves })
}

// deadLetters reports whether the queue ever had a dead-letter policy.
func (q *queue) deadLetters() bool {
	return slices.ContainsFunc(q.settings, func(s *Op) bool { return s.Settings.DeadLetter != "" })
}

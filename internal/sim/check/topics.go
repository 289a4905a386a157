package check

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A publish is checked as if it were a send to the queue of every matching subscription. So each queue must get its own copy, and
// all rules of queues apply: no message is lost, none arrives that does not match, and none arrives twice. The same message is in
// several such queues, so the queue's name is part of the message's key.
//
// In addition, a publish must be rejected, with the right error, exactly if it matches no subscription.
// The deduplication of a topic is checked as that of each queue (dedup.go).
//
//	P1 a publish that matches a subscription is not rejected
//	P2 a publish that matches no subscription is rejected, unless it allows unmatched messages
//	P3 a message of a FIFO topic has one sequence number, which is above those of the messages that were acknowledged before it
//	P4 a publish that reports unmatched messages gives the id 0 to exactly those

// scope returns the queue's part of a message key: the name of a queue to which a subscription delivers, and "" for other queues.
func (c *checker) scope(queue string) string {
	if c.fed[queue] {
		return queue
	}
	return ""
}

// scopeOf returns the scope of a delivered message. A dead letter has the scope of its source queue, because several queues may
// share a dead-letter queue.
func (c *checker) scopeOf(d *Delivery, queue string) string {
	if d.From != "" {
		return c.scope(d.From)
	}
	return c.scope(queue)
}

type messageKey struct {
	scope string
	id    api.MsgID
}

type bodyKey struct{ scope, body string }

// subscription is a Subscription with the operation that ended it.
type subscription struct {
	*Subscription
	end *Op // the Unsubscribe that did not fail, or nil
}

// existedThroughout reports whether the subscription certainly existed during the whole operation. mayHaveExisted reports whether it
// may have existed during any part of it.
func (s *subscription) existedThroughout(op *Op) bool { return s.end == nil || s.end.Call > op.Return }

func (s *subscription) mayHaveExisted(op *Op) bool { return s.end == nil || s.end.Return >= op.Call }

// matches reports whether the subscription's filter matches message i of a publish.
func (s *subscription) matches(op *Op, i int) bool {
	if s.Inactive || !strings.Contains(op.Bodies[i], s.BodyContains) {
		return false
	}
	if s.RequiresHeaders && (len(op.HasHeaders) == 0 || !op.HasHeaders[i]) {
		return false
	}
	return len(s.Tags) == 0 || slices.ContainsFunc(s.Tags, func(tag string) bool { return slices.Contains(op.Tags, tag) })
}

// indexTopics finds the subscriptions, the queues to which they deliver, and the topics' clocks.
func (c *checker) indexTopics() {
	c.fed, c.subscriptions = map[string]bool{}, map[string][]*subscription{}
	c.topicClocks = map[string]topicClock{}
	for _, op := range c.h.Ops {
		switch {
		case op.Kind == Set && op.Settings.Fed:
			c.fed[op.Queue] = true
		case op.Kind == Publish && op.Outcome == OK && op.TopicTime != 0:
			c.topicClocks[op.Queue] = append(c.topicClocks[op.Queue], op)
		case op.Kind == Subscribe && op.Outcome == OK:
			c.subscriptions[op.Queue] = append(c.subscriptions[op.Queue], &subscription{Subscription: op.Subscription})
		case op.Kind == Unsubscribe && op.Outcome != Fail:
			for _, s := range c.subscriptions[op.Queue] {
				if s.Name == op.Subscription.Name && s.end == nil {
					s.end = op
				}
			}
		}
	}
	for _, clock := range c.topicClocks {
		slices.SortStableFunc(clock, func(a, b *Op) int { return cmp.Compare(a.Return, b.Return) })
	}
}

// spansFailover reports whether a forced failover of its topic lay between the call and the return of a publish.
func (c *checker) spansFailover(publish *Op) bool {
	return slices.ContainsFunc(c.h.Failovers, func(f Failover) bool {
		return f.Topic == publish.Queue && publish.Call <= f.To && f.From <= publish.Return
	})
}

// indexPublish indexes a publish as one send for each matching subscription.
func (c *checker) indexPublish(op *Op) {
	for _, s := range c.subscriptions[op.Queue] {
		send := &Op{ID: op.ID, Client: op.Client, Kind: Send, Queue: s.Queue, Phase: op.Phase, Call: op.Call, Return: op.Return, Outcome: op.Outcome}
		send.Session = op.Session
		send.publish = op
		if op.Outcome == OK && s.end != nil { // undelivered messages are discarded with the subscription
			send.Outcome, send.Return = Info, Never
		}
		for i, body := range op.Bodies {
			if !s.matches(op, i) || !s.mayHaveExisted(op) {
				continue
			}
			send.Bodies, send.Keys = append(send.Bodies, body), append(send.Keys, op.keysAt(i))
			if send.Outcome == OK {
				send.IDs = append(send.IDs, op.IDs[i])
			}
		}
		if len(send.Bodies) > 0 {
			c.indexSend(send)
		}
	}
}

// checkPublishes checks that exactly the right publishes were rejected (P1, P2).
func (c *checker) checkPublishes() {
	for _, op := range c.h.Ops {
		if op.Kind == Publish && op.Outcome != Info {
			c.checkPublish(op)
		}
		if op.ReportUnmatched && op.Outcome == OK {
			c.checkReportedUnmatched(op)
		}
	}
}

// checkReportedUnmatched checks P4.
func (c *checker) checkReportedUnmatched(op *Op) {
	for i, id := range op.IDs {
		wanted, mayBeWanted := false, false
		for _, s := range c.subscriptions[op.Queue] {
			wanted = wanted || (s.matches(op, i) && s.existedThroughout(op))
			mayBeWanted = mayBeWanted || (s.matches(op, i) && s.mayHaveExisted(op))
		}
		if (id == 0 && wanted) || (id != 0 && !mayBeWanted) {
			c.violation("P4", "%s: message %d of publish %d got the id %d; a subscription wanted it: %t",
				op.Queue, i, op.ID, id, wanted)
		}
	}
}

// allMatched reports whether each message of the publish matches a subscription for which exists returns true.
func (c *checker) allMatched(op *Op, exists func(*subscription, *Op) bool) bool {
	for i := range op.Bodies {
		if !slices.ContainsFunc(c.subscriptions[op.Queue], func(s *subscription) bool { return exists(s, op) && s.matches(op, i) }) {
			return false
		}
	}
	return true
}

func (c *checker) checkPublish(op *Op) {
	var existing *subscription // a subscription that certainly existed
	mayExist := false
	for _, s := range c.subscriptions[op.Queue] {
		mayExist = mayExist || s.mayHaveExisted(op)
		if s.existedThroughout(op) {
			existing = s
		}
	}
	wanted, mayBeWanted := c.allMatched(op, (*subscription).existedThroughout), c.allMatched(op, (*subscription).mayHaveExisted)
	switch {
	case op.Refused == NoMatch && op.AllowUnmatched:
		c.violation("P1", "%s: publish %d allows unmatched messages, and was rejected because of one", op.Queue, op.ID)
	case op.Outcome == OK && !mayBeWanted && !op.AllowUnmatched && len(op.Sequences) == 0: // a duplicate needs no subscription
		c.violation("P2", "%s: publish %d with tags %v was confirmed, and no subscription wanted it", op.Queue, op.ID, op.Tags)
	case op.Refused == NoSubscription && existing != nil:
		c.violation("P1", "%s: publish %d was told that there is no subscription, and there was %s", op.Queue, op.ID, existing.Name)
	case op.Refused == NoMatch && wanted:
		c.violation("P1", "%s: publish %d with tags %v was told that nobody wants it, and somebody did", op.Queue, op.ID, op.Tags)
	case op.Refused == NoMatch && !mayExist:
		c.violation("P2", "%s: publish %d was told that nobody wants it, and there was no subscription at all", op.Queue, op.ID)
	}
}

// numberedMessage is a message of a FIFO topic.
type numberedMessage struct {
	topic        string
	id           api.MsgID
	sequence     uint64
	firstCall    time.Duration // of any publish with its deduplication id
	acknowledged time.Duration // when the first reply with its id returned
}

// checkSequences checks the sequence numbers in the replies of FIFO topics (P3).
func (c *checker) checkSequences() {
	messages := c.numberedMessages()
	for _, m := range messages {
		for _, earlier := range messages {
			if earlier != m && earlier.topic == m.topic && (earlier.sequence == m.sequence || earlier.acknowledged < m.firstCall && earlier.sequence > m.sequence) {
				c.violation("P3", "%s: message %d has the sequence number %d, but message %d had %d before", m.topic, m.id, m.sequence, earlier.id, earlier.sequence)
				return
			}
		}
	}
}

// numberedMessages lists the messages that FIFO topics have acknowledged. It checks that all replies with one id have the same number.
func (c *checker) numberedMessages() (messages []*numberedMessage) {
	firstCalls, byID := map[dedupKey]time.Duration{}, map[api.MsgID]*numberedMessage{}
	for _, op := range c.h.Ops {
		for i := 0; i < len(op.Keys) && op.Kind == Publish; i++ {
			key := dedupKey{queue: op.Queue, id: op.Keys[i].DedupID}
			if _, seen := firstCalls[key]; !seen {
				firstCalls[key] = op.Call
			}
			if op.Outcome != OK || len(op.Sequences) == 0 {
				continue
			}
			m := byID[op.IDs[i]]
			if m == nil {
				m = &numberedMessage{op.Queue, op.IDs[i], op.Sequences[i], firstCalls[key], op.Return}
				byID[m.id], messages = m, append(messages, m)
			}
			m.acknowledged = min(m.acknowledged, op.Return)
			if m.sequence != op.Sequences[i] {
				c.violation("P3", "%s: message %d has the sequence numbers %d and %d", op.Queue, m.id, m.sequence, op.Sequences[i])
			}
		}
	}
	return messages
}

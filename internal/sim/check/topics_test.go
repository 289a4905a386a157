package check

import (
	"slices"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// newTopicBuilder starts a history with a topic t and two subscriptions. Each subscription has its name as its tag, and delivers to
// a queue of that name.
func newTopicBuilder() *historyBuilder {
	st := newBuilder(Settings{})
	for _, name := range []string{"red", "blue"} {
		st.add(&Op{Kind: Set, Queue: name, Settings: &Settings{Retention: time.Hour, Fed: true}}, OK)
		st.add(&Op{Kind: Subscribe, Queue: "t", Call: 2 * ms, Subscription: &Subscription{Name: name, Queue: name, Tags: []string{name}}}, OK)
	}
	return st
}

func (st *historyBuilder) publish(at time.Duration, body string, tags ...string) *Op {
	st.slot++
	op := st.add(&Op{Kind: Publish, Queue: "t", Call: at, Bodies: []string{body}, Tags: tags}, OK)
	op.IDs = []api.MsgID{api.MsgID(st.slot)}
	return op
}

// publishNumbered publishes a message that matches no subscription to a FIFO topic. Its deduplication id is its body.
func (st *historyBuilder) publishNumbered(at time.Duration, body string, sequence uint64) *Op {
	op := st.publish(at, body, "green")
	op.AllowUnmatched, op.Keys, op.Sequences = true, []api.MessageKeys{{GroupID: "g", DedupID: body}}, []uint64{sequence}
	return op
}

// publishReporting publishes a message, and asks whether it is unmatched.
func (st *historyBuilder) publishReporting(at time.Duration, tag string, reportedUnmatched bool) {
	op := st.publish(at, "to "+tag, tag)
	op.AllowUnmatched = true
	op.ReportUnmatched = true
	if reportedUnmatched {
		op.IDs[0] = 0
	}
}

// repeatIDAfter publishes a message with a deduplication id, another message when the topic's time has advanced by
// elapsed, and then a duplicate of the first. The window is one second.
func (st *historyBuilder) repeatIDAfter(elapsed time.Duration) {
	for _, op := range st.Ops {
		if op.Kind == Set && op.Settings.Fed {
			op.Settings.DedupWindow = time.Second
		}
	}
	first := st.publish(10*ms, "a", "red")
	first.Keys = []api.MessageKeys{{DedupID: "x"}}
	first.TopicTime = 5000
	st.publish(2*time.Second, "b", "blue").TopicTime = first.TopicTime + elapsed.Milliseconds()
	duplicate := st.publish(3*time.Second, "c", "red")
	duplicate.Keys = first.Keys
	duplicate.IDs = first.IDs
}

// storeTwiceInSession publishes in a session from 100 to 200 ms. The message also arrives with another, uncertain id.
func (st *historyBuilder) storeTwiceInSession(failover Failover) {
	p := st.publish(100*ms, "a", "red")
	p.Session = true
	p.Return = 200 * ms
	st.Uncertain = map[api.MsgID]bool{99: true}
	st.Failovers = []Failover{failover}
	st.empty("red", p, &Op{IDs: []api.MsgID{99}, Bodies: p.Bodies, Call: p.Call})
}

// firstSubscription returns the subscription "red".
func (st *historyBuilder) firstSubscription() *Subscription {
	return st.Ops[slices.IndexFunc(st.Ops, func(op *Op) bool { return op.Kind == Subscribe })].Subscription
}

func (st *historyBuilder) refused(at time.Duration, why string, tags ...string) {
	st.add(&Op{Kind: Publish, Queue: "t", Call: at, Bodies: []string{"refused"}, Tags: tags, Refused: why}, Fail)
}

func (st *historyBuilder) unsubscribe(at time.Duration, name string, o Outcome) {
	st.add(&Op{Kind: Unsubscribe, Queue: "t", Call: at, Subscription: &Subscription{Name: name}}, o)
}

// empty drains the published messages from a queue, and then finds the queue empty.
func (st *historyBuilder) empty(queue string, published ...*Op) {
	for i, p := range published {
		st.drainFrom(time.Second+time.Duration(i)*10*ms, queue, p)
	}
	st.emptyReceive(2*time.Second, queue)
}

func (st *historyBuilder) drainFrom(at time.Duration, queue string, p *Op) *Op {
	r := st.receive(at, p, 0, 1)
	r.Queue, r.Phase = queue, PhaseDrain
	st.delete(at+3*ms, r).Phase = PhaseDrain
	return r
}

// drainDead drains a dead letter of the given source queue from the dead-letter queue.
func (st *historyBuilder) drainDead(at time.Duration, from string, p *Op) {
	st.drainFrom(at, "dead", p).Messages[0].From = from
}

// shareDeadLetterQueue gives both subscriptions the same dead-letter queue, which gets a message after one attempt.
func (st *historyBuilder) shareDeadLetterQueue() {
	for _, op := range st.Ops {
		if op.Kind == Set && op.Settings.Fed {
			op.Settings.DeadLetter, op.Settings.MaxReceives = "dead", 1
		}
	}
}

func topicHistory(f func(st *historyBuilder)) func() *historyBuilder {
	return func() *historyBuilder {
		st := newTopicBuilder()
		f(st)
		return st
	}
}

func badTopics() []badHistory {
	row := func(rule, name string, f func(st *historyBuilder)) badHistory {
		return badHistory{rule, name, topicHistory(f)}
	}
	return []badHistory{
		row("I1", "one of two subscriptions gets nothing", func(st *historyBuilder) {
			p := st.publish(10*ms, "a", "red", "blue")
			st.empty("red", p)
			st.empty("blue")
		}),
		row("I2", "a subscription gets what it does not want", func(st *historyBuilder) {
			p := st.publish(10*ms, "a", "red")
			st.empty("red", p)
			st.empty("blue", p)
		}),
		row("I3", "what was refused comes all the same", func(st *historyBuilder) {
			st.refused(10*ms, NoMatch, "red")
			st.empty("red", &Op{IDs: []api.MsgID{9}, Bodies: []string{"refused"}, Call: 10 * ms})
		}),
		row("I7", "a second copy", func(st *historyBuilder) {
			p := st.publish(10*ms, "a", "red")
			st.empty("red", p, p)
		}),
		row("I2", "published after the end of the subscription", func(st *historyBuilder) {
			st.unsubscribe(5*ms, "red", OK)
			st.empty("red", st.publish(10*ms, "a", "red", "blue"))
		}),
		row("I1", "of two that gave up to one queue, one message is there", func(st *historyBuilder) {
			st.shareDeadLetterQueue()
			p := st.publish(10*ms, "a", "red", "blue")
			st.receive(20*ms, p, 0, 1).Queue = "red"
			st.receive(20*ms, p, 0, 1).Queue = "blue"
			st.drainDead(time.Second, "red", p)
			for _, queue := range []string{"red", "blue", "dead"} {
				st.emptyReceive(2*time.Second, queue)
			}
		}),
		row("I2", "a dead letter of a subscription that did not want it", func(st *historyBuilder) {
			st.shareDeadLetterQueue()
			st.drainDead(time.Second, "blue", st.publish(10*ms, "a", "red"))
		}),
		row("P1", "no subscription, and there are two", func(st *historyBuilder) { st.refused(10*ms, NoSubscription, "red") }),
		row("P1", "nobody wants it, and one does", func(st *historyBuilder) { st.refused(10*ms, NoMatch, "red") }),
		row("P1", "one ends later", func(st *historyBuilder) {
			st.refused(10*ms, NoMatch, "red")
			st.unsubscribe(20*ms, "red", OK)
		}),
		row("I2", "an inactive subscription gets a message", func(st *historyBuilder) {
			st.firstSubscription().Inactive = true
			st.empty("red", st.publish(10*ms, "a", "red", "blue"))
		}),
		row("I2", "a subscription gets a body that its policy does not accept", func(st *historyBuilder) {
			st.firstSubscription().BodyContains = "b"
			st.empty("red", st.publish(10*ms, "a", "red", "blue"))
		}),
		row("P1", "rejected although unmatched messages are allowed", func(st *historyBuilder) {
			st.refused(10*ms, NoMatch, "green")
			st.Ops[len(st.Ops)-1].AllowUnmatched = true
		}),
		row("P3", "a later message has a lower sequence number", func(st *historyBuilder) {
			st.publishNumbered(10*ms, "a", 2)
			st.publishNumbered(20*ms, "b", 1)
		}),
		row("P3", "two messages have one sequence number", func(st *historyBuilder) {
			st.publishNumbered(10*ms, "a", 1)
			st.publishNumbered(10*ms, "b", 1)
		}),
		row("P3", "a duplicate has another sequence number", func(st *historyBuilder) {
			first := st.publishNumbered(10*ms, "a", 1)
			st.publishNumbered(20*ms, "a", 2).IDs = first.IDs
		}),
		row("P4", "a wanted message is reported as unmatched", func(st *historyBuilder) {
			st.publishReporting(10*ms, "red", true)
		}),
		row("P4", "an unmatched message is not reported", func(st *historyBuilder) {
			st.publishReporting(10*ms, "green", false)
		}),
		row("P4", "a message for an ended subscription is not reported", func(st *historyBuilder) {
			st.unsubscribe(5*ms, "red", OK)
			st.publishReporting(10*ms, "red", false)
		}),
		row("U2", "an id outlives the topic's window", func(st *historyBuilder) { st.repeatIDAfter(time.Second) }),
		row("S1", "a publish is stored twice after a failover", func(st *historyBuilder) {
			st.storeTwiceInSession(Failover{"t", 50 * ms, 90 * ms})
		}),
		row("S1", "a publish is stored twice before a failover", func(st *historyBuilder) {
			st.storeTwiceInSession(Failover{"t", 210 * ms, 300 * ms})
		}),
		row("S1", "a publish is stored twice during the failover of another topic", func(st *historyBuilder) {
			st.storeTwiceInSession(Failover{"other", 150 * ms, 150 * ms})
		}),
		row("P2", "confirmed, and nobody wants it", func(st *historyBuilder) { st.publish(10*ms, "a", "green") }),
		row("P2", "confirmed, and the only one who did has left", func(st *historyBuilder) {
			st.unsubscribe(5*ms, "red", OK)
			st.publish(10*ms, "a", "red")
		}),
		row("P2", "nobody wants it instead of no subscription", func(st *historyBuilder) {
			st.unsubscribe(5*ms, "red", OK)
			st.unsubscribe(5*ms, "blue", OK)
			st.refused(10*ms, NoMatch, "red")
		}),
	}
}

func TestGoodTopicsPass(t *testing.T) {
	for name, f := range map[string]func(st *historyBuilder){
		"to each that wants it": func(st *historyBuilder) {
			a, b := st.publish(10*ms, "a", "red", "blue"), st.publish(20*ms, "b", "blue")
			st.empty("red", a)
			st.empty("blue", a, b)
		},
		"given up to one queue by both": func(st *historyBuilder) {
			st.shareDeadLetterQueue()
			p := st.publish(10*ms, "a", "red", "blue")
			st.receive(20*ms, p, 0, 1).Queue = "red"
			st.receive(20*ms, p, 0, 1).Queue = "blue"
			st.drainDead(time.Second, "red", p)
			st.drainDead(1100*ms, "blue", p)
			for _, queue := range []string{"red", "blue", "dead"} {
				st.emptyReceive(2*time.Second, queue)
			}
		},
		"a duplicate has the sequence number of the first message": func(st *historyBuilder) {
			first := st.publishNumbered(10*ms, "a", 1)
			st.publishNumbered(20*ms, "b", 3)
			st.publishNumbered(30*ms, "a", 1).IDs = first.IDs
		},
		"exactly the unmatched message is reported": func(st *historyBuilder) {
			st.publishReporting(10*ms, "red", false)
			st.publishReporting(20*ms, "green", true)
		},
		"an id lasts while the topic's time lags": func(st *historyBuilder) { st.repeatIDAfter(999 * ms) },
		"a publish is stored twice during a failover": func(st *historyBuilder) {
			st.storeTwiceInSession(Failover{"t", 150 * ms, 150 * ms})
		},
		"refused when nobody wants it": func(st *historyBuilder) { st.refused(10*ms, NoMatch, "green") },
		"refused when all have left": func(st *historyBuilder) {
			st.unsubscribe(5*ms, "red", OK)
			st.unsubscribe(5*ms, "blue", OK)
			st.refused(10*ms, NoSubscription, "red")
		},
		"one that leaves at that time may have it or not": func(st *historyBuilder) {
			st.unsubscribe(10*ms, "red", OK)
			st.publish(10*ms, "a", "red")
			st.refused(11*ms, NoMatch, "red")
			st.empty("red")
		},
		"one of which nobody knows whether it has left": func(st *historyBuilder) {
			st.unsubscribe(5*ms, "red", Info)
			p := st.publish(10*ms, "a", "red")
			st.refused(20*ms, NoMatch, "red")
			st.empty("red", p)
		},
	} {
		if report := Check(&topicHistory(f)().History); len(report.Violations) > 0 {
			t.Errorf("%s: false alarm: %v", name, report.Violations)
		}
	}
}

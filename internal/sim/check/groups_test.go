package check

import (
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

var (
	fifo    = Settings{FIFO: true}
	limited = Settings{MaxInFlightPerGroup: 2}
	backoff = Settings{RetryDelay: 200 * ms, MaxRetryDelay: 500 * ms}
	dedup   = Settings{DedupWindow: time.Second}
)

// sendTo sends messages to a group.
func (st *historyBuilder) sendTo(at time.Duration, group string, bodies ...string) *Op {
	op := st.send(at, bodies...)
	for range bodies {
		op.Keys = append(op.Keys, api.MessageKeys{GroupID: group})
	}
	return op
}

// receiveAll delivers all messages of a send in one reply, by the rules of SQS.
func (st *historyBuilder) receiveAll(at time.Duration, send *Op, count int) *Op {
	op := st.receive(at, send, 0, count)
	op.SQSRules, op.Max = true, len(send.IDs)
	for i := 1; i < len(send.IDs); i++ {
		st.handle++
		d := op.Messages[0]
		d.ID, d.Body, d.Handle = send.IDs[i], send.Bodies[i], st.handle
		op.Messages = append(op.Messages, d)
	}
	return op
}

// sendWithID sends one message with a deduplication id. If original is not nil, the reply has the id of that send.
func (st *historyBuilder) sendWithID(at time.Duration, id, body string, original *Op) *Op {
	op := st.send(at, body)
	op.Keys = []api.MessageKeys{{DedupID: id}}
	if original != nil {
		op.IDs = original.IDs
	}
	return op
}

func loseReply(op *Op) { op.Outcome, op.Return = Info, Never }

func badGroups() []badHistory {
	return []badHistory{
		badWith("G1", "the first delete frees the group", fifo, func(st *historyBuilder, _ *Op) {
			batch, next := st.sendTo(20*ms, "g", "b", "c"), st.sendTo(25*ms, "g", "d")
			st.delete(40*ms, st.receiveAll(30*ms, batch, 1))
			st.receive(50*ms, next, 0, 1)
		}),
		badWith("G1", "two messages without the rules of SQS", fifo, func(st *historyBuilder, _ *Op) {
			st.receiveAll(30*ms, st.sendTo(20*ms, "g", "b", "c"), 1).SQSRules = false
		}),
		badWith("G1", "messages without a group id are a group too", fifo, func(st *historyBuilder, s *Op) {
			st.receive(20*ms, s, 0, 1)
			st.receive(30*ms, st.send(10*ms, "b"), 0, 1)
		}),
		badWith("G2", "a later send comes first", fifo, func(st *historyBuilder, s *Op) {
			st.delete(40*ms, st.receive(30*ms, st.send(20*ms, "b"), 0, 1))
			st.receive(50*ms, s, 0, 1)
		}),
		badWith("G2", "a batch is reversed", fifo, func(st *historyBuilder, _ *Op) {
			batch := st.sendTo(20*ms, "g", "b", "c")
			st.delete(40*ms, st.receive(30*ms, batch, 1, 1))
			st.receive(50*ms, batch, 0, 1)
		}),
		badWith("G2", "a message passes an extended lock", fifo, func(st *historyBuilder, s *Op) {
			r := st.receive(20*ms, s, 0, 1)
			st.setVisibility(30*ms, r, time.Second)
			st.receive(200*ms, st.send(40*ms, "b"), 0, 1)
			st.delete(300*ms, r)
		}),
		badWith("G2", "dead letters change places", Settings{FIFO: true, PassesOnInOrder: true, DeadLetter: "dead", Moves: true}, func(st *historyBuilder, s *Op) {
			st.Ops[1].Settings.FIFO = true
			st.delete(50*ms, st.receiveDeadLetter(40*ms, st.send(20*ms, "b"), 30*ms, 1))
			st.receiveDeadLetter(60*ms, s, 30*ms, 1)
		}),
		badWith("G5", "a delivery has another number than its send", fifo, func(st *historyBuilder, s *Op) {
			s.Orders = []uint64{7}
			st.receive(20*ms, s, 0, 1).Messages[0].Order = 8
		}),
		badWith("G5", "the numbers fall", fifo, func(st *historyBuilder, s *Op) {
			first := st.receive(20*ms, s, 0, 1)
			st.delete(30*ms, first)
			first.Messages[0].Order = 8
			st.receive(50*ms, st.send(40*ms, "b"), 0, 1).Messages[0].Order = 7
		}),
		badWith("G3", "in one reply", limited, func(st *historyBuilder, _ *Op) {
			st.receiveAll(30*ms, st.sendTo(20*ms, "g", "b", "c", "d"), 1)
		}),
		badWith("G3", "in two replies", limited, func(st *historyBuilder, _ *Op) {
			st.receiveAll(30*ms, st.sendTo(20*ms, "g", "b", "c"), 1)
			st.receive(50*ms, st.sendTo(40*ms, "g", "d"), 0, 1)
		}),
	}
}

func goodGroups() []goodHistory {
	return []goodHistory{
		good("groups run in parallel", fifo, func(st *historyBuilder, s *Op) {
			st.receive(30*ms, st.sendTo(20*ms, "g", "b"), 0, 1)
			st.receive(40*ms, s, 0, 1)
		}),
		good("a returned first message comes while the second is locked", fifo, func(st *historyBuilder, _ *Op) {
			batch := st.sendTo(20*ms, "g", "b", "c")
			st.setVisibility(40*ms, st.receiveAll(30*ms, batch, 1), 0)
			st.receive(50*ms, batch, 0, 2)
		}),
		good("a batch comes again when its locks have ended", fifo, func(st *historyBuilder, _ *Op) {
			batch := st.sendTo(20*ms, "g", "b", "c")
			st.receiveAll(30*ms, batch, 1)
			st.receiveAll(200*ms, batch, 2)
		}),
		good("a delete with an unknown outcome frees the group", fifo, func(st *historyBuilder, s *Op) {
			loseReply(st.delete(30*ms, st.receive(20*ms, s, 0, 1)))
			st.receive(50*ms, st.send(40*ms, "b"), 0, 1)
		}),
		good("a clear frees the group", fifo, func(st *historyBuilder, s *Op) {
			st.receive(20*ms, s, 0, 1)
			st.clear(30*ms, "q")
			st.receive(50*ms, st.send(40*ms, "b"), 0, 1)
		}),
		good("a send with an unknown outcome is stored late", fifo, func(st *historyBuilder, s *Op) {
			loseReply(s)
			st.delete(40*ms, st.receive(30*ms, st.send(20*ms, "b"), 0, 1))
			st.receive(50*ms, s, 0, 1)
		}),
		good("a rewind restarts the order", Settings{FIFO: true, Rewind: time.Hour}, func(st *historyBuilder, s *Op) {
			st.delete(30*ms, st.receive(20*ms, s, 0, 1))
			st.delete(60*ms, st.receive(50*ms, st.send(40*ms, "b"), 0, 1))
			st.rewind(70*ms, 0)
			st.receive(80*ms, s, 0, 1)
		}),
		good("a repeated receive returns an old handle", fifo, func(st *historyBuilder, s *Op) {
			repeated := st.receive(50*ms, s, 0, 1)
			repeated.FirstCall = 20 * ms
			st.receive(40*ms, st.sendTo(30*ms, "g", "b"), 0, 1)
		}),
		good("each priority has its own limit", limited, func(st *historyBuilder, _ *Op) {
			batch := st.sendTo(20*ms, "g", "b", "c", "d")
			batch.Keys[0].Priority = api.PriorityHigh
			st.receiveAll(30*ms, batch, 1)
		}),
		good("messages without a group id have no limit", limited, func(st *historyBuilder, _ *Op) {
			st.receiveAll(30*ms, st.send(20*ms, "b", "c", "d"), 1)
		}),
	}
}

func badBackoffs() []badHistory {
	return []badHistory{
		badWith("B1", "no pause after the lock", backoff, func(st *historyBuilder, s *Op) {
			st.receive(20*ms, s, 0, 1)
			st.receive(319*ms, s, 0, 2)
		}),
		badWith("B1", "the pause does not double", backoff, func(st *historyBuilder, s *Op) {
			st.receive(20*ms, s, 0, 1)
			st.receive(400*ms, s, 0, 2)
			st.receive(800*ms, s, 0, 3)
		}),
		badWith("B1", "no pause after a lock was ended", backoff, func(st *historyBuilder, s *Op) {
			st.setVisibility(30*ms, st.receive(20*ms, s, 0, 1), 0)
			st.receive(200*ms, s, 0, 2)
		}),
		badWith("I6", "a delete in the pause", backoff, func(st *historyBuilder, s *Op) {
			r := st.receive(20*ms, s, 0, 1)
			st.receive(130*ms, st.send(30*ms, "b"), 0, 1)
			st.delete(140*ms, r)
		}),
	}
}

func goodBackoffs() []goodHistory {
	return []goodHistory{
		good("the pause doubles up to its limit", backoff, func(st *historyBuilder, s *Op) {
			for i, at := range []time.Duration{20 * ms, 320 * ms, 820 * ms, 1420 * ms} {
				st.receive(at, s, 0, i+1)
			}
		}),
		good("a release has no pause", backoff, func(st *historyBuilder, s *Op) {
			st.delete(30*ms, st.receive(20*ms, s, 0, 1)).Kind = Release
			st.receive(40*ms, s, 0, 1)
		}),
		good("a late delete while cluster time may have stood still", backoff, func(st *historyBuilder, s *Op) {
			st.delete(140*ms, st.receive(20*ms, s, 0, 1))
		}),
	}
}

func badDeduplications() []badHistory {
	return []badHistory{
		badWith("U1", "two ids within the window", dedup, func(st *historyBuilder, _ *Op) {
			st.sendWithID(20*ms, "x", "b", nil)
			st.sendWithID(900*ms, "x", "c", nil)
		}),
		badWith("U1", "a send with an unknown outcome and its repeat are both delivered", dedup, func(st *historyBuilder, _ *Op) {
			first := st.sendWithID(20*ms, "x", "b", nil)
			loseReply(first)
			st.sendWithID(30*ms, "x", "c", nil)
			st.receive(40*ms, first, 0, 1)
		}),
		badWith("U1", "the body of a duplicate is delivered", dedup, func(st *historyBuilder, _ *Op) {
			duplicate := st.sendWithID(30*ms, "x", "c", st.sendWithID(20*ms, "x", "b", nil))
			st.receive(40*ms, duplicate, 0, 1).Messages[0].ID = 77
		}),
		badWith("U2", "a new id gets an old message", dedup, func(st *historyBuilder, _ *Op) {
			st.sendWithID(30*ms, "y", "c", st.sendWithID(20*ms, "x", "b", nil))
		}),
		badWith("U2", "an id outlives its window", dedup, func(st *historyBuilder, s *Op) {
			first := st.sendWithID(20*ms, "x", "b", nil)
			st.receive(30*ms, first, 0, 1)
			st.receive(1030*ms, s, 0, 1)
			st.sendWithID(1040*ms, "x", "c", first)
		}),
		badWith("U2", "an id outlives a clear", dedup, func(st *historyBuilder, _ *Op) {
			first := st.sendWithID(20*ms, "x", "b", nil)
			st.clear(30*ms, "q")
			st.sendWithID(40*ms, "x", "c", first)
		}),
		badWith("U2", "an id counts in another group", Settings{DedupWindow: time.Second, DedupPerGroup: true}, func(st *historyBuilder, _ *Op) {
			st.sendWithID(30*ms, "x", "c", st.sendWithID(20*ms, "x", "b", nil)).Keys[0].GroupID = "g"
		}),
		badWith("I1", "only a duplicate was acknowledged", dedup, func(st *historyBuilder, s *Op) {
			first := st.sendWithID(20*ms, "x", "b", nil)
			loseReply(first)
			st.sendWithID(30*ms, "x", "c", first)
			st.drain(time.Second, s, 0, 1)
			st.emptyReceive(2*time.Second, "q")
		}),
	}
}

func goodDeduplications() []goodHistory {
	return []goodHistory{
		good("a duplicate gets the id of a send with an unknown outcome", dedup, func(st *historyBuilder, s *Op) {
			first := st.sendWithID(5*ms, "x", "b", nil)
			first.IDs[0], s.IDs[0] = s.IDs[0], first.IDs[0]
			loseReply(first)
			st.sendWithID(30*ms, "x", "c", first)
			st.drain(time.Second, first, 0, 1)
			st.drain(1100*ms, s, 0, 1)
			st.emptyReceive(2*time.Second, "q")
		}),
		good("an id is used again after its window, a clear and a jump", dedup, func(st *historyBuilder, _ *Op) {
			st.sendWithID(20*ms, "x", "b", nil)
			st.sendWithID(1020*ms, "x", "c", nil)
			st.clear(1030*ms, "q")
			st.sendWithID(1040*ms, "x", "d", nil)
			st.jump(1050*ms, time.Second)
			st.sendWithID(1060*ms, "x", "e", nil)
		}),
		good("a router repeats a send after the window", dedup, func(st *historyBuilder, _ *Op) {
			send := st.sendWithID(20*ms, "x", "b", nil)
			send.Return = 2 * time.Second
			st.receive(30*ms, send, 0, 1).Messages[0].ID = 77
			st.receive(3*time.Second, send, 0, 1)
		}),
		good("a late duplicate while cluster time may have stood still", dedup, func(st *historyBuilder, _ *Op) {
			first := st.sendWithID(20*ms, "x", "b", nil)
			st.receive(30*ms, first, 0, 1)
			st.sendWithID(5*time.Second, "x", "c", first)
		}),
	}
}

func TestOnlyDelayedMessagesOnAFullDiskExceedTheLimitOfTheirGroup(t *testing.T) {
	for _, row := range []struct {
		delay, fullAt time.Duration
		violation     bool
	}{{5 * ms, 25 * ms, false}, {0, 25 * ms, true}, {5 * ms, 10 * ms, true}, {5 * ms, 90 * ms, true}} {
		st := newBuilder(limited)
		send := st.sendTo(20*ms, "g", "a", "b", "c")
		send.Delay = row.delay
		st.receiveAll(50*ms, send, 1)
		st.FullAt = []time.Duration{row.fullAt}
		if violates(st, "G3") != row.violation {
			t.Errorf("%+v: the checker disagrees", row)
		}
	}
}

package check

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

const (
	ms    = time.Millisecond
	epoch = int64(1_800_000_000_000) // cluster time at true time 0 in these histories
)

// historyBuilder builds a history for a test. Every operation takes 2 ms from the given time on.
type historyBuilder struct {
	History
	handle api.Handle
	slot   uint64
}

func newBuilder(s Settings) *historyBuilder {
	st := &historyBuilder{}
	if s.Retention == 0 {
		s.Retention = time.Hour
	}
	st.add(&Op{Kind: Set, Queue: "q", Call: 0, Settings: &s}, OK)
	st.add(&Op{Kind: Set, Queue: "dead", Call: 0, Settings: &Settings{Retention: time.Hour}}, OK)
	return st
}

func (st *historyBuilder) add(op *Op, o Outcome) *Op {
	st.Invoke(op).Finish(op.Call+2*ms, o)
	return op
}

func (st *historyBuilder) send(at time.Duration, bodies ...string) *Op {
	op := st.add(&Op{Kind: Send, Queue: "q", Call: at, Bodies: bodies}, OK)
	for range bodies {
		st.slot++
		op.IDs = append(op.IDs, api.MsgID(st.slot))
	}
	return op
}

// stamp returns the cluster time of an operation's batch, 1 ms after its call.
func (st *historyBuilder) stamp(call time.Duration) int64 {
	at := call + ms
	for _, j := range st.Jumps {
		if j.At <= call {
			at += j.Ahead
		}
	}
	return epoch + at.Milliseconds()
}

// receive delivers one message of a send, with a lock of 100 ms.
func (st *historyBuilder) receive(at time.Duration, send *Op, place, count int) *Op {
	st.handle++
	return st.add(&Op{Kind: Receive, Queue: "q", Call: at, Lock: 100 * ms, Max: 1, Messages: []Delivery{{
		ID: send.IDs[place], Handle: st.handle, Body: send.Bodies[place], Count: count,
		Enqueued: st.stamp(send.Call), Until: st.stamp(at) + 100,
	}}}, OK)
}

// peek shows one message of a send as ready.
func (st *historyBuilder) peek(at time.Duration, send *Op, place int) *Op {
	return st.add(&Op{Kind: Peek, State: api.StateReady, Queue: "q", Call: at, Max: 1, Messages: []Delivery{{ID: send.IDs[place], Body: send.Bodies[place], Enqueued: st.stamp(send.Call)}}}, OK)
}

// receiveDeadLetter delivers the first message of a send from the dead-letter queue, where it arrived at the given time.
func (st *historyBuilder) receiveDeadLetter(at time.Duration, send *Op, arrived time.Duration, count int) *Op {
	r := st.receive(at, send, 0, count)
	r.Queue, r.Messages[0].Enqueued, r.Messages[0].From = "dead", st.stamp(arrived), "q"
	return r
}

func (st *historyBuilder) jump(at, ahead time.Duration) {
	st.Jumps = append(st.Jumps, Jump{At: at, Ahead: ahead})
}

// endAll drains both queues and finds them empty.
func (st *historyBuilder) endAll(at time.Duration) {
	st.emptyReceive(at, "q")
	st.emptyReceive(at, "dead")
}

func (st *historyBuilder) clear(at time.Duration, queue string) {
	st.add(&Op{Kind: Clear, Queue: queue, Call: at}, OK)
}

func (st *historyBuilder) delete(at time.Duration, receive *Op) *Op {
	return st.add(&Op{Kind: Delete, Queue: receive.Queue, Call: at, Handles: []api.Handle{receive.Messages[0].Handle}, Done: []bool{true}}, OK)
}

func (st *historyBuilder) prepare(at time.Duration, bodies ...string) *Op {
	op := st.send(at, bodies...)
	op.Kind = Prepare
	return op
}

// resend retries a send of a session.
func (st *historyBuilder) resend(at time.Duration, send *Op, o Outcome) *Op {
	send.Session = true
	op := st.add(&Op{Kind: Resend, Queue: "q", Call: at, Bodies: send.Bodies, Session: true}, o)
	op.IDs = send.IDs
	return op
}

func (st *historyBuilder) decide(at time.Duration, prepare *Op, commit bool) *Op {
	op := st.add(&Op{Kind: Decide, Queue: "q", Call: at}, OK)
	for _, id := range prepare.IDs {
		op.Decisions, op.Done = append(op.Decisions, Decision{id, commit}), append(op.Done, true)
	}
	return op
}

func (st *historyBuilder) setVisibility(at time.Duration, receive *Op, lock time.Duration) *Op {
	return st.add(&Op{Kind: ChangeVisibility, Queue: receive.Queue, Call: at, Handles: []api.Handle{receive.Messages[0].Handle}, Lock: lock, Done: []bool{true}}, OK)
}

func (st *historyBuilder) drain(at time.Duration, send *Op, place, count int) *Op {
	op := st.receive(at, send, place, count)
	op.Phase = PhaseDrain
	st.delete(at+3*ms, op).Phase = PhaseDrain
	return op
}

// emptyReceive adds the empty receive with which the drain of a queue ends.
func (st *historyBuilder) emptyReceive(at time.Duration, queue string) {
	st.add(&Op{Kind: Receive, Queue: queue, Phase: PhaseDrain, Call: at, Lock: 100 * ms, Max: 1}, OK)
}

func (st *historyBuilder) status(at time.Duration, active int64) *Op {
	return st.add(&Op{Kind: Status, Queue: "q", Phase: PhaseQuiet, Call: at, Counts: &Counts{Active: active}}, OK)
}

func (st *historyBuilder) rewind(at time.Duration, to time.Duration) *Op {
	return st.add(&Op{Kind: Rewind, Queue: "q", Call: at, To: epoch + to.Milliseconds()}, OK)
}

func TestBadHistoriesAreCaught(t *testing.T) {
	for _, row := range badHistories() {
		t.Run(row.rule+" "+row.name, func(t *testing.T) {
			report := Check(&row.story().History)
			for _, v := range report.Violations {
				if v.Rule == row.rule {
					return
				}
			}
			t.Errorf("not caught; found %v", report.Violations)
		})
	}
}

func TestEveryRuleHasTwoBadHistories(t *testing.T) {
	seen := map[string]int{}
	for _, row := range badHistories() {
		seen[row.rule]++
	}
	for _, rule := range []string{"I1", "I2", "I3", "I4", "I5", "I6", "I7", "I8", "I9", "I10", "I11", "I12", "I14",
		"I24", "T1", "T2", "T3", "T4", "S1", "R1", "R2", "P1", "P2", "P3", "P4", "D1", "D2", "D3", "D4", "D5",
		"G1", "G2", "G3", "G5", "B1", "U1", "U2"} {
		if seen[rule] < 2 {
			t.Errorf("%s has %d bad histories", rule, seen[rule])
		}
	}
}

func TestGoodHistoriesPass(t *testing.T) {
	for _, row := range goodHistories() {
		t.Run(row.name, func(t *testing.T) {
			if report := Check(&row.story().History); len(report.Violations) > 0 {
				t.Errorf("false alarm: %v", report.Violations)
			}
		})
	}
}

func TestHistoryJSONRoundTrip(t *testing.T) {
	st := newBuilder(Settings{Rewind: time.Minute, DeadLetter: "dead", MaxReceives: 3, MaxAge: time.Second})
	s := st.send(10*ms, "a", "b")
	r := st.receive(20*ms, s, 0, 1)
	st.delete(30*ms, r)
	st.status(40*ms, 1)
	st.rewind(50*ms, 0)
	st.decide(55*ms, st.prepare(52*ms, "p"), true)
	st.setVisibility(57*ms, r, time.Second)
	st.add(&Op{Kind: Receive, Queue: "q", Call: 60 * ms, Max: 1, Lock: time.Second}, Info)
	st.add(&Op{Kind: Send, Queue: "q", Call: 70 * ms, Bodies: []string{"c"}, Delay: time.Second, Client: 4}, Fail)
	st.add(&Op{Kind: Subscribe, Queue: "t", Call: 80 * ms, Subscription: &Subscription{Name: "s", Queue: "q", Tags: []string{"a"}}}, OK)
	st.add(&Op{Kind: Publish, Queue: "t", Call: 90 * ms, Bodies: []string{"d"}, Tags: []string{"b"}, Refused: NoMatch}, Fail)
	st.add(&Op{Kind: Set, Queue: "shop", Call: 95 * ms, Settings: &Settings{Fed: true, Schedule: fastSchedule()}}, OK)
	st.add(&Op{
		Kind: Deliver, Queue: "shop", Call: 100 * ms, IDs: []api.MsgID{3}, Handles: []api.Handle{4}, Bodies: []string{"d"}, Attempt: 2, RetryAfter: ms, AnswerReceived: 110 * ms,
	}, Fail)
	st.Jumps = []Jump{{At: 65 * ms, Ahead: time.Second}}
	var paper bytes.Buffer
	if err := st.Write(&paper); err != nil {
		t.Fatal(err)
	}
	got, err := Read(&paper)
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Ops) != len(st.Ops) || !reflect.DeepEqual(got.Jumps, st.Jumps) {
		t.Fatalf("read %d operations and %v", len(got.Ops), got.Jumps)
	}
	for i := range got.Ops {
		if !reflect.DeepEqual(got.Ops[i], st.Ops[i]) {
			t.Errorf("operation %d:\n got %+v\nwant %+v", i, got.Ops[i], st.Ops[i])
		}
	}
}

func TestReadRejectsResultsWithoutInvocation(t *testing.T) {
	for _, text := range []string{`{"type":"ok","at":1,"op":{"op":1}}`, `{"type":"invoke","at":1}`, `{"type":"what","at":1,"op":{"op":1}}`, `{`} {
		if _, err := Read(bytes.NewBufferString(text)); err == nil {
			t.Errorf("%s was read", text)
		}
	}
}

func TestManyViolationsAreTruncated(t *testing.T) {
	st := newBuilder(Settings{})
	for i := range 3 * maxPerRule {
		st.send(time.Duration(i+1)*10*ms, fmt.Sprint("m", i))
	}
	st.emptyReceive(time.Second, "q")
	report := Check(&st.History)
	if len(report.Violations) != maxPerRule || report.Truncated != 2*maxPerRule {
		t.Errorf("%d violations, %d truncated", len(report.Violations), report.Truncated)
	}
}

// The history of a long run must be checked within seconds. This one has 200,000 messages.
func BenchmarkCheck(b *testing.B) {
	st := newBuilder(Settings{})
	for i := range 200_000 {
		at := time.Duration(i+1) * 10 * ms
		s := st.send(at, fmt.Sprint("m", i))
		st.delete(at+6*ms, st.receive(at+3*ms, s, 0, 1))
	}
	for b.Loop() {
		if r := Check(&st.History); len(r.Violations) > 0 {
			b.Fatal(r.Violations[0])
		}
	}
}

package broker

import (
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// script runs one named scenario against a shard. Positions and handles follow the order of sends and receives, because a new main
// lane counts from 0 and handles count from 1.
type script struct {
	*rig
	id  api.ShardID
	now int64
	n   int // version of attributes
}

const start = int64(1_700_000_000_000)

func newScript(t *testing.T, change func(*api.ShardAttributes)) *script {
	q := api.DefaultQueueAttributes()
	a := q.ShardAttributes
	if change != nil {
		change(&a)
	}
	s := &script{rig: newRig(t), id: api.QueueID(9).Shard(3), now: start, n: 1}
	s.op(&api.OpenShard{Version: 1, Attributes: a})
	return s
}

func (s *script) op(call api.Call) Result {
	s.t.Helper()
	return s.one(s.now, command.Op{Shard: s.id, Call: call})
}

func (s *script) at(seconds float64) *script {
	s.now = start + int64(seconds*1000)
	return s
}

func (s *script) send(n int, delay time.Duration) {
	s.t.Helper()
	if r := s.op(&api.Send{Delay: delay, Bodies: bodies(n)}); r.Err != nil || r.N != n {
		s.t.Fatalf("send: %+v", r)
	}
}

// receive expects exactly these positions, in any lane, and returns their handles.
func (s *script) receive(max int, want ...uint64) []api.Handle {
	s.t.Helper()
	r := s.op(&api.Receive{Max: max})
	if r.Err != nil || len(r.Deliveries) != len(want) {
		s.t.Fatalf("receive at %d: %+v, want %v", s.now, r, want)
	}
	var handles []api.Handle
	for i, d := range r.Deliveries {
		if d.Seq != want[i] {
			s.t.Fatalf("received %v, want %v", r.Deliveries, want)
		}
		handles = append(handles, d.Handle)
	}
	return handles
}

func (s *script) delete(h api.Handle) *api.Error {
	s.t.Helper()
	return s.op(&api.Delete{Handles: []api.Handle{h}}).Errors[0]
}

func (s *script) deleted(hs ...api.Handle) {
	s.t.Helper()
	for _, h := range hs {
		if err := s.delete(h); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *script) release(h api.Handle) *api.Error {
	s.t.Helper()
	return s.op(&api.Release{Handles: []api.Handle{h}}).Errors[0]
}

func (s *script) setVisibility(h api.Handle, lock time.Duration) *api.Error {
	s.t.Helper()
	return s.op(&api.ChangeVisibility{Lock: lock, Handles: []api.Handle{h}}).Errors[0]
}

// prepare prepares n messages and returns their ids.
func (s *script) prepare(n int) (ids []api.MsgID) {
	s.t.Helper()
	r := s.op(&api.Prepare{Origin: api.Origin{Node: 2, Conn: 7}, Bodies: bodies(n)})
	if r.Err != nil || r.N != n {
		s.t.Fatalf("prepare: %+v", r)
	}
	for i := range n {
		ids = append(ids, api.NewMsgID(7, s.b.Index(), r.FirstSlot+uint16(i)))
	}
	return ids
}

func (s *script) decide(id api.MsgID, commit bool) *api.Error {
	s.t.Helper()
	return s.op(&api.Decide{Decisions: []api.Decision{{ID: id, Commit: commit}}}).Errors[0]
}

// asked expects that want of the messages are due for a query.
func (s *script) asked(want int, ids ...api.MsgID) {
	s.t.Helper()
	if got := s.op(&command.RecordQueries{IDs: ids}).Queries; len(got) != want {
		s.t.Fatalf("asked %v at %d, want %d", got, s.now, want)
	}
}

func (s *script) prepared(all, undecided int64) {
	s.t.Helper()
	if a, u := s.b.Prepared(s.id, s.now); a != all || u != undecided {
		s.t.Fatalf("%d prepared, %d undecided, want %d, %d", a, u, all, undecided)
	}
}

func (s *script) session(id uint64) (epoch uint64) {
	s.t.Helper()
	r := s.op(&api.OpenSession{ID: id})
	if r.Err != nil || r.Number == 0 {
		s.t.Fatalf("%+v", r)
	}
	return r.Number
}

// sendOnce sends a message in a producer session and returns its id.
func (s *script) sendOnce(id, epoch, number, acked uint64) (api.MsgID, *api.Error) {
	s.t.Helper()
	r := s.op(&api.Send{Session: api.Session{ID: id, Epoch: epoch, Number: number, Acked: acked}, Bodies: bodies(1)})
	if r.Index == 0 {
		r.Index = s.b.Index()
	}
	return api.NewMsgID(7, r.Index, r.FirstSlot), r.Err
}

// stored expects that the send is stored now, or is a duplicate of the message with the id want.
func (s *script) stored(want api.MsgID, id, epoch, number, acked uint64) api.MsgID {
	s.t.Helper()
	got, err := s.sendOnce(id, epoch, number, acked)
	if err != nil || want != 0 && got != want {
		s.t.Fatalf("id %d, %v; want %d", got, err, want)
	}
	return got
}

// reopened continues with the state restored from a snapshot.
func (s *script) reopened() {
	s.t.Helper()
	b, err := Decode(7, s.b.Encode())
	if err != nil {
		s.t.Fatal(err)
	}
	s.b = b
}

func (s *script) rewind(to uint64) *api.Error {
	s.t.Helper()
	return s.op(&command.Rewind{To: []command.LaneSeq{{Seq: to}}}).Err
}

func (s *script) expire(m command.LaneWatermarks) {
	s.t.Helper()
	s.op(&command.Expire{Watermarks: []command.LaneWatermarks{m}})
}

func (s *script) set(change func(*api.ShardAttributes)) {
	s.t.Helper()
	a, _, _ := s.b.Attributes(s.id)
	change(&a)
	s.n++
	s.op(&api.SetShard{Version: uint64(s.n), Attributes: a})
}

// counts expects these counters, in the order active, inactive, delayed, rewindable.
func (s *script) counts(want ...int64) {
	s.t.Helper()
	st, ok := s.b.Status(s.id, s.now)
	if got := counts(st); !ok || got != [4]int64(want) {
		s.t.Fatalf("active, inactive, delayed, rewindable = %v, want %v", got, want)
	}
}

func (s *script) invalid(err *api.Error) {
	s.t.Helper()
	s.refused(err, api.ErrHandleInvalid)
}

func (s *script) refused(err, want *api.Error) {
	s.t.Helper()
	if err != want {
		s.t.Fatalf("error %v, want %v", err, want)
	}
}

// asks makes the queue transactional: a query every 10 s, three at most.
func asks(a *api.ShardAttributes) {
	a.Transaction = api.TransactionPolicy{On: true, FirstQueryInterval: 10 * time.Second, MaxQueryCount: 3}
}

func rewindable(a *api.ShardAttributes) { a.Rewind = time.Hour }

func dies(policy, receives int) func(*api.ShardAttributes) {
	return func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{
			Queue: 77, Policy: policy, MaxReceiveCount: receives, MaxTimeToLive: time.Minute,
		}
	}
}

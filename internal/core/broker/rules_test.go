package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

func TestRules(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*api.ShardAttributes)
		run    func(s *script)
	}{
		{"received in the order of sends", nil, func(s *script) {
			s.send(2, 0)
			s.send(1, 0)
			s.receive(2, 0, 1)
			s.receive(2, 2)
			s.receive(2)
		}},
		{"locked until the timeout and not a millisecond longer", nil, func(s *script) {
			s.send(1, 0)
			h := s.receive(1, 0)
			s.counts(0, 1, 0, 0)
			s.at(29.999).receive(1)
			s.counts(0, 1, 0, 0)
			s.at(30).counts(1, 0, 0, 0)
			again := s.receive(1, 0)
			if again[0] == h[0] {
				s.t.Fatal("handle given twice")
			}
		}},
		{"delete just before the lock ends", nil, func(s *script) {
			s.send(1, 0)
			h := s.receive(1, 0)
			s.at(29.999).deleted(h[0])
			s.at(60).receive(1)
			s.counts(0, 0, 0, 0)
		}},
		{"delete just as the lock ends", nil, func(s *script) {
			s.send(1, 0)
			h := s.receive(1, 0)
			s.invalid(s.at(30).delete(h[0]))
			s.counts(1, 0, 0, 0)
		}},
		{"delete twice", nil, func(s *script) {
			s.send(1, 0)
			h := s.receive(1, 0)
			s.deleted(h[0])
			s.invalid(s.delete(h[0]))
		}},
		{"an old handle does not delete the newer delivery", nil, func(s *script) {
			s.send(1, 0)
			old := s.receive(1, 0)
			young := s.at(31).receive(1, 0)
			s.invalid(s.delete(old[0]))
			s.counts(0, 1, 0, 0)
			s.deleted(young[0])
		}},
		{"handles of other shards and impossible ones", nil, func(s *script) {
			s.send(1, 0)
			h := s.receive(1, 0)[0]
			s.invalid(s.delete(api.NewHandle(4, 1)))
			s.invalid(s.delete(h | 1<<63))
			s.invalid(s.delete(0))
			s.deleted(h)
		}},
		{"count and first delivery", nil, func(s *script) {
			s.send(1, 0)
			s.receive(1, 0)
			d := s.at(40).op(&api.Receive{Max: 1, Lock: 5 * time.Second}).Deliveries[0]
			if d.Count != 2 || d.First != start || d.Deadline != start+45_000 {
				s.t.Fatalf("%+v", d)
			}
		}},
		{"the lock is the queue's at the time of the receive", nil, func(s *script) {
			s.send(1, 0)
			s.receive(1, 0)
			s.set(func(a *api.ShardAttributes) { a.VisibilityTimeout = time.Second })
			s.at(29).receive(1)
			s.at(30).receive(1, 0)
			s.at(31).receive(1, 0)
		}},
		{"a released message is back at once and was not received", nil, func(s *script) {
			s.send(2, 0)
			h := s.receive(1, 0)
			if err := s.release(h[0]); err != nil {
				s.t.Fatal(err)
			}
			s.counts(2, 0, 0, 0)
			d := s.at(5).op(&api.Receive{Max: 1}).Deliveries[0]
			if d.Seq != 0 || d.Count != 1 || d.First != start+5000 {
				s.t.Fatalf("%+v", d)
			}
			s.invalid(s.release(h[0]))
			s.invalid(s.delete(h[0]))
		}},
		{"a lock is extended, again and again", nil, func(s *script) {
			s.send(1, 0)
			h := s.receive(1, 0)[0]
			s.refused(s.at(29).setVisibility(h, time.Minute), nil)
			s.at(88.999).receive(1)
			s.refused(s.setVisibility(h, time.Second), nil)
			s.at(89.998).receive(1)
			s.deleted(h)
		}},
		{"a lock is shortened", nil, func(s *script) {
			s.send(1, 0)
			h := s.receive(1, 0)[0]
			s.refused(s.at(1).setVisibility(h, 2*time.Second), nil)
			s.at(2.999).receive(1)
			s.invalid(s.at(3).setVisibility(h, time.Minute))
			d := s.op(&api.Receive{Max: 1}).Deliveries[0]
			if d.Count != 2 {
				s.t.Fatalf("%+v", d)
			}
			s.invalid(s.setVisibility(h, time.Minute))
		}},
		{"a lock that is moved to and fro ends once", nil, func(s *script) {
			s.send(1, 0)
			h := s.receive(1, 0)[0]
			for range 3 {
				s.refused(s.setVisibility(h, time.Minute), nil)
				s.refused(s.setVisibility(h, 30*time.Second), nil)
			}
			s.at(30).counts(1, 0, 0, 0)
			s.receive(2, 0)
		}},
		{"given back at once, and the delivery counts", nil, func(s *script) {
			s.send(2, 0)
			h := s.receive(1, 0)[0]
			s.refused(s.setVisibility(h, 0), nil)
			s.counts(2, 0, 0, 0)
			s.invalid(s.delete(h))
			d := s.op(&api.Receive{Max: 1}).Deliveries[0]
			if d.Seq != 0 || d.Count != 2 || d.First != start {
				s.t.Fatalf("%+v", d)
			}
		}},
		{"no further delivery would help", dies(api.PolicyReceives, 9), func(s *script) {
			s.send(1, 0)
			h := s.receive(1, 0)[0]
			s.refused(s.setVisibility(h, -time.Second), nil)
			if s.b.Level() < featureImmediateDeadLetter {
				s.receive(1, 0)
				return
			}
			s.receive(1)
			if _, dead := s.b.TransferHead(s.id, 9); len(dead) != 1 || dead[0].Seq != 0 || dead[0].Count != 1 {
				s.t.Fatalf("%+v are dead", dead)
			}
			s.invalid(s.delete(h))
		}},
		{"no further delivery would help, and there is no dead-letter queue", nil, func(s *script) {
			s.send(1, 0)
			s.refused(s.setVisibility(s.receive(1, 0)[0], -time.Second), nil)
			s.receive(1, 0)
		}},
		{"given back for the last time", dies(api.PolicyReceives, 1), func(s *script) {
			s.send(1, 0)
			s.refused(s.setVisibility(s.receive(1, 0)[0], 0), nil)
			s.receive(1)
			if s.b.shards[s.id].TransferCount() != 1 {
				s.t.Fatal("not dead")
			}
		}},
		{"delayed to the millisecond", nil, func(s *script) {
			s.send(1, 12*time.Second)
			s.counts(0, 0, 1, 0)
			s.at(11.999).receive(1)
			s.at(12).counts(1, 0, 0, 0)
			s.receive(1, 0)
		}},
		{"delayed by more than a minute: late by less than 100 ms, never early", nil, func(s *script) {
			s.at(0.001).send(1, 100*time.Second)
			s.at(100.001).receive(1)
			s.at(100.1).receive(1, 0)
		}},
		{"delayed by 90 days", nil, func(s *script) {
			const day = 24 * 3600
			s.at(0.5).send(1, 90*day*time.Second)
			s.at(90*day+0.5).counts(0, 0, 1, 0)
			s.at(90*day+1).receive(1, 0)
		}},
		{"due messages come before new ones, the earliest due first", nil, func(s *script) {
			s.send(1, 2*time.Second) // position 0 of its lane: the first message of the shard
			s.send(1, time.Second)   // position 1
			s.send(1, 0)             // position 0 of the main lane
			s.at(2).receive(3, 1, 0, 0)
		}},
		{"retention ends a message that waits", nil, func(s *script) {
			s.send(3, 0)
			s.expire(command.LaneWatermarks{Low: 2})
			s.counts(1, 0, 0, 0)
			s.receive(3, 2)
		}},
		{"retention ends a locked message", nil, func(s *script) {
			s.send(2, 0)
			h := s.receive(2, 0, 1)
			s.expire(command.LaneWatermarks{Low: 1})
			s.counts(0, 1, 0, 0)
			s.invalid(s.delete(h[0]))
			s.deleted(h[1])
			s.at(60).receive(1)
		}},
		{"retention ends a returned message", nil, func(s *script) {
			s.send(2, 0)
			s.receive(2, 0, 1)
			s.at(30).expire(command.LaneWatermarks{Low: 1})
			s.receive(2, 1)
		}},
		{"retention ends a delayed message", nil, func(s *script) {
			s.send(2, 10*time.Second)
			s.expire(command.LaneWatermarks{Lane: start + 10_000, Low: 1})
			s.counts(0, 0, 1, 0)
			s.at(10).receive(2, 1)
		}},
		{"retention ends a rewindable message", rewindable, func(s *script) {
			s.send(2, 0)
			s.deleted(s.receive(2, 0, 1)...)
			s.counts(0, 0, 0, 2)
			s.expire(command.LaneWatermarks{Low: 1})
			s.counts(0, 0, 0, 1)
			s.rewind(0)
			s.receive(2, 1)
		}},
		{"retention ends a dead message", dies(api.PolicyReceives, 1), func(s *script) {
			s.send(2, 0)
			s.receive(2, 0, 1)
			s.at(30).expire(command.LaneWatermarks{Low: 1})
			s.counts(0, 1, 0, 0)
			if n, at := s.b.TransferHead(s.id, 9); n != 1 || len(at) != 1 || at[0].Seq != 1 || at[0].Count == 0 {
				s.t.Fatal(n, at)
			}
		}},
		{"the heap limit counts active, inactive and delayed", func(a *api.ShardAttributes) { a.MaxMsgHeapNum = 3 }, func(s *script) {
			s.send(1, 0)
			h := s.receive(1, 0)
			s.send(1, 0)
			s.refused(s.op(&api.Send{Bodies: bodies(2)}).Err, api.ErrHeapFull)
			s.send(1, time.Second)
			s.refused(s.op(&api.Send{Bodies: bodies(1)}).Err, api.ErrHeapFull)
			s.counts(1, 1, 1, 0)
			s.deleted(h[0])
			s.send(1, 0)
		}},
		{"the cap of messages in flight", func(a *api.ShardAttributes) { a.MaxInFlight = 2 }, func(s *script) {
			s.send(4, 0)
			h := s.receive(4, 0, 1)
			s.refused(s.op(&api.Receive{Max: 1}).Err, api.ErrTooMany)
			s.deleted(h[0])
			s.receive(4, 2)
			if got := s.at(30).op(&api.Receive{Max: 4}).Deliveries; len(got) != 2 {
				s.t.Fatalf("%+v", got)
			}
		}},
		{"at the cap an empty shard is just empty", func(a *api.ShardAttributes) { a.MaxInFlight = 1 }, func(s *script) {
			s.send(1, 0)
			s.receive(1, 0)
			s.receive(1)
		}},
		{"clear ends everything", rewindable, func(s *script) {
			s.send(3, 0)
			s.send(1, time.Second)
			h := s.receive(2, 0, 1)
			s.deleted(h[0])
			s.counts(1, 1, 1, 1)
			s.op(&api.Clear{})
			s.counts(0, 0, 0, 0)
			s.invalid(s.delete(h[1]))
			s.rewind(0)
			s.at(60).receive(9)
			s.send(1, 0)
			s.receive(9, 3)
		}},
		{"rewind revives the deleted, as if new", rewindable, func(s *script) {
			s.send(3, 0)
			s.deleted(s.receive(3, 0, 1, 2)...)
			s.at(5).rewind(1)
			s.counts(2, 0, 0, 1)
			d := s.op(&api.Receive{Max: 9}).Deliveries
			if len(d) != 2 || d[0].Seq != 1 || d[0].Count != 1 || d[0].First != s.now {
				s.t.Fatalf("%+v", d)
			}
		}},
		{"rewind does not move forward", rewindable, func(s *script) {
			s.send(3, 0)
			s.rewind(2)
			s.receive(9, 0, 1, 2)
		}},
		{"rewind leaves locked messages locked", rewindable, func(s *script) {
			s.send(3, 0)
			h := s.receive(3, 0, 1, 2)
			s.deleted(h[0], h[2])
			s.rewind(0)
			s.counts(2, 1, 0, 0)
			s.receive(9, 0, 2)
			s.deleted(h[1])
			s.counts(0, 2, 0, 1)
			s.receive(9)
		}},
		{"a delete after a rewind stays, the next rewind revives it", rewindable, func(s *script) {
			s.send(2, 0)
			h := s.receive(2, 0, 1)
			s.rewind(0)
			s.counts(0, 2, 0, 0)
			s.deleted(h[1])
			s.counts(0, 1, 0, 1)
			s.receive(9)
			s.rewind(0)
			s.receive(9, 1)
		}},
		{"rewind not behind the window's floor", rewindable, func(s *script) {
			s.send(3, 0)
			s.deleted(s.receive(3, 0, 1, 2)...)
			s.expire(command.LaneWatermarks{Floor: 2})
			s.counts(0, 0, 0, 1)
			s.rewind(0)
			s.receive(9, 2)
		}},
		{"a lock outlives the window's floor", rewindable, func(s *script) {
			s.send(2, 0)
			h := s.receive(2, 0, 1)
			s.expire(command.LaneWatermarks{Floor: 1})
			s.counts(0, 2, 0, 0)
			s.deleted(h[0])
			s.counts(0, 1, 0, 0)
			s.deleted(h[1])
			s.counts(0, 0, 0, 1)
		}},
		{"rewind of delayed messages that were due", rewindable, func(s *script) {
			s.send(2, time.Second)
			s.deleted(s.at(1).receive(2, 0, 1)...)
			s.counts(0, 0, 0, 2)
			s.op(&command.Rewind{To: []command.LaneSeq{{Lane: start + 1000, Seq: 1}}})
			s.counts(1, 0, 0, 1)
			s.receive(2, 1)
		}},
		{"nothing to rewind without rewindSeconds", nil, func(s *script) {
			s.refused(s.rewind(0), api.ErrNotRewindable)
		}},
		{"rewindSeconds to 0 drops at once, and back does not bring back", rewindable, func(s *script) {
			s.send(3, 0)
			s.deleted(s.receive(2, 0, 1)...)
			s.set(func(a *api.ShardAttributes) { a.Rewind = 0 })
			s.counts(1, 0, 0, 0)
			s.set(rewindable)
			s.counts(1, 0, 0, 0)
			s.rewind(0)
			s.deleted(s.receive(9, 2)...)
			s.counts(0, 0, 0, 1)
		}},
		{"what was deleted ahead of a rewound cursor without rewindSeconds stays deleted", rewindable, func(s *script) {
			s.send(3, 0)
			h := s.receive(3, 0, 1, 2)
			s.deleted(h[0])
			s.rewind(0)
			s.set(func(a *api.ShardAttributes) { a.Rewind = 0 })
			s.deleted(h[2])
			s.set(rewindable)
			s.counts(1, 1, 0, 0)
			s.rewind(0)
			s.counts(1, 1, 0, 0)
			s.deleted(h[1])
			s.counts(1, 0, 0, 1)
			s.deleted(s.receive(9, 0)...)
			s.counts(0, 0, 0, 2)
			s.rewind(0)
			s.receive(9, 0, 1)
		}},
		{"policy 0: dead when the last lock ends", dies(api.PolicyReceives, 2), func(s *script) {
			s.send(1, 0)
			s.receive(1, 0)
			s.at(30).receive(1, 0)
			s.at(60).counts(0, 1, 0, 0)
			if !s.b.Dying(s.id, s.now) || s.b.Ready(s.id, s.now) != 0 {
				s.t.Fatal("the message should be about to die")
			}
			s.expire(command.LaneWatermarks{})
			if n, at := s.b.TransferHead(s.id, 9); n != 0 || len(at) != 1 || s.b.Dying(s.id, s.now) {
				s.t.Fatal(n, at)
			}
			s.receive(1)
			s.op(&api.Forget{Number: 1})
			s.counts(0, 0, 0, 0)
		}},
		{"policy 0: deleted during the last lock", dies(api.PolicyReceives, 1), func(s *script) {
			s.send(1, 0)
			s.deleted(s.receive(1, 0)...)
			s.at(60).counts(0, 0, 0, 0)
		}},
		{"policy 0: a release does not count", dies(api.PolicyReceives, 1), func(s *script) {
			s.send(1, 0)
			if err := s.release(s.receive(1, 0)[0]); err != nil {
				s.t.Fatal(err)
			}
			s.receive(1, 0)
			s.at(30).counts(0, 1, 0, 0)
			s.receive(1)
		}},
		{"policy 1: what waits dies by age, what is locked when its lock ends", dies(api.PolicyAge, 0), func(s *script) {
			s.send(4, 0)
			h := s.at(50).receive(2, 0, 1)
			s.at(60).expire(command.LaneWatermarks{Age: 3})
			s.counts(1, 3, 0, 0)
			s.deleted(h[0])
			s.at(80).counts(1, 2, 0, 0)
			s.receive(9, 3)
			if n, at := s.b.TransferHead(s.id, 9); n != 0 || len(at) != 2 || at[0].Seq != 2 || at[1].Seq != 1 {
				s.t.Fatal(n, at)
			}
		}},
		{"policy 1: a returned message dies by age", dies(api.PolicyAge, 0), func(s *script) {
			s.send(2, 0)
			s.receive(2, 0, 1)
			s.at(30).expire(command.LaneWatermarks{Age: 1})
			s.counts(1, 1, 0, 0)
			s.receive(9, 1)
		}},
		{"policy 1: a longer time to live spares what is locked", dies(api.PolicyAge, 0), func(s *script) {
			s.send(1, 0)
			s.receive(1, 0)
			s.expire(command.LaneWatermarks{Age: 1})
			s.set(func(a *api.ShardAttributes) { a.DeadLetter.MaxTimeToLive = time.Hour })
			s.at(30).receive(1, 0)
		}},
		{"policy 1: a million die as one run", dies(api.PolicyAge, 0), func(s *script) {
			for range 250 {
				s.send(4000, 0)
			}
			s.expire(command.LaneWatermarks{Age: 1_000_000})
			s.counts(0, 1_000_000, 0, 0)
			if size := len(s.b.Encode()); size > 200 {
				s.t.Fatalf("the snapshot has %d bytes", size)
			}
			s.op(&api.Forget{Number: 999_999})
			if n, at := s.b.TransferHead(s.id, 9); n != 999_999 || len(at) != 1 || at[0].Seq != 999_999 {
				s.t.Fatal(n, at)
			}
		}},
		{"numbers of dead messages past their retention stay unused", dies(api.PolicyReceives, 1), func(s *script) {
			s.send(3, 0)
			for _, lock := range []int64{2000, 1000, 3000} { // position 1 dies first, then 0, then 2
				s.op(&api.Receive{Max: 1, Lock: time.Duration(lock) * time.Millisecond})
			}
			s.at(2).expire(command.LaneWatermarks{Low: 1})
			s.at(3).expire(command.LaneWatermarks{})
			if n, at := s.b.TransferHead(s.id, 9); n != 0 || len(at) != 1 || at[0].Seq != 1 {
				s.t.Fatal(n, at)
			}
			s.op(&api.Forget{Number: 1})
			if n, at := s.b.TransferHead(s.id, 9); n != 2 || len(at) != 1 || at[0].Seq != 2 {
				s.t.Fatal(n, at)
			}
		}},
		{"without the policy the dead come back, counts kept", dies(api.PolicyReceives, 1), func(s *script) {
			s.send(1, 0)
			s.receive(1, 0)
			s.at(30).receive(1)
			s.set(func(a *api.ShardAttributes) { a.DeadLetter = api.DeadLetterPolicy{} })
			s.counts(1, 0, 0, 0)
			if d := s.op(&api.Receive{Max: 1}).Deliveries; len(d) != 1 || d[0].Count != 2 || d[0].First != start {
				s.t.Fatalf("%+v", d)
			}
			if n, at := s.b.TransferHead(s.id, 9); n != 1 || at != nil {
				s.t.Fatal(n, at)
			}
		}},
		{"prepared, committed, received", asks, func(s *script) {
			id := s.prepare(2)
			s.receive(2)
			s.counts(0, 0, 0, 0)
			s.send(1, 0)
			s.refused(s.decide(id[1], true), nil)
			s.prepared(1, 0)
			s.receive(9, 0, 1) // in the order in which they became visible
			s.refused(s.decide(id[0], true), nil)
			if p := s.out.Placed; len(p) != 1 || api.NewMsgID(7, p[0].Index, p[0].Slot) != id[0] || p[0].Bytes != 2 || p[0].Seq != 2 {
				s.t.Fatalf("placed %+v", p)
			}
			s.receive(9, 2)
			s.prepared(0, 0)
		}},
		{"rolled back, and never to be had again", func(a *api.ShardAttributes) { asks(a); rewindable(a) }, func(s *script) {
			id := s.prepare(1)[0]
			s.refused(s.decide(id, false), nil)
			s.refused(s.decide(id, true), api.ErrNotPrepared)
			s.refused(s.decide(id, false), api.ErrNotPrepared)
			s.refused(s.rewind(0), nil)
			s.receive(9)
			s.counts(0, 0, 0, 0)
		}},
		{"committed twice is there once", asks, func(s *script) {
			id := s.prepare(1)[0]
			s.refused(s.decide(id, true), nil)
			s.refused(s.decide(id, true), api.ErrNotPrepared)
			s.refused(s.decide(id, false), api.ErrNotPrepared)
			s.receive(9, 0)
		}},
		{"ids nobody was given", asks, func(s *script) {
			id := s.prepare(1)[0]
			for _, other := range []api.MsgID{0, id + 1, id - 1, 1<<64 - 1} {
				s.refused(s.decide(other, true), api.ErrNotPrepared)
			}
			s.prepared(1, 0)
		}},
		{"asked about at intervals, three times, then parked", asks, func(s *script) {
			id := s.prepare(1)[0]
			s.at(9.999).asked(0, id)
			s.at(10).asked(1, id, id)
			s.at(19.999).asked(0, id)
			s.at(25).asked(1, id) // late, once a producer is connected
			s.at(34.999).asked(0, id)
			s.at(35).asked(1, id)
			s.at(44.999).prepared(1, 0)
			s.at(45).prepared(1, 1)
			s.at(1e6).asked(0, id)
			s.prepared(1, 1)
			s.refused(s.decide(id, true), nil)
			s.prepared(0, 0)
			s.receive(1, 0)
		}},
		{"an interval of its own", asks, func(s *script) {
			s.op(&api.Prepare{Interval: 500 * time.Millisecond, Bodies: bodies(1)})
			if at := s.b.NextQuery(s.id); at != start+500 {
				s.t.Fatal(at)
			}
		}},
		{"prepared messages take room", func(a *api.ShardAttributes) { asks(a); a.MaxMsgHeapNum = 2 }, func(s *script) {
			id := s.prepare(1)[0]
			s.send(1, 0)
			s.refused(s.op(&api.Send{Bodies: bodies(1)}).Err, api.ErrHeapFull)
			s.refused(s.op(&api.Prepare{Bodies: bodies(1)}).Err, api.ErrHeapFull)
			s.refused(s.decide(id, true), nil)
			s.receive(9, 0, 1)
		}},
		{"an ordinary queue takes no prepared messages", nil, func(s *script) {
			s.refused(s.op(&api.Prepare{Bodies: bodies(1)}).Err, api.ErrTransaction)
			s.refused(s.decide(1, true), api.ErrNotPrepared)
		}},
		{"what is prepared stays when the queue becomes an ordinary one", asks, func(s *script) {
			id := s.prepare(1)[0]
			s.set(func(a *api.ShardAttributes) { a.Transaction.On = false })
			s.at(10).asked(1, id)
			s.refused(s.decide(id, true), nil)
			s.receive(1, 0)
		}},
		{"retention does not end what is not decided, and begins with the commit", asks, func(s *script) {
			s.send(1, 0)
			id := s.prepare(1)[0]
			s.expire(command.LaneWatermarks{Low: 1 << 40})
			s.prepared(1, 0)
			s.refused(s.decide(id, true), nil)
			s.receive(9, 1)
		}},
		{"a clear ends what is prepared", asks, func(s *script) {
			id := s.prepare(1)[0]
			s.op(&api.Clear{})
			s.prepared(0, 0)
			s.refused(s.decide(id, true), api.ErrNotPrepared)
		}},
		{"a session's send is stored once", nil, func(s *script) {
			e := s.session(9)
			one := s.stored(0, 9, e, 1, 0)
			two := s.stored(0, 9, e, 2, 0)
			s.stored(one, 9, e, 1, 0)
			s.reopened()
			s.stored(two, 9, e, 2, 0)
			s.stored(one, 9, e, 1, 0)
			s.receive(9, 0, 1)
			s.counts(0, 2, 0, 0)
		}},
		{"a repetition is answered even when the message is deleted or the queue is full", func(a *api.ShardAttributes) { a.MaxMsgHeapNum = 1 }, func(s *script) {
			e := s.session(9)
			one := s.stored(0, 9, e, 1, 0)
			_, err := s.sendOnce(9, e, 2, 0)
			s.refused(err, api.ErrHeapFull)
			s.stored(one, 9, e, 1, 0)
			s.deleted(s.receive(1, 0)...)
			s.stored(one, 9, e, 1, 0)
			s.op(&api.Clear{})
			s.stored(one, 9, e, 1, 0)
			if two := s.stored(0, 9, e, 2, 0); two == one {
				s.t.Fatal("what was refused was not stored")
			}
		}},
		{"requests of a session may overtake each other", nil, func(s *script) {
			e := s.session(9)
			three := s.stored(0, 9, e, 3, 0)
			one := s.stored(0, 9, e, 1, 0)
			two := s.stored(0, 9, e, 2, 0)
			s.reopened()
			s.stored(three, 9, e, 3, 0)
			s.stored(two, 9, e, 2, 0)
			s.stored(one, 9, e, 1, 0)
		}},
		{"an answer is kept for 1,024 requests, or until it is acknowledged", nil, func(s *script) {
			e := s.session(9)
			one := s.stored(0, 9, e, 1, 0)
			s.stored(0, 9, e, 1024, 0)
			s.stored(one, 9, e, 1, 0)
			s.stored(0, 9, e, 1025, 0)
			_, err := s.sendOnce(9, e, 1, 0)
			s.refused(err, api.ErrRequestOld)
			s.stored(0, 9, e, 2, 0)
			s.stored(0, 9, e, 1026, 1026)
			_, err = s.sendOnce(9, e, 1025, 0)
			s.refused(err, api.ErrRequestOld)
			_, err = s.sendOnce(9, e, 0, 0)
			s.refused(err, api.ErrRequestOld)
		}},
		{"a session is its epoch's", nil, func(s *script) {
			_, err := s.sendOnce(9, 0, 1, 0)
			s.refused(err, api.ErrSession)
			e := s.session(9)
			one := s.stored(0, 9, e, 1, 0)
			young := s.session(9)
			_, err = s.sendOnce(9, e, 1, 0)
			s.refused(err, api.ErrSession)
			if other := s.stored(0, 9, young, 1, 0); other == one {
				s.t.Fatal("the sessions have one memory")
			}
			_, err = s.sendOnce(8, young, 1, 0)
			s.refused(err, api.ErrSession)
		}},
		{"the session used longest ago makes room, and its requests are never taken for new", nil, func(s *script) {
			first := s.session(1)
			s.stored(0, 1, first, 1, 0)
			second := s.session(2)
			for id := uint64(3); id <= 1024; id++ {
				s.session(id)
			}
			one := s.stored(0, 1, first, 2, 0) // used again, so the second session is evicted
			s.session(1025)
			s.reopened()
			_, err := s.sendOnce(2, second, 1, 0)
			s.refused(err, api.ErrSession)
			s.stored(one, 1, first, 2, 0)
			again := s.session(2)
			_, err = s.sendOnce(2, second, 1, 0)
			s.refused(err, api.ErrSession)
			s.stored(0, 2, again, 1, 0)
		}},
		{"everything about it is in the snapshot", asks, func(s *script) {
			id := s.prepare(3)
			s.at(10).asked(1, id[0])
			s.at(20).asked(1, id[0])
			s.at(30).asked(1, id[0])
			s.reopened()
			s.at(40).prepared(3, 3) // nobody was asked about two of them
			s.asked(2, id...)
			s.reopened()
			s.prepared(3, 1)
			s.at(50).asked(2, id...)
			s.reopened()
			s.refused(s.decide(id[0], true), nil)
			s.prepared(2, 0)
			s.refused(s.decide(id[2], false), nil)
			s.reopened()
			s.prepared(1, 0)
		}},
		{"an older version of the attributes changes nothing", nil, func(s *script) {
			s.set(rewindable)
			s.op(&api.SetShard{Version: 2})
			s.op(&api.OpenShard{Version: 9})
			if a, v, ok := s.b.Attributes(s.id); !ok || v != 2 || a.Rewind != time.Hour {
				s.t.Fatal(a, v)
			}
		}},
		{"time does not go back", nil, func(s *script) {
			s.send(1, 0)
			s.at(40).receive(1, 0)
			s.at(0).receive(1)
			if s.b.Time() != start+40_000 {
				s.t.Fatal(s.b.Time())
			}
			s.at(70).receive(1, 0)
		}},
		{"wake times", nil, func(s *script) {
			s.send(2, 0)
			s.send(1, 40*time.Second)
			s.receive(1, 0)
			s.at(10).receive(1, 1)
			for _, w := range [][2]int64{{10, 30}, {30, 40}, {39, 40}, {40, 0}} {
				want := start + w[1]*1000
				if w[1] == 0 {
					want = 0
				}
				if got := s.b.NextWake(s.id, start+w[0]*1000); got != want {
					s.t.Fatalf("after %d s: %d, want %d", w[0], got-start, want-start)
				}
			}
		}},
	} {
		for level := api.SetLevel(api.FirstLevel); level <= api.NewestLevel; level++ {
			t.Run(fmt.Sprintf("%s, level %d", c.name, level), func(t *testing.T) {
				s := newScript(t, c.change)
				s.one(s.now, command.Op{Call: &api.RaiseLevel{Level: level}})
				c.run(s)
			})
		}
	}
}

// TestJob moves messages to two queues, and deletes others.
func TestJob(t *testing.T) {
	s := newScript(t, rewindable)
	start := func() *api.Error { return s.op(&command.StartJob{ID: 5, Spec: []byte("order")}).Err }
	steer := func(state api.JobState) *api.Error { return s.op(&command.SetJobState{ID: 5, State: state}).Err }
	place := command.LaneSeq{}
	pick := func(want int, picked ...command.Picked) {
		t.Helper()
		op := &command.Pick{ID: 5, From: place, Next: command.LaneSeq{Seq: place.Seq + 1}, Scanned: 1, Picked: picked}
		if r := s.op(op); r.Err != nil || r.N != want {
			t.Fatalf("%+v", r)
		}
		s.refused(s.op(op).Err, api.ErrNoJob) // the job is no longer at that position
		place = op.Next
	}
	run := func(to api.QueueID, from, n uint64) command.Picked {
		return command.Picked{To: to, Seq: from, N: n}
	}
	leaving := func(number uint64, to api.QueueID, want ...uint64) {
		t.Helper()
		got, at := s.b.TransferHead(s.id, 9)
		queue, moved := s.b.TransferTarget(s.id)
		if got != number || len(at) != len(want) || queue != to || !moved {
			t.Fatalf("from %d: %+v for queue %d", got, at, queue)
		}
		for i := range want {
			if at[i].Seq != want[i] {
				t.Fatalf("%+v", at)
			}
		}
	}
	s.send(10, 0)
	s.refused(start(), api.ErrUpgradePending)
	s.one(s.now, command.Op{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	s.refused(steer(api.JobPaused), api.ErrNoJob)
	s.refused(start(), nil)
	s.receive(2, 0, 1)
	locked := s.at(30).receive(1, 2) // the others can be received again

	pick(2, run(7, 0, 3), run(7, 1, 2))  // 2 is locked, and 0 and 1 leave once
	pick(3, run(8, 4, 2), run(0, 9, 99)) // 9 is deleted
	leaving(0, 7, 0, 1)
	s.reopened()
	s.counts(4, 5, 0, 1)
	s.op(&api.Forget{Number: 2})
	leaving(2, 8, 4, 5)

	s.refused(steer(api.JobCancelled), nil)
	s.refused(steer(api.JobRunning), api.ErrNoJob)
	s.refused(s.op(&command.StartJob{ID: 6}).Err, api.ErrJobRunning) // 4 and 5 are in transit
	before, _ := s.b.Job(s.id)
	if r := s.op(&command.Reclaim{Number: 3, State: api.JobFailed}); r.N != 1 {
		t.Fatalf("%+v", r)
	}
	if after, _ := s.b.Job(s.id); after.Taken != before.Taken-1 || after.State != api.JobCancelled {
		t.Fatalf("%+v after %+v", after, before)
	}
	s.op(&api.Forget{Number: 4})
	s.refused(s.op(&command.StartJob{ID: 6}).Err, nil)

	s.deleted(locked...)
	s.refused(s.rewind(0), nil)
	s.receive(9, 4, 2, 3, 6, 7, 8, 9) // 0, 1 and 5 have moved to other queues
}

func TestDroppedShardStaysDropped(t *testing.T) {
	s := newScript(t, nil)
	s.send(1, 0)
	s.op(&api.DropShard{})
	if len(s.out.Dropped) != 1 || s.b.Has(s.id) {
		t.Fatal(s.out.Dropped)
	}
	s.op(&api.DropShard{})
	if len(s.out.Dropped) != 0 {
		t.Fatal("dropped twice")
	}
	s.refused(s.op(&api.OpenShard{Version: 2}).Err, api.ErrQueueNotExist)
	s.refused(s.op(&api.Send{Bodies: bodies(1)}).Err, api.ErrQueueNotExist)
	s.id++
	s.op(&api.DropShard{})
	s.refused(s.op(&api.OpenShard{Version: 1}).Err, api.ErrQueueNotExist)
}

func TestTransferArrivesOnce(t *testing.T) {
	s := newScript(t, func(a *api.ShardAttributes) { a.MaxMsgHeapNum = 1 })
	transfer := func(base, number uint64, n int) Result {
		return s.op(&api.Transfer{From: 5, Base: base, Number: number, Bodies: bodies(n), IDs: make([]api.MsgID, n)})
	}
	for _, c := range []struct {
		base, number uint64
		n            int
		want         uint64
		stored       int
		refused      bool
	}{
		{0, 0, 3, 3, 3, false},
		{0, 0, 3, 3, 0, false},    // duplicate
		{0, 2, 3, 5, 2, false},    // overlapping
		{0, 6, 1, 5, 0, true},     // a gap
		{6, 6, 1, 7, 1, false},    // a gap of numbers that will not come
		{0, 4, 2, 7, 0, false},    // late
		{20, 18, 4, 22, 2, false}, // partly below the base

		// Both sites have promoted the source, and the winning site has dead messages of an earlier failover epoch.
		{34 << failoverEpochBits, 34 << failoverEpochBits, 1, 34<<failoverEpochBits + 1, 1, false},
		{33 << failoverEpochBits, 33 << failoverEpochBits, 2, 33<<failoverEpochBits + 2, 2, false},
		{33 << failoverEpochBits, 33 << failoverEpochBits, 2, 33<<failoverEpochBits + 2, 0, false},
		{21, 21, 2, 23, 1, false},
		{34 << failoverEpochBits, 34 << failoverEpochBits, 1, 34<<failoverEpochBits + 1, 0, false},
		{35<<failoverEpochBits - 1, 35<<failoverEpochBits - 1, 2, 35<<failoverEpochBits + 1, 2, false}, // the numbers outgrow their epoch's range
		{35<<failoverEpochBits - 1, 35<<failoverEpochBits - 1, 2, 35<<failoverEpochBits + 1, 0, false},
	} {
		r := transfer(c.base, c.number, c.n)
		if r.Number != c.want || r.N != c.stored || (r.Err != nil) != c.refused {
			t.Fatalf("%+v: %+v", c, r)
		}
		if c.stored > 0 && (len(s.out.Placed) != 1 || int(s.out.Placed[0].Slot) != c.n-c.stored) {
			t.Fatalf("%+v: %+v", c, s.out.Placed)
		}
	}
	s.counts(14, 0, 0, 0)
}

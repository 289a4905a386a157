package sim

import (
	"math"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	corequeue "github.com/opencmq/cmq/internal/core/queue"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// The oracle checks the rules of groups that the history cannot show: a key has one lane, no long poll ends empty while
// a group is ready (G4), and the messages without a group id have their share (G6).

// checkOneLanePerKey reads the live messages of all groups from a replica's files, and checks that no key has messages in two lanes.
// The caller must have checked that all messages are readable.
func (o *oracle) checkOneLanePerKey(p *replica) {
	o.walkShards(p, func(id api.ShardID, s *corequeue.Shard) {
		if !p.m.Broker().Serves(id) {
			return
		}
		lanes, keysPerLane := map[api.GroupKey]int64{}, map[int64]int{}
		s.Live(func(lane int64, lo, hi uint64) bool {
			if !api.IsGroupLane(lane) {
				return true
			}
			for _, key := range p.groupKeys(msgindex.Key{Shard: uint64(id), Lane: lane}, lo, hi) {
				if s.FIFO() {
					key = key.WithoutPriority()
				}
				switch other, seen := lanes[key]; {
				case !seen:
					lanes[key] = lane
					keysPerLane[lane]++
				case other != lane:
					o.w.violation("one lane per key", "set %d node %d: shard %d has messages with the key %#x in the lanes %d and %d", p.set, p.node.id, id, key, other, lane)
					return false
				}
			}
			return true
		})
		if len(keysPerLane) < len(lanes) {
			o.w.stats.hit("shards with shared lanes")
		}
	})
}

// groupKeys returns the keys of the stored messages at the positions [lo, hi) of a lane.
func (p *replica) groupKeys(lane msgindex.Key, lo, hi uint64) (keys []api.GroupKey) {
	runs, _ := p.m.Runs(lane, lo, hi, math.MaxInt)
	for _, r := range runs {
		for i := range r.N {
			if m, err := p.st.Message(store.Ref{Index: r.Index, Slot: r.Slot + i}); err == nil {
				properties, _ := command.DecodeProperties(m.Origin, m.Body)
				keys = append(keys, properties.Attributes.Hashes().Group)
			}
		}
	}
	return keys
}

// walkShards visits private copies of the replica's shards.
func (o *oracle) walkShards(p *replica, visit func(api.ShardID, *corequeue.Shard)) {
	err := broker.WalkSnapshot(p.set, [][]byte{p.m.Broker().Encode()}, func(id api.ShardID, s *corequeue.Shard) error {
		visit(id, s)
		return nil
	})
	if err != nil {
		o.w.violation("snapshot", "set %d node %d: %v", p.set, p.node.id, err)
	}
}

// maxPollDelay is how long a poll may wait although a message is ready. A leader waits up to 200 ms to fill a batch.
const maxPollDelay = 250 * time.Millisecond

// readyShard describes a shard at a moment at which a poll was waiting although it could have got a message.
type readyShard struct {
	at      int64      // cluster time
	numbers [16]uint64 // see queue.Shard.Numbers
}

// watchPoll looks at the shard of a long poll shortly before the poll ends.
func (o *oracle) watchPoll(a *attempt) {
	lead := a.req.Wait() - maxPollDelay - 10*time.Millisecond
	if !o.w.knobs.groups || a.req.Call.Kind() != api.KindReceive || lead <= 0 {
		return
	}
	a.node.after(lead, func() {
		if !a.done && a.engine.Parked() {
			o.w.stats.hit("waiting polls examined")
			a.readyShard = o.findReadyMessage(a)
		}
	})
}

// checkEmptyPoll checks that a poll does not end empty after it has waited beside the same ready message for maxPollDelay (G4).
func (o *oracle) checkEmptyPoll(a *attempt, r *api.Reply) {
	before := a.readyShard
	if before == nil || a.cancelled || r.Err != nil || len(r.Messages) > 0 {
		return
	}
	now := o.findReadyMessage(a)
	if now != nil && now.numbers == before.numbers && now.at-before.at >= maxPollDelay.Milliseconds() {
		o.w.violation("G4", "set %d: a poll of shard %d of %d ended empty, although a message was ready for %d ms",
			a.call.set, a.req.Shard.Ordinal(), a.req.Shard.Queue(), now.at-before.at)
	}
}

// findReadyMessage tries a receive on a copy of the poll's shard, so that it does not depend on the leader's estimate of the ready
// messages. It returns nil if that receive gets nothing, or if the leader has a reason not to serve the poll: its disk may be full, it
// may not serve the shard, or another receive is in progress.
func (o *oracle) findReadyMessage(a *attempt) (ready *readyShard) {
	p, b := a.machine.p, a.machine.Broker()
	competes := func(other *attempt) bool {
		return other != a && other.machine == a.machine && other.req.Shard == a.req.Shard && other.req.Call.Kind() == api.KindReceive &&
			!other.done && !other.engine.Parked()
	}
	if p.removed || !p.r.Leading() || p.node.diskSize >= 0 || !b.Serves(a.req.Shard) || slices.ContainsFunc(p.node.attempts, competes) {
		return nil
	}
	if status := p.r.Status(p.node.now()); status.Applied < status.Last {
		return nil
	}
	now := b.TimeOf(a.req.Shard, max(b.Time(), p.r.Time(p.node.now())))
	o.walkShards(p, func(id api.ShardID, s *corequeue.Shard) {
		if id != a.req.Shard {
			return
		}
		numbers := s.Numbers()
		s.AdvanceTime(now)
		if got, _ := s.Receive(b.Level(), now, &api.Receive{Max: 1}, nil); len(got) > 0 {
			ready = &readyShard{now, numbers}
		}
	})
	return ready
}

// checkFairness checks G6 after some of the entries whose receives give the messages without a group id a share.
func (o *oracle) checkFairness(p *replica, entry []byte) {
	batch, err := command.Parse(entry)
	if err != nil || !o.w.knobs.groups {
		return
	}
	for op, ops := (command.Op{}), batch.Ops(); ops.Next(&op); {
		receive, ok := op.Call.(*api.Receive)
		if !ok || receive.Schedule.Fairness == 0 {
			continue
		}
		o.w.stats.hit("receives with a share for messages without a group")
		if p.m.Broker().Index()%4 == 0 { // a copy of the state takes long
			o.checkUngroupedShare(p, op.Shard, receive.Schedule.Fairness)
		}
		return
	}
}

// checkUngroupedShare adds a backlog to a copy of a shard, because the clients leave too little. It then receives all
// messages, those of the normal priority first. While one without a group id is ready, at most four deliveries in a
// row may go to groups (G6).
func (o *oracle) checkUngroupedShare(p *replica, shard api.ShardID, fairness api.Fairness) {
	b := p.m.Broker()
	now := b.TimeOf(shard, b.Time())
	normal := api.PrioritySet(0).With(api.PriorityNormal)
	schedule := api.Schedule{RetriesFirst: true, Prefer: normal, Fairness: fairness}
	o.walkShards(p, func(id api.ShardID, s *corequeue.Shard) {
		if id != shard {
			return
		}
		s.AdvanceTime(now)
		for _, group := range []string{"", "a", "b", "c", "d", "e", "f"} {
			s.Arrive(api.NewGroupKey(group, api.PriorityNormal), 4)
			s.Settle()
		}
		deliveries, _ := s.Receive(b.Level(), now, &api.Receive{Max: 1000, Schedule: schedule}, nil)
		inRow := 0
		for _, d := range deliveries {
			if api.IsGroupLane(d.Lane) {
				inRow++
				continue
			}
			if inRow > 4 {
				o.w.violation("G6", "set %d: shard %d gives groups %d deliveries in a row, before a message without "+
					"a group id", p.set, id, inRow)
			}
			inRow = 0
		}
	})
}

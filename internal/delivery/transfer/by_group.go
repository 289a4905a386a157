package transfer

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// A queue that is sharded by key stores each message in the shard of its group. The source divides its list into runs, which are
// consecutive messages for the same shard. It sends each run with the run's first number as the Base, so the shard does not wait for
// the numbers that belong to other shards:
//
//	transfer number   10  11  12  13  14  15
//	shard             A   A   B   A   B   B      A gets [10, 12) and [13, 14); B gets [12, 13) and [14, 16)
//
// A shard takes every number below a run that it has stored for a duplicate. So it must never store a run before all its earlier
// runs. Two rules ensure that, even if a former leader of the source is still sending:
//
//   - A Transfer has one run, and is sent only after all earlier runs have been acknowledged.
//   - A Spread has all listed runs of a shard as its shares, in order. The shard applies them in one step, and if it has no room for a
//     run, it has none for the later runs either.
//
// The source forgets only the messages before the first message that has not arrived. It sends the others again.

// ShardOf returns the shard that gets the messages of a group. One transfer takes consecutive messages for one shard.
func (d *Destination) ShardOf(group api.GroupKey) api.ShardID {
	if d.byGroup == nil {
		return d.Shard
	}
	return d.byGroup.ShardForGroup(group).ID
}

// run is the listed messages with the indexes [lo, hi), which belong to the same shard.
type run struct {
	shard  api.Shard
	lo, hi int
}

// runsOf divides messages into runs for the shards of q.
func runsOf(q *api.Queue, messages []api.Message) (runs []run) {
	for i := range messages {
		shard := q.ShardForGroup(messages[i].Attributes.Hashes().Group)
		if last := len(runs) - 1; last >= 0 && runs[last].shard == shard {
			runs[last].hi++
		} else {
			runs = append(runs, run{shard, i, i + 1})
		}
	}
	return runs
}

// round is the state of sending the listed messages to several shards.
type round struct {
	steps   []Step // the first has been sent; the others follow one by one
	arrived uint64 // the answers so far show no message below this number that has not arrived
	refusal error  // why a shard has refused a share
}

// transfersByGroup returns the round that copies dead letters or a job's messages: one Transfer for each run.
func (s *Source) transfersByGroup(q *api.Queue) (r round) {
	for _, run := range runsOf(q, s.list.Messages) {
		req := transfer(s.Shard, run.shard.ID, s.list, &s.deaths, run.lo, run.hi)
		end := run.lo + len(api.BodiesIn(req.Call))
		r.steps, r.arrived = append(r.steps, Step{Set: run.shard.Set, Request: req}), s.list.FirstTransfer+uint64(end)
		if end < run.hi { // the rest of the run does not fit, and no later run may overtake it
			break
		}
	}
	return r
}

// spreadsByGroup returns the round that copies an outbox's messages: one Spread for each set, with a share for each run.
func (s *Source) spreadsByGroup(q *api.Queue) round {
	r := round{arrived: s.list.FirstTransfer + uint64(len(s.list.Messages))}
	for _, run := range runsOf(q, s.list.Messages) {
		at := slices.IndexFunc(r.steps, func(step Step) bool { return step.Set == run.shard.Set })
		if at < 0 {
			at, r.steps = len(r.steps), append(r.steps, Step{Set: run.shard.Set, Request: api.Request{Call: &api.Spread{Delay: s.to.Delay}}})
		}
		call, first := r.steps[at].Request.Call.(*api.Spread), s.list.FirstTransfer+uint64(run.lo)
		share := api.Share{Shard: run.shard.ID, From: s.Shard, Base: first, Number: first}
		for _, msg := range s.list.Messages[run.lo:run.hi] {
			share.Indexes = append(share.Indexes, uint16(len(call.IDs)))
			call.IDs, call.Bodies, call.Attributes = append(call.IDs, msg.ID), append(call.Bodies, msg.Body), append(call.Attributes, msg.Attributes)
		}
		s.addPublishTimes(call, s.list.Messages[run.lo:run.hi])
		call.Shares = append(call.Shares, share)
	}
	return r
}

func (s *Source) startRound(r round) Step {
	s.phase, s.round = dividing, r
	return r.steps[0]
}

// continueRound takes the reply to a request of the round. After the last request, it lets the source forget what has arrived.
func (s *Source) continueRound(reply *api.Reply) Step {
	r := &s.round
	if call, ok := r.steps[0].Request.Call.(*api.Spread); ok {
		r.noteShares(call.Shares, reply)
	}
	r.steps = r.steps[1:]
	switch {
	case len(r.steps) > 0:
		return r.steps[0]
	case r.arrived == s.list.FirstTransfer:
		return s.fail(r.refusal)
	}
	return s.forget(r.arrived)
}

// noteShares lowers arrived to the first message of the shares that was not stored.
func (r *round) noteShares(shares []api.Share, reply *api.Reply) {
	for i, share := range shares {
		switch {
		case reply.Errors[i] != nil && share.Number < r.arrived:
			r.arrived, r.refusal = share.Number, reply.Errors[i]
		case reply.Errors[i] == nil && reply.NextTransfers[i] < share.Number+uint64(len(share.Indexes)):
			r.arrived = min(r.arrived, reply.NextTransfers[i])
		}
	}
}

// dropPriorities removes the priorities that messages have brought into a FIFO queue, which ignores them. A standard queue
// would store each priority of a group separately, and lose the group's order.
func dropPriorities(messages []api.Message) {
	for i := range messages {
		keys := messages[i].Attributes.Keys()
		keys.Priority = api.PriorityNormal
		messages[i].Attributes = messages[i].Attributes.WithKeys(keys)
	}
}

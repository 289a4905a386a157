package server

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
)

// inventory holds the backlogs and rates that some sets have reported.
type inventory struct {
	table *meta.Table
	sets  map[api.SetID]*setInventory // the sets that were queried; a nil value means that the set did not respond

	counters map[api.ShardID]api.ShardStatus // for the shards that countShards has queried
}

// setInventory is the response of one set.
type setInventory struct {
	leader api.NodeID
	shards map[api.ShardID]*api.Load
	work   int64 // messages that were recently stored, received or deleted
}

// fetchInventory asks sets for the shards that are not empty.
func (h *placementHandlers) fetchInventory(ctx context.Context, table *meta.Table, sets []api.SetID) *inventory {
	return h.querySets(ctx, table, sets, &api.ListLoads{NonEmpty: true})
}

// fetchFullInventory asks sets for all shards. A plan needs that, because it compares the sets by their numbers of shards.
func (h *placementHandlers) fetchFullInventory(ctx context.Context, table *meta.Table, sets []api.SetID) *inventory {
	return h.querySets(ctx, table, sets, new(api.ListLoads))
}

// querySets queries sets in parallel.
func (h *placementHandlers) querySets(ctx context.Context, table *meta.Table, sets []api.SetID, call *api.ListLoads) *inventory {
	ctx, cancel := clock.WithTimeout(ctx, h.Clock, setCallTimeout)
	defer cancel()
	v := &inventory{table: table, sets: map[api.SetID]*setInventory{}}
	responses := make([]*setInventory, len(sets))
	var wg sync.WaitGroup
	for i, set := range sets {
		wg.Go(func() { responses[i] = h.fetchSetInventory(ctx, set, call) })
	}
	wg.Wait()
	for i, set := range sets {
		v.sets[set] = responses[i]
	}
	return v
}

func (h *placementHandlers) fetchSetInventory(ctx context.Context, set api.SetID, call *api.ListLoads) *setInventory {
	reply, err := h.Do(ctx, set, api.Request{Call: call})
	if err != nil || reply.Err != nil {
		return nil
	}
	s := &setInventory{leader: h.Leader(set), shards: map[api.ShardID]*api.Load{}}
	api.ReadLoads(reply.Loads, func(id api.ShardID, l *api.Load) {
		s.shards[id] = l
		s.work += l.Recent.Arrived + l.Recent.Received + l.Recent.Deleted
	})
	return s
}

// countShards asks each shard of a queue for the counts that the set's load report omits: prepared messages, and messages kept for a
// rewind.
func (h *placementHandlers) countShards(ctx context.Context, v *inventory, s meta.Subject, q *api.Queue) {
	if s.Topic {
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, h.Clock, setCallTimeout)
	defer cancel()
	counters := make([]api.ShardStatus, len(q.Shards))
	var wg sync.WaitGroup
	for i, shard := range q.Shards {
		if v.sets[shard.Set] == nil {
			continue
		}
		wg.Go(func() {
			if reply, err := h.Do(ctx, shard.Set, api.Request{Shard: shard.ID, Call: &api.Status{}}); err == nil {
				counters[i] = reply.Status
			}
		})
	}
	wg.Wait()
	v.counters = map[api.ShardID]api.ShardStatus{}
	for i, shard := range q.Shards {
		v.counters[shard.ID] = counters[i]
	}
}

// load returns the load of a shard, or the sum over all subscriptions if the shard represents a topic. It is zero if the set did not
// respond.
func (v *inventory) load(shard api.Shard) (sum api.Load) {
	s := v.sets[shard.Set]
	if s == nil {
		return sum
	}
	ids := []api.ShardID{shard.ID}
	for _, sub := range v.table.Subscriptions(api.TopicID(shard.ID.Queue())) {
		ids = append(ids, sub.ID.Shard())
	}
	for _, id := range ids {
		if l := s.shards[id]; l != nil {
			sum.Add(l)
		}
	}
	return sum
}

func (v *inventory) shards(shards []api.Shard) []adminapi.Shard {
	list := []adminapi.Shard{}
	for _, shard := range shards {
		shown := adminapi.Shard{Ordinal: shard.ID.Ordinal(), Set: shard.Set, Sealed: shard.Sealed, Spare: shard.ID.IsSpare()}
		if q := v.table.QueueByID(shard.ID.Queue()); q != nil {
			shown.Stays = q.KeepsShard(shard.ID)
		}
		if s := v.sets[shard.Set]; s != nil {
			l := v.load(shard)
			shown.Leader, shown.Load = s.leader, &adminapi.ShardLoad{Messages: l.Messages(), In: api.PerSecond(l.Recent.Arrived),
				Out: api.PerSecond(l.Recent.Deleted)}
			shown.Load.Prepared, shown.Load.Rewindable = v.counters[shard.ID].Prepared, v.counters[shard.ID].Rewindable
			history := api.TopicID(shard.ID.Queue()).HistoryShard()
			if kept := s.shards[history]; kept != nil && v.table.TopicOfHistory(history) != nil {
				shown.Load.Rewindable = kept.Messages()
			}
		}
		list = append(list, shown)
	}
	return list
}

func (v *inventory) relocation(r *api.Relocation) adminapi.Relocation {
	out := adminapi.Relocation{
		Account: r.Owner, Name: r.Name, Topic: r.Topic, AccountName: v.table.AccountName(r.Owner),
		ID: r.QueueID, Epoch: r.Epoch, Verb: r.Verb(), Method: r.Method.String(), Stage: r.Stage.String(), From: v.shards(r.From), To: v.shards(r.To),
		Why: r.Reason, Began: time.UnixMilli(r.Began).UTC(),
	}
	if r.Stage >= api.Finished {
		out.Ended = time.UnixMilli(r.Ended).UTC()
	}
	for _, set := range setsOf(r.From, r.To) {
		if s, asked := v.sets[set]; asked && s == nil {
			out.Waits = append(out.Waits, fmt.Sprintf("replica set %d has no leader, or its leader does not respond", set))
		}
	}
	return out
}

// planned converts a relocation that has not started to its admin API form.
func (v *inventory) planned(r *api.Relocation) adminapi.Relocation {
	out := v.relocation(r)
	out.Stage, out.Began = adminapi.Planned, time.Time{}
	return out
}

// layout converts a queue and its relocation, which may be nil, to their admin API form.
func (v *inventory) layout(s meta.Subject, q *api.Queue, r *api.Relocation) adminapi.Layout {
	l := adminapi.Layout{
		Account: q.Owner, Name: q.Name, Topic: s.Topic, AccountName: v.table.AccountName(q.Owner),
		Epoch: q.Placement.Epoch(), Ordered: q.Ordered(), Pinned: q.Placement.Pinned,
		Shards: v.shards(q.Shards), Sets: v.table.DataSets(), SeveralAccounts: len(v.table.Accounts()) > 1,
	}
	if s.Topic {
		l.Subscriptions = len(v.table.Subscriptions(api.TopicID(q.ID)))
		l.SharesBodies = true
	}
	l.Keyed = !s.Topic && q.Attributes.Keyed()
	if q.Attributes.MaxInFlight < api.DefaultMaxInFlight {
		l.MaxInFlight = q.Attributes.MaxInFlight
	}
	if r != nil {
		l.Relocation = new(v.relocation(r))
	}
	return l
}

package route

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

// loadTimeout limits the request for a set's queue statistics. The queues of a set that does not answer in time are listed without
// statistics.
const loadTimeout = 2 * time.Second

// QueueLoads returns the message counts and traffic of the owner's queues, in the requested order. It asks all sets concurrently,
// each once for all its queues.
func (r *Router) QueueLoads(ctx context.Context, owner string, o api.LoadQuery) (*api.LoadList, error) {
	if err := r.syncForList(ctx); err != nil {
		return nil, err
	}
	table := r.cfg.Meta.Table()
	var shared []*api.Queue
	if o.Shared {
		shared = r.sharedQueues(table, owner)
	}
	_, matchingShared := page(shared, o.Search, 0, math.MaxInt, func(q *api.Queue) string { return q.Name })
	if o.Names != nil {
		unnamed := func(q *api.Queue) bool { return !slices.Contains(o.Names, api.FoldName(q.Name)) }
		matchingShared = slices.DeleteFunc(slices.Clone(matchingShared), unnamed)
	}
	queues, idle, loads := r.loadsForPage(ctx, table, owner, &o, matchingShared)
	list, counted := &api.LoadList{Total: idle}, make(map[api.QueueID]bool) // a dead-letter queue that several queues share is summed only once
	var found []*api.QueueLoad
	for _, q := range queues {
		if o.Visible != nil && !o.Visible(q.Name) {
			continue
		}
		one := loads.of(table, q)
		if dead := listedDeadLetterQueue(table, q, shared); dead != nil {
			deadLoad := loads.of(table, dead)
			one.Dead = deadLoad.Messages()
			if !deadLoad.Known && slices.ContainsFunc(dead.Shards, table.OnLostSet) { // as in QueueAttributes
				one.Dead = max(new(r.cfg.LastCounts(dead.Shards...)).Messages(), 1)
			}
			one.DeadShared = one.Dead > 0 && table.CountDeadLetterSources(dead.ID) > 1
			if !counted[dead.ID] {
				counted[dead.ID] = true
				list.Sum.Dead += one.Dead
			}
		}
		if one.Messages() > 0 && !counted[q.ID] && len(table.SubscriptionsUsing(q.ID)) > 0 {
			counted[q.ID] = true
			list.Sum.Dead += one.Messages()
		}
		if !one.Known {
			list.Unknown++
		}
		list.Sum.Add(&one.Load)
		list.Total++
		if !o.OmitEmpty || !one.Empty() {
			found = append(found, &one)
		}
	}
	if o.Search == "" && o.Names == nil && list.Total == idle+len(queues) { // a partial list may lack the source of a move
		list.Sum.Recent.Arrived -= list.Sum.Recent.Moved
	}
	api.SortLoads(found, o.By)
	found = found[min(o.Offset, len(found)):]
	for _, q := range found[:min(o.Limit, len(found))] {
		list.Queues = append(list.Queues, *q)
	}
	return list, nil
}

// listedDeadLetterQueue returns the dead-letter queue of q, or nil if it has none or if only q is shared with the account.
func listedDeadLetterQueue(table Table, q *api.Queue, shared []*api.Queue) *api.Queue {
	id := q.Attributes.DeadLetter.Queue
	if id == 0 || q.SharedBy != "" && !slices.ContainsFunc(shared, func(other *api.Queue) bool { return other.ID == id }) {
		return nil
	}
	return table.QueueByID(id)
}

// loadsForPage returns the owner's queues that match the search, in order of creation, then the shared queues, and their loads.
//
// In a long list it omits the queues that cannot be on the page and add nothing to the totals, and returns their number as idle. Equal
// loads are listed in order of creation, so these are the idle queues beyond the first Offset+Limit.
func (r *Router) loadsForPage(
	ctx context.Context, table Table, owner string, o *api.LoadQuery, shared []*api.Queue,
) (queues []*api.Queue, idle int, loads *setLoads) {
	total, _ := table.QueuePage(owner, "", 0, 0)
	if o.Search == "" && o.Names == nil && o.Visible == nil && total > api.MaxSelectedShards {
		loads = r.nonEmptyLoads(ctx, table)
	}
	if !loads.complete(table) {
		queues = append(matchingQueues(table, owner, o), shared...)
		return queues, 0, r.loadsOf(ctx, table, withDeadLetterQueues(table, queues), loads)
	}
	switch first := min(o.Offset, total) + min(o.Limit, total); {
	case o.OmitEmpty:
	case o.By == "name":
		queues = table.FirstQueuesByName(owner, first)
	default:
		_, queues = table.QueuePage(owner, "", 0, first)
	}
	for at := range loads.shards {
		if q := table.QueueByID(at.shard.Queue()); q != nil && q.Owner == owner {
			queues = append(append(queues, q), table.Sources(q.ID)...)
		}
	}
	slices.SortFunc(queues, func(a, b *api.Queue) int {
		if order := a.Created.Compare(b.Created); order != 0 {
			return order
		}
		return strings.Compare(api.FoldName(a.Name), api.FoldName(b.Name))
	})
	queues = slices.Compact(queues)
	return append(queues, shared...), total - len(queues), loads
}

// matchingQueues returns the owner's queues that match the search, in order of creation.
func matchingQueues(table Table, owner string, o *api.LoadQuery) (queues []*api.Queue) {
	if o.Names == nil {
		_, queues = table.QueuePage(owner, o.Search, 0, math.MaxInt)
	}
	for _, name := range o.Names {
		if q := table.Queue(owner, name); q != nil {
			queues = append(queues, q)
		}
	}
	return queues
}

// withDeadLetterQueues returns the queues and their dead-letter queues. It may repeat a queue.
func withDeadLetterQueues(table Table, queues []*api.Queue) []*api.Queue {
	all := slices.Clip(queues)
	for _, q := range queues {
		if dead := table.QueueByID(q.Attributes.DeadLetter.Queue); dead != nil {
			all = append(all, dead)
		}
	}
	return all
}

// selectLoads returns the call that lists the loads of these queues. If they are too many to name, it lists all shards.
func selectLoads(table Table, queues []*api.Queue) *api.ListLoads {
	var ids []api.ShardID
	for _, q := range queues {
		for _, shard := range placesOf(table, q) {
			ids = append(ids, shard.ID)
		}
		if len(ids) > api.MaxSelectedShards {
			return new(api.ListLoads)
		}
	}
	slices.Sort(ids)
	return &api.ListLoads{Shards: slices.Compact(ids)}
}

// TopicLoads returns the load of each topic. It asks each set once for all its topics.
func (r *Router) TopicLoads(ctx context.Context, topics []*api.Topic) ([]api.TopicLoad, error) {
	table := r.cfg.Meta.Table()
	backlogs := subscriptionsAsQueues(table, topics)
	asked := slices.Concat(backlogs, queuesThatShowProblems(table, topics))
	loads, list := r.loadsOf(ctx, table, asked, nil), make([]api.TopicLoad, len(topics))
	agentProblem := r.agentProblems(ctx)
	for i, t := range topics {
		sum := api.TopicLoad{Known: true, Subscriptions: make(map[api.SubscriptionID]*api.Load)}
		sum.Problems = make(map[api.SubscriptionID][]api.Problem)
		for _, s := range table.Subscriptions(t.ID) {
			one := loads.of(table, backlogs[0])
			backlogs = backlogs[1:]
			if s.Push.Paused { // it makes no attempts
				one.Failing = 0
			}
			sum.Known, sum.Subscriptions[s.ID] = sum.Known && one.Known, &one.Load
			sum.Add(&one.Load)
			var queue *api.QueueLoad
			if q := subscribedQueue(table, s); q != nil {
				queue = &api.QueueLoad{Queue: q, Load: loads.of(table, q).Load}
			}
			var ofAgent api.Problem
			if s.ByAgent() && one.HasBacklog() {
				ofAgent = agentProblem(s)
			}
			sum.Problems[s.ID] = s.Problems(&one.Load, queue, ofAgent)
			if dead := ownDeadLetterQueue(table, s); dead != nil && one.Tally.Removed[api.RemovalDeadLettered] > 0 {
				if held := loads.of(table, dead); held.Messages() > 0 {
					sum.Problems[s.ID] = append(sum.Problems[s.ID], problemDeadLetters)
				}
			}
			if slices.ContainsFunc(sum.Problems[s.ID], api.Problem.IsFailure) {
				sum.FailingSubscriptions++
			}
		}
		if sum.Known {
			list[i] = sum
		}
	}
	return list, nil
}

// subscribedQueue returns the queue to which a subscription delivers, or nil.
func subscribedQueue(table Table, s *api.Subscription) *api.Queue {
	if s.Protocol != api.ProtocolQueue {
		return nil
	}
	return table.Queue(s.Queue())
}

// problemDeadLetters says that a subscription has dead-lettered messages under the topic's current leader, and that its
// dead-letter queue is not empty. The second condition alone would mark every subscription that shares the queue.
const problemDeadLetters api.Problem = "dead-letters"

// ownDeadLetterQueue returns the subscription's dead-letter queue, or nil. That of another account is private.
func ownDeadLetterQueue(table Table, s *api.Subscription) *api.Queue {
	if s.Push.DeadLetter == 0 || s.Account() != s.Owner {
		return nil
	}
	return table.QueueByID(s.Push.DeadLetter)
}

// queuesThatShowProblems lists the dead-letter queues of the topics' subscriptions, and the subscribed queues in which
// a group can be blocked.
func queuesThatShowProblems(table Table, topics []*api.Topic) (queues []*api.Queue) {
	for _, t := range topics {
		for _, s := range table.Subscriptions(t.ID) {
			if dead := ownDeadLetterQueue(table, s); dead != nil {
				queues = append(queues, dead)
			}
			q := subscribedQueue(table, s)
			if q != nil && (q.Attributes.Groups.FIFO || q.Attributes.Groups.MaxInFlight > 0) {
				queues = append(queues, q)
			}
		}
	}
	return queues
}

// subscriptionsAsQueues describes each subscription of the topics as a queue.
func subscriptionsAsQueues(table Table, topics []*api.Topic) (queues []*api.Queue) {
	for _, t := range topics {
		for _, s := range table.Subscriptions(t.ID) {
			queues = append(queues, subscriptionAsQueue(t, s))
		}
	}
	return queues
}

// subscriptionAsQueue gives the queue the subscriber as its owner, so that its messages count toward that account's quota.
func subscriptionAsQueue(t *api.Topic, s *api.Subscription) *api.Queue {
	q := &api.Queue{ID: api.QueueID(s.ID), Owner: s.Account(), Shards: []api.Shard{{ID: s.ID.Shard(), Set: t.Set}}}
	q.Attributes.Site = t.Site
	return q
}

// setLoads holds the statistics that the sets have reported.
type setLoads struct {
	known            map[api.SetID]bool // the sets that have answered
	shards           map[place]*api.Load
	otherSiteUnknown bool // the other site, or one of its sets, has not answered
}

// complete reports whether all sets of both sites have answered. l may be nil.
func (l *setLoads) complete(table Table) bool {
	return l != nil && !l.otherSiteUnknown && len(l.known) == len(table.DataSets())
}

// of sums up the shards of a queue. A shard that is not open yet counts as empty.
func (l *setLoads) of(table Table, q *api.Queue) api.QueueLoad {
	sum := api.QueueLoad{Queue: q, Known: true}
	for _, shard := range q.Shards {
		if !l.known[shard.Set] || l.otherSiteUnknown && q.Linked() && l.shards[place{shard.ID, shard.Set}] == nil {
			return api.QueueLoad{Queue: q}
		}
	}
	for _, one := range partsOf(table, q, l.shards) {
		sum.Add(one)
	}
	return sum
}

// place is a shard on a set.
type place struct {
	shard api.ShardID
	set   api.SetID
}

// placesOf lists where the queue's shards may be: first their places in the table, then the targets of a relocation in progress.
func placesOf(table Table, q *api.Queue) []api.Shard {
	if r := table.Relocation(q.ID); r != nil {
		return slices.Concat(q.Shards, r.To)
	}
	return q.Shards
}

// setsWith lists the sets that may have shards of the queues.
func setsWith(table Table, queues []*api.Queue) (sets []api.SetID) {
	for _, q := range queues {
		for _, shard := range placesOf(table, q) {
			sets = append(sets, shard.Set)
		}
	}
	slices.Sort(sets)
	return slices.Compact(sets)
}

// partsOf selects the reports about the queue's shards from those of all sets. A shard that is being copied is on two sets and
// counts once.
func partsOf[T any](table Table, q *api.Queue, reported map[place]T) (parts []T) {
	var counted [api.MaxShards]bool
	for _, shard := range placesOf(table, q) {
		if part, there := reported[place{shard.ID, shard.Set}]; there && !counted[shard.ID.Ordinal()] {
			parts, counted[shard.ID.Ordinal()] = append(parts, part), true
		}
	}
	return parts
}

// loadsOf asks the sets of the queues and, if necessary, the other site. nonEmpty is the result of nonEmptyLoads if the caller has it
// already, and otherwise nil.
func (r *Router) loadsOf(ctx context.Context, table Table, queues []*api.Queue, nonEmpty *setLoads) *setLoads {
	call := selectLoads(table, queues)
	if nonEmpty == nil && len(queues) > 0 && call.Shards == nil {
		nonEmpty = r.nonEmptyLoads(ctx, table)
	}
	if nonEmpty != nil && !nonEmpty.otherSiteUnknown {
		return nonEmpty
	}
	l := r.loads(ctx, setsWith(table, queues), call)
	elsewhere := func(q *api.Queue) bool { return q.Linked() && len(partsOf(table, q, l.shards)) < len(q.Shards) }
	if slices.ContainsFunc(queues, elsewhere) {
		r.addOtherSite(ctx, table, l, call)
	}
	return l
}

// nonEmptyLoads asks all sets of both sites for the shards that are not empty. The result is of no use if otherSiteUnknown is set,
// because a missing shard may then be empty here or active there.
func (r *Router) nonEmptyLoads(ctx context.Context, table Table) *setLoads {
	return r.loadsOfBothSites(ctx, table, &api.ListLoads{NonEmpty: true})
}

func (r *Router) loadsOfBothSites(ctx context.Context, table Table, call *api.ListLoads) *setLoads {
	l := r.loads(ctx, table.DataSets(), call)
	if table.Sites().Linked() {
		r.addOtherSite(ctx, table, l, call)
	}
	return l
}

// addOtherSite records each shard that is active at the other site under the local set that has its mirror.
func (r *Router) addOtherSite(ctx context.Context, table Table, l *setLoads, call *api.ListLoads) {
	ctx, cancel := context.WithTimeout(ctx, 2*loadTimeout)
	defer cancel()
	reply, err := api.RefusalToError(r.There(ctx, api.Request{Call: call}))
	l.otherSiteUnknown = err != nil || reply.MissingSets > 0
	if err == nil {
		api.ReadLoads(reply.Loads, func(id api.ShardID, load *api.Load) {
			if shard, _ := layout.Find(table, id); shard.ID != 0 { // for a subscription, it is the shard of the topic
				l.shards[place{id, shard.Set}] = load
			}
		})
	}
}

// loadsHere answers the other site's ListLoads for all sets of this site. Reply.MissingSets is the number of sets that did not answer.
func (r *Router) loadsHere(ctx context.Context, call *api.ListLoads) *api.Reply {
	sets := r.cfg.Meta.Table().DataSets()
	l, reply := r.loads(ctx, sets, call), new(api.Reply)
	for at, load := range l.shards {
		reply.Loads = api.AppendLoad(reply.Loads, at.shard, load)
	}
	reply.MissingSets = uint32(len(sets) - len(l.known))
	return reply
}

// loads asks the sets concurrently for their statistics.
func (r *Router) loads(ctx context.Context, sets []api.SetID, call *api.ListLoads) *setLoads {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	l := &setLoads{known: make(map[api.SetID]bool), shards: make(map[place]*api.Load)}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, set := range sets {
		wg.Go(func() {
			reply, err := api.RefusalToError(r.Do(ctx, set, api.Request{Call: call}))
			if err != nil {
				r.log.Info("the load statistics of a replica set's queues could not be fetched", "set", uint64(set), "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			l.known[set] = true
			api.ReadLoads(reply.Loads, func(id api.ShardID, load *api.Load) { l.shards[place{id, set}] = load })
		})
	}
	wg.Wait()
	return l
}

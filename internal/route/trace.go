package route

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/observe/trace"
)

// traceTimeout limits the wait for the sets, so that a partial trace is returned before the client gives up.
const traceTimeout = 5 * time.Second

// Trace returns the history of a message in the owner's queues and subscriptions. The message may have moved to any of their sets,
// so Trace asks all of them, at both sites. With the UUID of a copy of the message (see api.CopyUUIDs), it returns only
// the history of that copy.
func (r *Router) Trace(ctx context.Context, owner string, id api.MsgID, copyUUID ...string) (*api.Trace, error) {
	if err := r.sync(ctx); err != nil {
		return nil, err
	}
	table := r.cfg.Meta.Table()
	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()
	var there siteFindings
	var asking sync.WaitGroup
	linked := table.Sites().Linked()
	if linked {
		asking.Go(func() { there = r.traceThere(ctx, id) })
	}
	sets := setsOf(table, owner)
	parts, unanswered := r.readTraces(ctx, sets, id)
	all := buildTrace(table, parts)
	if unanswered == nil && mayEndInDeleted(table, all) {
		more, _ := r.readTraces(ctx, otherSets(table, sets), id) // without them, the trace is as complete as before
		for _, part := range more {
			if len(part.Events) > 0 {
				parts = append(parts, part)
			}
		}
		all = buildTrace(table, parts)
	}
	asking.Wait()
	table = r.cfg.Meta.Table() // it may have learned of more queues meanwhile
	if linked {
		parts = there.mergeWith(table, parts)
		all = buildTrace(table, parts)
	}
	if len(copyUUID) > 0 {
		all = new(trace.BuildCopy(originOfCopy(id, copyUUID[0]), parts...))
		all.Steps = inOrder(all.Steps)
	}
	all.Unrecorded = all.Unrecorded || hasUnknownPlace(table, all)
	all.OtherSiteMissing = linked && !there.Answered
	all.Incomplete = all.Incomplete || all.Unrecorded || all.OtherSiteMissing || unanswered != nil || hasGap(all)
	for i := range all.Steps {
		if s := &all.Steps[i]; s.Kind == api.StepPublished && s.Other.Shard != 0 { // see markReplays
			s.Kind = api.StepReplayed
			s.Other = api.TraceLocation{}
		}
	}
	all.Steps = slices.DeleteFunc(all.Steps, func(s api.Step) bool { // only ListAttempts shows an endpoint's response
		return s.Kind == api.StepHandlerFailed && table.QueueByID(s.At.Shard.Queue()) == nil
	})
	all.Steps = expandFiltered(table, all.Steps)
	deleted := keepDiscardsOfDeleted(all, owner)
	all.Filter(func(p *api.TraceLocation) bool {
		p.Deleted = deleted[p.Shard]
		return p.Deleted || resolve(table, p) == owner
	})
	for i := range all.Steps { // a set knows that a shard pushes only if the message was published to it, and not redriven or resent
		if s := &all.Steps[i]; s.Kind == api.StepReceived && s.At.Subscription != "" {
			s.Kind, s.Until = api.StepPushing, 0
		}
	}
	for i := range all.Steps {
		nameAccount(table, owner, &all.Steps[i].By)
	}
	for i := range all.Copies {
		nameAccount(table, owner, &all.Copies[i].By)
	}
	if len(all.Steps) == 0 {
		return all, unanswered // an empty trace is conclusive only if all sets have answered
	}
	return all, nil
}

// markReplays changes the arrivals from a topic's history to publishes, because the same things happen to the copy of a
// replay as to a published message, and because a history records no departures. Such a publish keeps its Other.
func markReplays(table Table, parts []trace.Findings) {
	for _, part := range parts {
		for i := range part.Events {
			e := &part.Events[i]
			if e.Kind != event.Arrived || table.TopicOfHistory(e.Other) == nil {
				continue
			}
			e.Kind = event.Published
			if s := table.SubscriptionByShard(e.Shard); s != nil && s.Protocol == api.ProtocolQueue {
				e.Kind = event.Forwarded
			}
		}
	}
}

// buildTrace also applies markReplays to parts.
func buildTrace(table Table, parts []trace.Findings) *api.Trace {
	markReplays(table, parts)
	t := new(trace.Build(parts...))
	t.Steps = inOrder(t.Steps)
	return t
}

// hasUnknownPlace reports whether the other site has recorded a step in a queue or subscription that it has created so
// recently that the table does not have it. Such a step cannot be shown, because its owner is not known.
func hasUnknownPlace(table Table, t *api.Trace) bool {
	return slices.ContainsFunc(t.Steps, func(s api.Step) bool {
		return s.OtherSite && resolve(table, &s.At) == "" && !table.Deleted(s.At.Shard)
	})
}

// expandFiltered replaces each api.StepFiltered of a topic by one for each of its subscriptions that still exists. The
// new steps follow the steps of the publish with which the trace begins.
func expandFiltered(table Table, steps []api.Step) []api.Step {
	var filtered, others []api.Step
	var subscriptions []*api.Subscription // a message is published to only one topic
	for _, s := range steps {
		if s.Kind != api.StepFiltered {
			others = append(others, s)
			continue
		}
		if subscriptions == nil {
			subscriptions = table.Subscriptions(api.TopicID(s.At.Shard.Queue()))
		}
		for _, sub := range subscriptions {
			if shard := sub.ID.Shard(); s.Rejecting[0] <= shard && shard <= s.Rejecting[1] {
				s.At.Shard = shard
				filtered = append(filtered, s)
			}
		}
	}
	at := 0
	for i, s := range others {
		if s.Kind == api.StepPublished || s.Kind == api.StepUnmatched {
			at = i + 1
		}
	}
	return slices.Insert(others, at, filtered...)
}

// mayEndInDeleted reports whether a copy of the message may have been in a deleted queue or subscription. That may have been the
// account's only one in its set.
func mayEndInDeleted(table Table, t *api.Trace) bool {
	followed := make(map[api.ShardID]bool) // the trace shows what has become of the copy in these shards
	for _, c := range t.Copies {
		followed[c.At.Shard] = true
	}
	for _, s := range t.Steps {
		if s.Kind == api.StepArrived {
			followed[s.Other.Shard] = true
		}
	}
	return len(t.Steps) == 0 || hasGap(t) || slices.ContainsFunc(t.Steps, func(s api.Step) bool {
		return s.Kind != api.StepFiltered && (!followed[s.At.Shard] || resolve(table, &s.At) == "")
	})
}

// originOfCopy returns a function that reports whether the queue or subscription of a shard gives its copy of the message this UUID.
func originOfCopy(id api.MsgID, uuid string) func(api.ShardID) bool {
	shared := (&api.MessageAttributes{Copy: api.SharedCopy}).Pack()
	return func(shard api.ShardID) bool {
		m := api.Message{ID: id, Attributes: shared.InQueue(shard.Queue())}
		return m.UUID(api.SaltIn(uuid)) == uuid
	}
}

// keepDiscardsOfDeleted returns the shards that the owner has deleted while they had the message. Of their steps, it keeps only the
// discard: permissions depend on the name of a queue, which is no longer known.
func keepDiscardsOfDeleted(t *api.Trace, owner string) map[api.ShardID]bool {
	isDiscard := func(s api.Step) bool { return s.Kind == api.StepDropped && s.Text == api.DiscardOwnerDeleted.String() }
	deleted := make(map[api.ShardID]bool)
	for _, s := range t.Steps {
		if isDiscard(s) && s.By.Account == owner {
			deleted[s.At.Shard] = true
		}
	}
	t.Steps = slices.DeleteFunc(t.Steps, func(s api.Step) bool { return deleted[s.At.Shard] && !isDiscard(s) })
	return deleted
}

// nameAccount sets the name of a caller's account if that account is owner, or has accepted a share of owner.
func nameAccount(table Table, owner string, by *api.CallerInfo) {
	accepted := func(x *api.Sharing) bool { return x.Owner == owner && !x.IsOffer() }
	if a := table.Account(by.Account); a != nil && (a.Number == owner || slices.ContainsFunc(table.SharedWith(a.Number), accepted)) {
		by.AccountName = a.Name
	}
}

// readTraces asks sets in parallel. It returns what it got, even with an error.
func (r *Router) readTraces(ctx context.Context, sets []api.SetID, id api.MsgID) ([]trace.Findings, error) {
	parts, errs := make([]trace.Findings, len(sets)), make([]error, len(sets))
	var wg sync.WaitGroup
	for i, set := range sets {
		wg.Go(func() { parts[i], errs[i] = r.readTrace(ctx, set, id) })
	}
	wg.Wait()
	return parts, errors.Join(errs...)
}

func (r *Router) readTrace(ctx context.Context, set api.SetID, id api.MsgID) (trace.Findings, error) {
	reply, err := api.RefusalToError(r.DoHere(ctx, set, api.Request{Call: &api.ReadTrace{ID: id}}))
	if err != nil {
		return trace.Findings{}, err
	}
	return api.ReadPayload[trace.Findings](reply.Payload)
}

// setsOf lists the sets that have, or may have had, queues or topics of an account. The metadata does not record earlier locations,
// so after any relocation these are all data sets. So they are for an account with many queues.
func setsOf(table Table, owner string) (sets []api.SetID) {
	if table.CountResources(owner, api.MaxSelectedShards) > api.MaxSelectedShards {
		return table.DataSets()
	}
	relocated := false
	for _, q := range table.Queues(owner) {
		relocated = relocated || q.Placement.Relocations > 0 || table.Relocation(q.ID) != nil
		for _, shard := range q.Shards {
			sets = append(sets, shard.Set)
		}
	}
	for _, t := range table.Topics(owner) {
		relocated = relocated || t.Placed.Relocations > 0 || table.Relocation(api.QueueID(t.ID)) != nil
		sets = append(sets, t.Set)
	}
	if relocated {
		return otherSets(table, nil)
	}
	slices.Sort(sets)
	return slices.Compact(sets)
}

// otherSets lists the data sets that are not in except.
func otherSets(table Table, except []api.SetID) (sets []api.SetID) {
	for _, s := range table.Sets() {
		if s.ID != api.ControllerSet && !slices.Contains(except, s.ID) {
			sets = append(sets, s.ID)
		}
	}
	return sets
}

// Place returns the names of the queue, subscription or topic to which a shard belongs, and the owning account.
func (r *Router) Place(shard api.ShardID) (p api.TraceLocation, owner string) {
	p.Shard = shard
	owner = resolve(r.cfg.Meta.Table(), &p)
	return p, owner
}

// resolve fills in the names of a place and returns its owner, or "" if the queue or topic was deleted.
func resolve(table Table, p *api.TraceLocation) (owner string) {
	if q := table.QueueByID(p.Shard.Queue()); q != nil {
		p.Queue = q.Name
		return q.Owner
	}
	topic := api.TopicID(p.Shard.Queue())
	if s := table.SubscriptionByShard(p.Shard); s != nil {
		topic, p.Subscription, p.Destination = s.Topic, s.Name, s.Destination()
	}
	if t := table.TopicByID(topic); t != nil {
		p.Topic, owner = t.Name, t.Owner
	}
	return owner
}

// hasGap reports whether a trace is missing steps: a message arrived from a shard that recorded no departure, or it left and arrived
// nowhere. No single set can detect this.
func hasGap(t *api.Trace) bool {
	leaving := make(map[api.ShardID]int)
	for _, s := range t.Steps {
		switch s.Kind {
		case api.StepPublished, api.StepDied, api.StepMoved:
			leaving[s.At.Shard]++
		case api.StepArrived:
			leaving[s.Other.Shard]--
			if leaving[s.Other.Shard] < 0 {
				return true
			}
		}
	}
	return len(t.Steps) > 0 && len(t.Copies) == 0
}

// inOrder merges the steps of all shards by time. Each set has its own clock, so two rules override the times: the steps of one
// shard keep their order, and a message arrives only after it has left.
func inOrder(steps []api.Step) []api.Step {
	var shards []api.ShardID
	rest := make(map[api.ShardID][]api.Step)
	for _, s := range steps {
		if rest[s.At.Shard] == nil {
			shards = append(shards, s.At.Shard)
		}
		rest[s.At.Shard] = append(rest[s.At.Shard], s)
	}
	leaving := make(map[api.ShardID]bool)
	early := func(s *api.Step) bool {
		return s.Kind == api.StepArrived && !leaving[s.Other.Shard] && len(rest[s.Other.Shard]) > 0
	}
	for i := range steps {
		var next *api.Step
		for _, shard := range shards {
			if len(rest[shard]) == 0 {
				continue
			}
			if s := &rest[shard][0]; next == nil || early(next) && !early(s) || early(next) == early(s) && s.Time < next.Time {
				next = s
			}
		}
		at := next.At.Shard
		steps[i], rest[at] = *next, rest[at][1:]
		leaving[at] = next.Kind == api.StepDied || next.Kind == api.StepMoved
		if next.Kind == api.StepArrived {
			leaving[next.Other.Shard] = false
		}
	}
	return steps
}

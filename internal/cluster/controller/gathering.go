package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// A queue on the set of its topic refers to the topic's copy of each message. So the controller gathers queues: it
// copies a queue to the set of a busy topic that sends it most of its messages, if that set stays at most half busy.
//
// It does so only if neither the queue nor the topic has been relocated since the queue was created. Gathering
// therefore undoes no decision of an operator or of the controller, and cannot oscillate, whatever the rhythm of the
// load. A cooldown would not do: a set that is hot at each peak would get its queues back in a later night.

const (
	// busyTopicBytes is the rate, per second, from which a topic is worth a move. A copy of it is 21 GiB a day on each
	// replica.
	busyTopicBytes = 256 << 10
	// gatherAfter is how long the topic must have been busy, so that a burst moves nothing.
	gatherAfter = 30 * time.Second
	// gatherBacklogSeconds limits the backlog of a queue to what arrives in that time. Its consumers keep up, and the
	// copy is short.
	gatherBacklogSeconds = 5
	// maxGatheredSubscriptions limits the subscriptions of the topic. With many more, receives and deletes cost more
	// than the copies, and one leader would have to serve them all at a peak.
	maxGatheredSubscriptions = 10
)

// gatherQueues plans to copy queues to the sets of their topics. It must be called last, because every other step goes
// first. The queues of one plan move together, since each round costs their sets a measurement.
func (p *planner) gatherQueues() {
	postponed := p.postponedGatheringReason()
	for _, from := range p.byBusy() {
		for _, s := range p.loadedShards(from) {
			topic := p.Table.TopicByID(s.load.Topic)
			busy := topic != nil && s.load.TopicBytes >= busyTopicBytes
			if !busy || topic.Set == from.id || !p.mayGather(s.subject, topic) || !p.wouldRefer(s.ID, topic) {
				continue
			}
			why := fmt.Sprintf("topic %s sends it %d KiB a second, which set %d would store only once",
				topic.Name, s.load.TopicBytes>>10, topic.Set)
			p.add(s.subject, s.copyTo(topic.Set, why), postponed, p.gatheringWaitReason(s, from, topic))
		}
	}
}

func (t loadedShard) copyTo(set api.SetID, why string) meta.Relocate {
	return meta.Relocate{Way: api.Copying, Ordinal: t.shard.ID.Ordinal(), Sets: []api.SetID{set}, Why: why}
}

// mayGather reports whether a queue may be moved to the set of the topic, whatever the loads are.
func (p *planner) mayGather(q *subject, topic *api.Topic) bool {
	unmoved := q.Placement.Since == 0 && topic.Placed.Since < q.Created.UnixMilli()
	// A queue that moves only by copying could not leave the set when that is nearly full, and a rewind window makes
	// each copy long. With a mirror, there are no references.
	ordinary := !q.movesByCopying() && topic.Site.Home == 0 && q.Attributes.Rewind == 0
	few := p.Table.CountSubscriptions(topic.ID) <= maxGatheredSubscriptions
	return unmoved && ordinary && few && len(q.Shards) == 1 && !q.Placement.Pinned
}

// wouldRefer reports whether the queue would refer to the topic's messages if it were on the topic's set. A raw
// subscription copies a whole batch if it must convert one message, so the topic's last report must show none.
func (p *planner) wouldRefer(queue api.QueueID, topic *api.Topic) bool {
	for _, sub := range p.Table.Subscriptions(topic.ID) {
		if q := p.Table.QueueOf(sub); q != nil && q.ID == queue && !sub.Format.OfSNS() {
			return true
		}
	}
	load, _ := p.Loads.Shard(p.Now, api.Shard{ID: topic.ID.Shard(), Set: topic.Set})
	return load.Messages > 0 && load.Unchanged == load.Messages
}

// postponedGatheringReason returns the reason why no queue may be gathered now, or "". Gathering would take the
// measurements, the spare capacity and the relocations that more urgent steps need.
func (p *planner) postponedGatheringReason() string {
	for _, o := range p.byBusy() {
		if o.Busy >= hotLoad {
			return fmt.Sprintf("set %d is %s busy, and is relieved first", o.id, percent(o.Busy))
		}
	}
	if len(p.relocating) > 0 {
		return "other relocations go first"
	}
	return ""
}

// gatheringWaitReason returns the reason why a queue cannot move to the set of its topic now, or "".
func (p *planner) gatheringWaitReason(s loadedShard, from *projectedSet, topic *api.Topic) string {
	to := p.sets[topic.Set]
	if to == nil {
		return fmt.Sprintf("set %d has not reported its load", topic.Set)
	}
	target := p.Table.Set(to.id)
	unfit := cmp.Or(p.unsettledReason(from), p.unsettledReason(to), p.unhealthyReason(to), slowDiskReason(from, to))
	keepsUp := s.load.Backlog <= gatherBacklogSeconds*s.load.Messages &&
		s.load.HeldBytes <= gatherBacklogSeconds*s.load.TopicBytes
	switch then := to.peakLoad() + s.load.Busy; {
	case unfit != "":
		return unfit
	case len(target.Replicas) < len(p.Table.Set(from.id).Replicas):
		return fmt.Sprintf("set %d has fewer replicas than set %d", to.id, from.id)
	case len(p.limitingNodes(target)) > 0: // it would become nearly full, and seal the queue
		return fmt.Sprintf("set %d has less than half the disk space of another set", to.id)
	case then > maxTargetLoad:
		return fmt.Sprintf("set %d would be %s busy then", to.id, percent(then))
	case !keepsUp:
		return fmt.Sprintf("it holds more messages than arrive in %d s", gatherBacklogSeconds)
	case len(p.relocating) >= maxSpaceMoves:
		return "other relocations go first"
	}
	return notYet("the topic has been busy", p.since(p.Loads.fedSince[fedQueue{s.ID, topic.ID}]), gatherAfter)
}

// unsettledReason returns the reason why a set should not begin a copy that can wait, or "". An unfinished copy
// obstructs the recovery of either of its sets.
func (p *planner) unsettledReason(o *projectedSet) string {
	set := p.Table.Set(o.id)
	for _, id := range set.Replicas {
		switch node := p.node(id); {
		case !node.Up:
			return fmt.Sprintf("node %d of set %d does not answer", id, o.id)
		case node.Draining:
			return fmt.Sprintf("node %d of set %d is being drained", id, o.id)
		}
	}
	switch {
	case set.Wanted != nil:
		return fmt.Sprintf("the replicas of set %d are changing", o.id)
	case !o.measuredSinceChange():
		return notMeasuredReason(o)
	}
	return ""
}

// isGathered reports whether a queue with this load has been moved to the set of a topic that feeds it.
func (p *planner) isGathered(q *subject, load api.ShardLoad) bool {
	topic := p.Table.TopicByID(load.Topic)
	return topic != nil && len(q.Shards) == 1 && q.Shards[0].Set == topic.Set && q.Placement.Since != 0
}

// releaseGathered plans to copy gathered queues off the hot set until it is half busy, and reports whether it has added
// a step. It requires no minGain, because many small queues may cause the load together. It leaves a set to the other
// steps if that would be hot without these queues.
func (r *hotSetSearch) releaseGathered(shards []loadedShard) (added bool) {
	otherLoad := 0.0
	for _, s := range shards {
		if !s.gathered {
			otherLoad += s.load.Busy
		}
	}
	if otherLoad >= hotLoad {
		return false
	}
	for _, s := range shards {
		if r.from.busy <= maxTargetLoad || len(r.relocating) >= meta.MaxRelocations {
			break
		}
		if !s.gathered || r.cooldownReason(s.subject, 0, abortCooldown) != "" {
			continue
		}
		targets := slices.DeleteFunc(r.unusedTargets(s), func(to *projectedSet) bool {
			return to.peakLoad()+s.load.Busy >= hotLoad || !r.movable(s, to)
		})
		if len(targets) == 0 {
			continue
		}
		to := slices.MinFunc(targets, func(a, b *projectedSet) int { return cmp.Compare(a.peakLoad(), b.peakLoad()) })
		why := strings.Join([]string{r.why(s), "it leaves the set of its topic"}, "; ")
		r.add(s.subject, s.copyTo(to.id, why), r.waits)
		added = true
		if r.waits != "" { // the projected loads have not changed, so the further steps are unknown
			break
		}
	}
	return added
}

// topicSources returns, for each queue that a topic feeds, the topic for api.ShardLoad.Topic and what it has sent. Only
// deliveries that can be references count, which excludes the envelopes of SNS.
func (m *Measurement) topicSources(table *meta.Table) map[api.ShardID]topicSource {
	sources := map[api.ShardID]topicSource{}
	byTopic := map[fedQueue]api.Work{} // a queue may have several subscriptions to one topic
	for route, w := range m.Forwarded {
		sub := table.SubscriptionByShard(route.From)
		if sub == nil || !isGatheredFormat(sub.Format) || table.TopicByID(sub.Topic) == nil {
			continue
		}
		key := fedQueue{route.To.Queue(), sub.Topic}
		byTopic[key] = byTopic[key].Plus(w)
		local := table.TopicByID(sub.Topic).Set == m.Set
		majority := 2*byTopic[key].Stored > m.Work[route.To].Stored
		if local || (majority && !sources[route.To].local) {
			sources[route.To] = topicSource{topic: sub.Topic, local: local, bytes: byTopic[key].Bytes}
		}
	}
	return sources
}

// isGatheredFormat reports whether subscriptions with this format can cause a move.
func isGatheredFormat(f api.Format) bool { return f == api.FormatSNSRaw || !f.OfSNS() }

// topicSource is a topic that has sent messages to a queue.
type topicSource struct {
	topic api.TopicID
	local bool // it is on the queue's set
	bytes int64
}

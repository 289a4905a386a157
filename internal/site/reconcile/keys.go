package reconcile

import (
	"context"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A restore stores a message late, at the tail of its queue. It must not undo what the message's keys promise:
//
//  1. If the producer has repeated the send at the new site within the deduplication window, the message is a duplicate.
//  2. In a FIFO queue, the message must not come behind a newer message of its group, or before an older one.
//
// The evidence is the queue's table of deduplication ids, and the messages that the queue still has. A message that consumers have
// deleted is in neither once the window has passed. api.ReportPage.Unverified counts the messages for which that may matter.

// maxPeeks limits the requests with which one group, or one run of entries, is compared with the messages in a shard.
const maxPeeks = 64

// maxGroupsPerPage limits the time of one request for a restore, which reads each group of a FIFO queue separately.
const maxGroupsPerPage = 128

// limitGroups ends a page early if it has more than maxGroupsPerPage groups.
func (s Settler) limitGroups(entries []*Entry, next *api.Position) ([]*Entry, *api.Position) {
	groups := make(map[api.GroupKey]bool)
	for i, l := range entries {
		if s.Describe(l.Shard).FIFO {
			groups[l.attributes.Hashes().Group] = true
		}
		if len(groups) > maxGroupsPerPage {
			return entries[:i], &api.Position{Seq: l.seq}
		}
	}
	return entries, next
}

// keyedEntry is an entry whose message the new site lacks, and whose queue deduplicates or is FIFO.
type keyedEntry struct {
	*Entry
	api.MessageKeys
	window time.Duration // 0 if the message is not deduplicated
}

// isRepeatedBy reports whether a message with these keys, which was sent at that time, is a repetition of the entry's send.
func (l *keyedEntry) isRepeatedBy(keys api.MessageKeys, sent time.Time, policy api.DedupPolicy) bool {
	sameID := keys.DedupID == l.DedupID && keys.DedupScope == l.DedupScope
	return sameID && (keys.GroupID == l.GroupID || !policy.PerGroup) && sent.Sub(l.Sent).Abs() < l.window
}

// isOlderThan reports whether m must follow the entry's message in its group. A restored message has a new send time, but keeps its id.
func (l *keyedEntry) isOlderThan(m *api.Message) bool {
	if m.ID.Set() == l.ID.Set() && m.Source == nil && l.Source == nil {
		return m.ID > l.ID
	}
	return m.ID.Set().Site() != l.ID.Set().Site() && m.Enqueued.After(l.Sent)
}

// dedupWindow returns for how long the entry's message is deduplicated. Like all moves, that of a dead letter ignores deduplication ids.
func (l *Entry) dedupWindow(place *Resource) time.Duration {
	if l.Source != nil || l.attributes.Keys().DedupID == "" {
		return 0
	}
	return place.Dedup.Window
}

// checkKeys sets the conflict of each entry that a restore must skip because of its keys. entries are open entries in the order of the
// report, including those that the request does not select.
func (s Settler) checkKeys(ctx context.Context, ask *api.Reconcile, entries []*Entry) error {
	byShard := make(map[api.ShardID][]*keyedEntry)
	var shards []api.ShardID
	for _, l := range entries {
		if l.Kind != api.OnlyAtOldSite || l.NewSite != api.NewSiteNeverReceived || l.Sent.IsZero() {
			continue
		}
		place := s.Describe(l.Shard)
		if window := l.dedupWindow(&place); window > 0 || place.FIFO {
			if byShard[l.Shard] == nil {
				shards = append(shards, l.Shard)
			}
			byShard[l.Shard] = append(byShard[l.Shard], &keyedEntry{l, l.attributes.Keys(), window})
			l.unverified = place.FIFO || s.Now.Sub(l.Sent) >= window
		}
	}
	for _, shard := range shards {
		if err := s.checkShard(ctx, ask, s.Describe(shard), byShard[shard]); err != nil {
			return err
		}
	}
	return nil
}

func (s Settler) checkShard(ctx context.Context, ask *api.Reconcile, place Resource, entries []*keyedEntry) error {
	if err := s.findRememberedIDs(ctx, &place, entries); err != nil {
		return err
	}
	if !place.FIFO {
		entries = slices.DeleteFunc(entries, func(l *keyedEntry) bool { return !l.unverified })
		_, err := s.findRepetitions(ctx, &place, entries, nil)
		return err
	}
	for len(entries) > 0 {
		id := entries[0].GroupID
		group := slices.DeleteFunc(slices.Clone(entries), func(l *keyedEntry) bool { return l.GroupID != id })
		entries = slices.DeleteFunc(entries, func(l *keyedEntry) bool { return l.GroupID == id })
		stored, err := s.findRepetitions(ctx, &place, group, &id)
		if err != nil {
			return err
		}
		if !ask.OutOfOrder {
			s.checkOrder(ask, group, stored, place.Dedup)
		}
	}
	return nil
}

// findRememberedIDs marks the entries whose deduplication ids this site remembers from another send.
func (s Settler) findRememberedIDs(ctx context.Context, place *Resource, entries []*keyedEntry) error {
	keys := make([]api.KeyHashes, len(entries))
	for i, l := range entries {
		keys[i] = l.attributes.Hashes()
	}
	shards := place.Destinations
	if place.DedupShard != 0 {
		shards = []api.ShardID{entries[0].Shard} // the subscription's shard is on the set of its topic
	}
	for _, shard := range shards {
		found, _, err := payload[api.RememberedIDs](ctx, s.Here, shard, &api.ReadForReport{Shard: place.DedupShard, Keys: keys})
		if err := ignoreDeleted(err); err != nil {
			return err
		}
		for i, age := range found.Ages {
			if l := entries[i]; age != nil && l.isRepeatedBy(l.MessageKeys, s.Now.Add(-*age), place.Dedup) {
				l.conflict = whyDuplicate
			}
		}
	}
	return nil
}

// findRepetitions marks the entries of whose sends the queue has a repetition. It returns the messages that the queue has stored since the
// first of these sends, in one group if group is not nil.
func (s Settler) findRepetitions(ctx context.Context, place *Resource, entries []*keyedEntry, group *string) (stored []api.Message, err error) {
	if len(entries) == 0 {
		return nil, nil
	}
	first := slices.MinFunc(entries, func(a, b *keyedEntry) int { return a.Sent.Compare(b.Sent) })
	for _, shard := range place.Destinations {
		if group != nil && place.ByGroup != nil && place.ByGroup.ShardForGroup(first.attributes.Hashes().Group).ID != shard {
			continue
		}
		from := (*api.Position)(nil)
		for range maxPeeks {
			look := &api.Peek{Max: maxReadMessages, State: api.StateAll, Since: first.Sent.UnixMilli(), GroupID: group, From: from}
			seen, reply, err := payload[api.PeekResult](ctx, active(s), shard, look)
			if err != nil {
				return nil, err
			}
			stored, from = append(stored, reply.Messages...), seen.Next
			if from == nil {
				break
			}
		}
	}
	for i := range stored {
		m := &stored[i]
		m.Body = nil
		keys := m.Attributes.Keys()
		for _, l := range entries {
			if m.ID.Set().Site() != l.ID.Set().Site() && l.isRepeatedBy(keys, m.Enqueued, place.Dedup) {
				l.conflict = whyDuplicate
			}
		}
	}
	return stored, nil
}

// checkOrder marks the entries of one group that a restore would put out of order. stored are the group's recent messages.
func (s Settler) checkOrder(ask *api.Reconcile, group []*keyedEntry, stored []api.Message, policy api.DedupPolicy) {
	blocked := false // an older message stays in the report
	for _, l := range group {
		switch {
		case l.conflict == whyDuplicate: // its repetition stands in its place, so later messages may follow that
			stored = slices.DeleteFunc(stored, func(m api.Message) bool { return l.isRepeatedBy(m.Attributes.Keys(), m.Enqueued, policy) })
			continue
		case slices.ContainsFunc(stored, func(m api.Message) bool { return l.isOlderThan(&m) }):
			l.conflict = whyOvertaken
		case blocked:
			l.conflict = whyOvertaking
		}
		blocked = blocked || !ask.Matches(&l.ReportEntry) || s.skipReason(ask, l.Entry) != ""
	}
}

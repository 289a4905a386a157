package api

import (
	"slices"
	"time"
)

// TopicDedupWindow is how long a topic remembers a deduplication id, unless its owner has set a window. Replicas apply
// it, so it must not change.
const TopicDedupWindow = 5 * time.Minute

// TopicDedup says how a topic treats deduplication ids. A topic from before FeatureTopicDedup has the zero value.
type TopicDedup struct {
	Window    time.Duration // 0 unless WindowSet; never 0 with WindowSet in a FIFO topic
	WindowSet bool
	// SinceCreation is set if the topic has always accepted ids. The senders of an older topic may rely on its
	// ignoring their header Idempotency-Key.
	SinceCreation bool
}

// DedupWindow returns how long the topic remembers a deduplication id. With 0, it refuses a message that has one.
func (t *Topic) DedupWindow() time.Duration {
	if t.Dedup.WindowSet {
		return t.Dedup.Window
	}
	return TopicDedupWindow
}

// AsksForDedupIDs reports whether the owner has chosen deduplication, with a window or by making the topic FIFO.
func (t *Topic) AsksForDedupIDs() bool { return t.Groups.FIFO || t.Dedup.Window > 0 }

// UsesIdempotencyKey reports whether the topic takes the header Idempotency-Key as a deduplication id.
func (t *Topic) UsesIdempotencyKey() bool {
	return t.AsksForDedupIDs() || (t.Dedup.SinceCreation && !t.Dedup.WindowSet)
}

// DedupShard returns the id of the shard in which a topic keeps its deduplication ids, and a FIFO topic its last
// sequence number. The topic's set creates that shard at the first publish with an id. It has no messages, and the
// metadata does not list it.
func (t TopicID) DedupShard() ShardID { return QueueID(t).Shard(1) }

// Deduplicates reports whether the topic's set must look up the deduplication ids of the messages.
func (p *Publish) Deduplicates() bool { return p.FIFO || p.DedupWindow > 0 }

// HasDedupID reports whether one of the messages has a deduplication id.
func (p *Publish) HasDedupID() bool {
	return slices.ContainsFunc(p.Attributes, PackedAttributes.HasDedupID)
}

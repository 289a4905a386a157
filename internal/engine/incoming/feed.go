package incoming

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
)

// FeedBatch is a parsed api.Follow call: consecutive changes of one feed.
type FeedBatch struct {
	command.FeedBatch
	parsedBatches
	unit api.ShardID
}

// ParseFeedBatch decodes and validates changes for the copy of a unit.
func ParseFeedBatch(unit api.ShardID, data []byte) (f *FeedBatch, ok bool) {
	f = &FeedBatch{unit: unit}
	r := codec.FormOf(data)
	f.Fields(&r)
	if r.End() != nil {
		return nil, false
	}
	for _, data := range f.Batches {
		if !f.add(data, nil) {
			return nil, false
		}
	}
	return f, true
}

// Empty reports whether the batch has no changes.
func (f *FeedBatch) Empty() bool { return len(f.batches) == 0 }

// AddTo adds all changes to the entry, or none if they do not fit. Each change gets a header operation with
// its feed and number, from which the broker decides whether to apply or skip it.
func (f *FeedBatch) AddTo(entry *command.Builder) (fit bool) {
	if entry.Slots()+f.slots > api.MaxSlots {
		return false
	}
	for i := range f.batches {
		batch := &f.batches[i]
		head := &command.FeedHeader{Epoch: f.Epoch, Copy: f.Copy, Feed: f.Feed, Number: f.First + uint64(i), Time: batch.Time, Ops: batch.Count}
		entry.Add(command.Op{Shard: f.unit, Call: head})
		batch.copyTo(entry)
	}
	return true
}

// Progress returns the progress of the relocation after the entry was applied. applied is false if the copy has not applied all
// changes of the batch.
func (f *FeedBatch) Progress(b *broker.Broker) (progress api.Progress, applied bool) {
	return b.Followed(f.unit, f.Epoch, f.Feed, f.First+uint64(len(f.batches)))
}

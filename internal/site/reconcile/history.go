package reconcile

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/queue"
)

// A topic's history has every publish. So that no message is listed twice, the history gets an entry only for a
// message that has none in a subscription.

func (l *unitReporter) isHistory(id api.ShardID) bool {
	return id != l.base.PlacementUnit && id == api.TopicID(l.base.PlacementUnit.Queue()).HistoryShard()
}

// findInSubscriptions sets inSubscriptions, if the shard is a history. An earlier attempt may have written a part of
// the subscriptions' entries, so it reads the ids again.
func (s *shardReporter) findInSubscriptions(ctx context.Context) error {
	if !s.isHistory(s.id) || len(s.New) == 0 {
		return nil
	}
	add := func(id api.MsgID) {
		if id != 0 { // 0: the message is unreadable
			s.inSubscriptions.add(api.Span{Seq: uint64(id), N: 1})
		}
	}
	return s.eachShard(ctx, func(ctx context.Context, id api.ShardID, fork, last *queue.Shard) error {
		if id == s.id {
			return nil
		}
		sub := &shardReporter{unitReporter: s.unitReporter, id: id, fork: fork}
		sub.Difference = last.WithoutCopies(last.Since(fork), fork)
		err := sub.events(ctx, func(e *event.Timed) error {
			return sub.eachDone(e, func(_ uint64, id api.MsgID) error {
				add(id)
				return nil
			})
		})
		if err != nil {
			return err
		}
		r := reader{at: s.Here, brief: true, unit: s.base.PlacementUnit, shard: id}
		return r.read(ctx, sub.New, func(l *Entry) error {
			add(l.ID)
			return nil
		})
	})
}

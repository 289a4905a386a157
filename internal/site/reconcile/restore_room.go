package reconcile

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

// A restore copies a message before it frees the entry, so it needs disk space, and it must stop while sends still
// pass. It stops at the first entry without room, so that the order of messages is kept.
//
// The report itself may take the space, and only settling frees that. So a restore without room still stores one small
// portion, if the consumers have taken the previous one. Consuming and repeating therefore always end a report.

const (
	// portionBytes limits that portion together with the messages that wait in its queue. It has at least one message.
	portionBytes = 256 << 10
	// restoreOverhead estimates the bytes that a restore stores beside the message, mainly for the settled entry.
	restoreOverhead = 512
)

// noRoomToRestore returns the error of a page that has stopped after this many entries. It states its effect, because
// api.Steps.Failure would otherwise replace its reason, by which the command line recognizes it.
func noRoomToRestore(restored int) error {
	err := *api.ErrDiskFull
	err.Phrase = api.Phrase{Text: "the restore has stopped to leave disk space for sends; " +
		"run the consumers or add space, and then repeat it"}
	if restored > 0 {
		err.Effect = api.EffectPartial
	}
	return &err
}

// RestoreBudget knows the free space of this site's disks; see package headroom.
type RestoreBudget interface {
	// AdmitRestore reports whether the disks of these shards have room for a message, and if so charges it.
	AdmitRestore(destinations []api.ShardID, bytes int) bool
}

// admitRestores returns how many of the entries, from the first, may be restored now.
func (s Settler) admitRestores(ctx context.Context, entries []*Entry) (int, error) {
	if s.Budget == nil {
		return len(entries), nil
	}
	portion := 0 // bytes admitted without room
	waiting := make(map[api.ShardID]int64)
	for i, l := range entries {
		if !l.Kind.StoredAfterFork() {
			continue
		}
		place := s.Describe(l.Shard)
		size := len(l.body) + l.attributes.Len() + restoreOverhead
		if s.Budget.AdmitRestore(place.Destinations, size) {
			continue
		}
		if _, known := waiting[l.Shard]; !known {
			count, err := s.countWaiting(ctx, &place)
			if err != nil {
				return 0, err
			}
			waiting[l.Shard] = count
		}
		// A shard does not count its bytes, so its messages are taken to be of this size.
		taken := int64(portion) + waiting[l.Shard]*int64(size)
		if taken > 0 && taken+int64(size) > portionBytes {
			return i, nil
		}
		portion += size
	}
	return len(entries), nil
}

// countWaiting counts the messages that wait for the consumers of a queue or subscription.
func (s Settler) countWaiting(ctx context.Context, place *Resource) (count int64, err error) {
	if place.History { // it has no consumers
		return 0, nil
	}
	for _, shard := range place.Destinations {
		reply, err := active(s).ask(ctx, shard, new(api.Status))
		if err != nil {
			return 0, err
		}
		count += reply.Status.Active
	}
	return count, nil
}

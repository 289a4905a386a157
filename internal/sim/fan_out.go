package sim

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// In some seeds with two sites, a topic delivers to many queues, of which most have no consumers until the final drain.
// The standby must share their messages as the active site does. A queue gets its own copies if it is moved, switched,
// refused or seeded alone, or changes its link mode. So the limit binds only runs without such events.

// fanOutQueues is well above the copies that checkStandbyBytes allows.
const fanOutQueues = 12

func (w *world) makeFanOut() {
	if !w.knobs.fanOut {
		return
	}
	s := newStream(w.cfg.Seed, "fan-out queues")
	var subscriptions []check.Subscription
	for i := range fanOutQueues {
		tags := pick(s, [][]string{nil, nil, nil, {"red", "green"}})
		subscriptions = append(subscriptions, check.Subscription{Name: sprint("team ", i), Tags: tags})
	}
	w.fanOut = w.newTopic(s, "bulletins", func(name string) *queue {
		q := w.addQueue(name, api.SetID(1+s.IntN(w.knobs.sets)))
		q.hasProducers = false
		q.fed = true
		q.noConsumers = s.chance(85)
		return q
	}, subscriptions)
	// A subscription that lags or dead-letters gives its queue separate copies at the active site too.
	for _, sub := range w.fanOut.subscriptions {
		sub.lag = 0
		sub.maxAge = 0
	}
}

// mirrorPath says where a queue's messages travel. Only queues with the same path can share them at the standby.
type mirrorPath struct {
	active, standby api.SetID
	degraded        bool
}

// checkStandbyBytes compares the bytes that the two sites store for the queues of the fan-out topic, path by path. The
// mirrors must have caught up.
func (w *world) checkStandbyBytes() {
	if w.fanOut == nil {
		return
	}
	units := map[mirrorPath][]api.ShardID{}
	var paths []mirrorPath
	for _, sub := range w.fanOut.subscriptions {
		history := w.pair.historyOf(sub.to)
		at := history.active()
		if at == nil || at.other.lost {
			return
		}
		here := history.sides[at]
		path := mirrorPath{here.set, history.sides[at.other].set, here.Degraded}
		if units[path] == nil {
			paths = append(paths, path)
		}
		units[path] = append(units[path], here.PlacementUnit)
	}
	var active, standby int
	for _, path := range paths {
		active += w.storedBytes(path.active, units[path])
		standby += w.storedBytes(path.standby, units[path])
	}
	w.trace.logf(w.now, "the fan-out takes %d bytes at the active sites, and %d at the standbys", active, standby)
	switch {
	case active == 0:
	case standby <= active*maxStandbyPercent/100:
		w.stats.hit("bytes of standbys compared")
	case !w.exempt(!w.knobs.fanOutInStep, "queues that share messages may have been replicated apart"):
		w.violation("standby bytes", "the fan-out takes %d bytes at the active sites, and %d at the standbys",
			active, standby)
	}
}

// maxStandbyPercent has room for the messages that one queue sends while the others are still being linked or seeded.
const maxStandbyPercent = 150

// storedBytes returns the size of the messages that some shards of a set refer to. A shared message counts once.
func (w *world) storedBytes(set api.SetID, shards []api.ShardID) (bytes int) {
	p := w.node(w.holders(set)[0]).replica(set)
	seen := map[store.Ref]bool{}
	for _, id := range shards {
		for ranges := p.m.Broker().FreezeStored(id).Ranges(); len(ranges) > 0; ranges = ranges[4:] {
			key := msgindex.Key{Shard: ranges[0], Lane: int64(ranges[1])}
			runs, _ := p.m.Runs(key, ranges[2], ranges[3], math.MaxInt) // checkMessagesReadable reports an error
			for _, run := range runs {
				for i := range run.N {
					if ref := (store.Ref{Index: run.Index, Slot: run.Slot + i}); !seen[ref] {
						seen[ref] = true
						bytes += int(run.Bytes) / int(run.N)
					}
				}
			}
		}
	}
	return bytes
}

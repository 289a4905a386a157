package sim

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// In some seeds with two sites, a topic delivers to many queues, of which most have no consumers until the final drain.
// The standby must share their messages as the active site does. A queue gets its own copies if it is moved, switched,
// refused or seeded alone, or changes its link mode; see fan_out_apart.go. Such a queue may need as much space at the
// standby as it would need at the active site if it were the only one.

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
	w.sharing = newSharing(w)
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
	queues := map[mirrorPath][]*queue{}
	var paths []mirrorPath
	for _, sub := range w.fanOut.subscriptions {
		history := w.pair.historyOf(sub.to)
		at := history.active()
		if at == nil || at.other.lost {
			return
		}
		here := history.sides[at]
		path := mirrorPath{here.set, history.sides[at.other].set, here.Degraded}
		if queues[path] == nil {
			paths = append(paths, path)
		}
		queues[path] = append(queues[path], sub.to)
	}
	var active, standby, limit int
	for _, path := range paths {
		stored := w.storedBy(path.active, queues[path]...)
		if w.exempt(stored.incomplete, "the size of a damaged message of the fan-out is unknown") {
			return
		}
		active += stored.bytes
		standby += w.storedBy(path.standby, queues[path]...).bytes
		limit += w.standbyLimit(path.active, queues[path])
	}
	w.trace.logf(w.now, "the fan-out takes %d bytes at the active sites, and %d at the standbys", active, standby)
	switch {
	case standby > limit:
		w.violation("standby bytes", "the fan-out takes %d bytes at the active sites, and %d at the standbys; "+
			"%d of its queues were replicated apart, so the limit is %d", active, standby, len(w.sharing.apart), limit)
	case standby > active*maxStandbyPercent/100:
		w.exempt(true, "queues that share messages were replicated apart")
	case active > 0:
		w.stats.hit("bytes of standbys compared")
	}
}

// standbyLimit returns the bytes that a standby may store for queues that have one path. It is never above the sum of
// the bytes of each queue taken alone.
func (w *world) standbyLimit(active api.SetID, queues []*queue) int {
	var together []*queue
	var apart, eachAlone int
	for _, q := range queues {
		alone := w.storedBy(active, q).withIDs()
		eachAlone += alone
		if w.sharing.apart[q] != "" {
			apart += alone
		} else {
			together = append(together, q)
		}
	}
	return min(eachAlone, apart+w.storedBy(active, together...).bytes*maxStandbyPercent/100)
}

// maxStandbyPercent has room for the messages that one queue sends while the others are still being linked or seeded.
const maxStandbyPercent = 150

// storedSize is the size of some stored messages.
type storedSize struct {
	messages, bytes int
	incomplete      bool // some could not be read
}

// withIDs returns the bytes of copies in another set. A copy may have to store the id, which the original's place in
// the log implies.
func (s storedSize) withIDs() int {
	const idBytes = 8
	return s.bytes + s.messages*idBytes
}

// storedBy returns the size of the messages that some queues on a set refer to. A shared message counts once.
func (w *world) storedBy(set api.SetID, queues ...*queue) (size storedSize) {
	p := w.node(w.holders(set)[0]).replica(set)
	seen := map[store.Ref]bool{}
	count := func(ref store.Ref) error {
		if seen[ref] {
			return nil
		}
		seen[ref] = true
		msg, err := p.st.Message(ref) // the index has only average sizes
		size.messages++
		size.bytes += len(msg.Body)
		size.incomplete = size.incomplete || err != nil
		return nil
	}
	for _, q := range queues {
		for ranges := p.m.Broker().FreezeStored(q.shard).Ranges(); len(ranges) > 0; ranges = ranges[4:] {
			key := msgindex.Key{Shard: ranges[0], Lane: int64(ranges[1])}
			_ = p.eachInSpan(key, ranges[2], ranges[3], count) // checkMessagesReadable reports an error
		}
	}
	return size
}

package check

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// Cluster time may fall behind true time by any amount, so true time cannot show that a lock or a window has ended. The deliveries of
// a shard can: each one shows the cluster time at some moment between the call and the return of its receive.

// time returns the cluster time of a delivery, which is known if the receive asked for a particular lock.
func (d *delivery) time() (ms int64, known bool) {
	return d.Until - d.op.Lock.Milliseconds(), d.op.Lock > 0 || d.op.Unlocked
}

// shardClock holds the deliveries of one shard ordinal whose cluster time is known.
type shardClock struct{ byCall, byReturn []*delivery }

// clockOf returns the clock of a shard ordinal. The history must be indexed completely.
func (q *queue) clockOf(ordinal uint8) *shardClock {
	if k := q.clocks[ordinal]; k != nil {
		return k
	}
	k := &shardClock{}
	for _, d := range q.deliveries {
		if _, known := d.time(); known && d.Handle.Ordinal() == ordinal {
			k.byCall, k.byReturn = append(k.byCall, d), append(k.byReturn, d)
		}
	}
	slices.SortStableFunc(k.byCall, func(a, b *delivery) int { return cmp.Compare(a.op.Call, b.op.Call) })
	slices.SortStableFunc(k.byReturn, func(a, b *delivery) int { return cmp.Compare(a.op.Return, b.op.Return) })
	q.clocks[ordinal] = k
	return k
}

// before returns a cluster time that the shard had reached before the true time t.
func (k *shardClock) before(t time.Duration) (ms int64, known bool) {
	i := sort.Search(len(k.byReturn), func(i int) bool { return k.byReturn[i].op.Return >= t })
	if i == 0 {
		return 0, false
	}
	return k.byReturn[i-1].time()
}

// after returns a cluster time that the shard had not passed at the true time t.
func (k *shardClock) after(t time.Duration) (ms int64, known bool) {
	i := sort.Search(len(k.byCall), func(i int) bool { return k.byCall[i].op.Call > t })
	if i == len(k.byCall) {
		return 0, false
	}
	return k.byCall[i].time()
}

// topicClock holds the acknowledged publishes to one topic that have a TopicTime, in the order of their returns.
type topicClock []*Op

// before returns a cluster time that the topic had reached before the true time t.
func (k topicClock) before(t time.Duration) (ms int64, known bool) {
	i := sort.Search(len(k), func(i int) bool { return k[i].Return >= t })
	if i == 0 {
		return 0, false
	}
	return k[i-1].TopicTime, true
}

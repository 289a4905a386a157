package broker

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/queue"
)

// Downtime is an interval [From, Until), in milliseconds of cluster time, in which the set was unavailable: it was switched off, or
// a majority of its replicas was unreachable. No client could receive, so the interval does not count towards the retention of
// messages.
//
// Downtime is derived from the log. A leader that has messages writes a batch at least every KeepAliveInterval, so a longer gap
// between the times of two batches is downtime. Every replica thus finds the same downtimes, whatever their cause, and no node has
// to detect them.
type Downtime = queue.Interval

const (
	// KeepAliveInterval is the longest time, in milliseconds, for which a leader that has messages writes nothing to the log.
	KeepAliveInterval = 30_000
	// minDowntime is the shortest gap that counts as downtime. It must not exceed the shortest possible retention, or all messages
	// could expire during a gap that is not counted. It gives a leader another KeepAliveInterval to commit an entry.
	minDowntime = 60_000
	// MaxRetention, in milliseconds, is longer than the retention of any queue or subscription. Older downtimes no longer matter.
	MaxRetention = 17 * 24 * 3600 * 1000
	// maxDowntimes limits the list, which is scanned whenever messages may have expired.
	maxDowntimes = 64
)

// Downtimes lists the downtimes that can still affect a message, oldest first. A list is never modified in place.
type Downtimes []Downtime

// with returns the list after a batch at the time until, when the previous batch was at from.
func (a Downtimes) with(from, until int64) Downtimes {
	if from == 0 || until-from < minDowntime {
		return a
	}
	a = append(slices.Clone(a), Downtime{From: from, Until: until})
	if oldest, _ := a.Since(until, MaxRetention); a[0].Until <= oldest {
		a = slices.DeleteFunc(a, func(x Downtime) bool { return x.Until <= oldest })
	}
	if len(a) > maxDowntimes {
		// Merge the two oldest into one of their total length, at the later position. No message expires earlier as a result.
		a[1].From -= a[0].Until - a[0].From
		a = a[1:]
	}
	return a
}

// end returns the end of the last downtime, or 0 if there is none.
func (a Downtimes) end() int64 {
	if len(a) == 0 {
		return 0
	}
	return a[len(a)-1].Until
}

// Since returns the moment since which the set has been available for a total of long milliseconds, as of now. changes is the time
// at which the oldest downtime after that moment stops affecting the result, or math.MaxInt64 if there is none.
func (a Downtimes) Since(now, long int64) (since, changes int64) {
	since, changes = now-long, math.MaxInt64
	for i := len(a) - 1; i >= 0 && since < a[i].Until; i-- {
		changes = now + a[i].Until - since
		since -= a[i].Until - a[i].From
	}
	return since, changes
}

// And returns the intervals that are downtime or lie in a stop. A paused shard on an idle set has both at once.
func (a Downtimes) And(stops queue.Stops) Downtimes {
	switch {
	case len(stops) == 0:
		return a
	case len(a) == 0:
		return Downtimes(stops)
	}
	all := slices.Concat(a, Downtimes(stops))
	slices.SortFunc(all, func(x, y Downtime) int { return cmp.Compare(x.From, y.From) })
	union := all[:1]
	for _, next := range all[1:] {
		if last := &union[len(union)-1]; next.From <= last.Until {
			last.Until = max(last.Until, next.Until)
		} else {
			union = append(union, next)
		}
	}
	return union
}

// Downtimes returns the set's downtimes as they will be if the next batch has the time now.
func (b *Broker) Downtimes(now int64) Downtimes {
	if b.level < featureDowntimeExclusion {
		return nil
	}
	return b.downtimes.with(b.time, now)
}

func (a Downtimes) append(buf []byte) []byte {
	buf = binary.AppendUvarint(buf, uint64(len(a)))
	for _, x := range a {
		buf = codec.AppendInt(codec.AppendInt(buf, x.From), x.Until)
	}
	return buf
}

func readDowntimes(r *codec.Reader) (a Downtimes) {
	for n := r.Count(2); n > 0; n-- {
		x := Downtime{From: r.Int(), Until: r.Int()}
		if x.Until <= x.From || len(a) > 0 && x.From < a[len(a)-1].Until {
			r.Fail()
		}
		a = append(a, x)
	}
	return a
}

package headroom

import (
	"slices"
	"time"
)

const (
	// writeLag is the time after a charge within which the copies are stored, and so appear in a measurement.
	writeLag = time.Second
	// ledgerSpan is how long a charge is remembered. Measurements are normally much younger.
	ledgerSpan = time.Minute
)

// ledger has what this node's replays have recently taken of one disk or quota, oldest first.
type ledger []*charge

// charge is the sum of the charges in one second.
type charge struct {
	second time.Duration // its start, by the monotonic clock
	amount int64
}

// current returns the charge for now, and forgets those that are older than ledgerSpan.
func (l ledger) current(now time.Duration) (ledger, *charge) {
	second := now.Truncate(time.Second)
	if len(l) == 0 || l[len(l)-1].second != second {
		l = slices.DeleteFunc(l, func(c *charge) bool { return now-c.second > ledgerSpan })
		l = append(l, &charge{second: second})
	}
	return l, l[len(l)-1]
}

// unmeasured sums the charges that a measurement of this age may lack.
func (l ledger) unmeasured(now, age time.Duration) (sum int64) {
	from := now - min(age, ledgerSpan) - writeLag
	for _, c := range l {
		if c.second+time.Second > from {
			sum += c.amount
		}
	}
	return sum
}

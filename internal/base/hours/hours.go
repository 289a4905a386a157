// Package hours converts a period to the whole hours for which usage is recorded. The console and cmq usage call it, so
// that both report the same figures for a period.
package hours

import "time"

// slack lets an end such as 23:59 stand for the end of its hour, and an end that was just computed for the present.
const slack = time.Minute

// Of returns the period that a report for [from, to) covers. Both ends are rounded down to the hour, so that the
// reports for consecutive periods add up. The hour that contains from is always included, and an end at the present or
// later is kept.
func Of(from, to, now time.Time) (start, end time.Time) {
	start = from.Truncate(time.Hour)
	switch reach := to.Add(slack); {
	case !to.After(from):
		return start, start
	case reach.After(now):
		return start, to
	case reach.Sub(start) < time.Hour:
		return start, start.Add(time.Hour)
	default:
		return start, reach.Truncate(time.Hour)
	}
}

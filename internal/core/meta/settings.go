package meta

import (
	"math"

	"github.com/opencmq/cmq/internal/cmq"
)

func numbers(s *cmq.QueueSettings) []cmq.Number {
	return cmq.Numbers(s, new(cmq.QueueAttributes), new(cmq.Limits))
}

// queueSettings are the numbers, with those that are none behind the first six.
func queueSettings(f *form, s *cmq.QueueSettings) {
	o := f.options(2)
	for i, n := range numbers(s) {
		if i == 6 {
			option(&o, &s.Trace, boolean)
			option(&o, &s.DeadLetter, deadLetterPolicy)
			option(&o, &s.Transaction, boolean)
		}
		option(&o, n.Given, signed)
	}
	option(&o, &s.SiteMode, unsigned)
}

func deadLetterPolicy(f *form, d *cmq.DeadLetterSettings) {
	text(f, &d.Queue)
	small(f, &d.Policy)
	signed(f, &d.MaxReceiveCount)
	signed(f, &d.MaxTimeToLive)
}

// maxSeconds bounds every time and count in a setting: far above what the doors let through, and low enough
// that seconds fit a time.Duration and counts an int.
const maxSeconds = math.MaxInt32

// checkSettings refuses what no door lets through and what would overflow here.
func checkSettings(s *cmq.QueueSettings) *cmq.Error {
	for _, n := range numbers(s) {
		if v := *n.Given; v != nil && (*v < 0 || *v > maxSeconds) {
			return cmq.ErrParameterRange(n.Name)
		}
	}
	if s.DeadLetter == nil {
		return nil
	}
	return checkDeadLetter(s.DeadLetter)
}

func checkDeadLetter(d *cmq.DeadLetterSettings) *cmq.Error {
	limit := d.MaxReceiveCount
	switch d.Policy {
	case cmq.PolicyReceives:
	case cmq.PolicyAge:
		limit = d.MaxTimeToLive
	default:
		return cmq.ErrDeadLetterPolicy
	}
	switch {
	case d.Queue == "":
		return cmq.ErrDeadLetterQueue
	case limit < 1 || limit > maxSeconds:
		return cmq.ErrDeadLetterParams
	}
	return nil
}

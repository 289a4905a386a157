package settings

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
)

// Start is a flag with the time at which a replay or a rewind starts.
type Start struct {
	Flag, Text string
}

// StartUsage describes the values of a Start.
const StartUsage = "2026-01-31T12:00:00Z, Unix seconds, or a duration before now, within the topic's rewind window"

// Time returns the start. A duration gives a whole second, which the server takes exactly.
func (s *Start) Time(now time.Time) (time.Time, error) {
	return flagvalue.ParseTime(s.Flag, s.Text, now.Truncate(time.Second))
}

// Use calls replay with the start, and returns that. A duration as long as the window leaves the window when the next
// second begins, so such a refusal leads to one more call.
func (s *Start) Use(now func() time.Time, replay func(time.Time) error) (time.Time, error) {
	from, err := s.Time(now())
	if err != nil {
		return from, err
	}
	err = replay(from)
	later, _ := s.Time(now())
	if later.After(from) && advice.IsServiceError(err, api.ErrRewindTime) {
		return later, replay(later)
	}
	return from, err
}

// AddFrom adds the flag --from of a new subscription.
func (s *Start) AddFrom(f *pflag.FlagSet) {
	s.Flag = "from"
	f.StringVar(&s.Text, s.Flag, "", "first replay the messages that were published since this `TIME`: "+StartUsage)
}

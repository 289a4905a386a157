package notification

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// steppingClock advances its monotonic time by a millisecond at each reading, so every signature takes that long.
type steppingClock struct {
	clock.Clock
	now  time.Time
	mono time.Duration
}

func (c *steppingClock) Now() time.Time { return c.now }

func (c *steppingClock) Mono() time.Duration {
	c.mono += time.Millisecond
	return c.mono
}

func TestBacklogSigningCountsComputedSignaturesOfOldMessages(t *testing.T) {
	c := &steppingClock{now: time.Unix(1_800_000_000, 0)}
	b := NewBuilder(Config{SigningKey: newKeys(t, "certificate").get, Clock: c})
	deliver := func(format api.Format, waited time.Duration) {
		notify(t, b, new(api.Topic), subscription(api.ProtocolQueue, format), &api.Message{Enqueued: c.now.Add(-waited)})
	}
	deliver(api.FormatSNS, time.Minute)
	deliver(api.FormatSNS, time.Minute) // from the cache
	deliver(api.FormatSNS, 11*time.Second)
	deliver(api.FormatSNS, time.Second)
	deliver(api.FormatSNSRaw, time.Hour)
	require.Zero(t, b.BacklogSigning(), "the period has not ended")

	c.mono += api.LoadSpan
	want := BacklogSigning{Signatures: 2, Took: 2 * time.Millisecond, LongestWait: time.Minute}
	require.Equal(t, want, b.BacklogSigning())

	deliver(api.FormatSNS, time.Hour)
	c.mono += 2 * api.LoadSpan
	require.Zero(t, b.BacklogSigning(), "a whole period has passed without a signature")
}

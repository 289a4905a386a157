package bench

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestMeasuredPeriodLastsUntilTheFirstResults(t *testing.T) {
	const duration, never = time.Second, time.Hour
	for name, row := range map[string]struct {
		mode                   string
		sent, received, failed time.Duration // when the first request of each kind ends
		want                   time.Duration
	}{
		"results in time":    {"both", duration / 4, duration / 2, never, duration},
		"late send":          {"send", 2 * duration, never, never, 2 * duration},
		"late receive":       {"receive", never, 2 * duration, never, 2 * duration},
		"only sends in time": {"both", duration / 2, 3 * duration, never, 3 * duration},
		"failure in time":    {"both", never, never, duration / 2, duration},
		"late failure":       {"both", never, never, 2 * duration, 2 * duration},
		"nothing to count":   {"both", never, never, never, duration + client.DefaultTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &loadGenerator{options: Options{Mode: row.mode, Duration: duration}, errs: map[string]int{}}
				defer time.AfterFunc(row.sent, func() { l.sent.Add(1) }).Stop()
				defer time.AfterFunc(row.received, func() { l.received.Add(1) }).Stop()
				defer time.AfterFunc(row.failed, func() { l.recordError(t.Context(), errors.New("refused")) }).Stop()
				require.InDelta(t, row.want.Seconds(), l.measure(t.Context()).Seconds, 0.002)
			})
		})
	}
}

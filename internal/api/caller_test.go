package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCallerCarriesThePace(t *testing.T) {
	for want, pace := range map[string]Pace{
		"true":                 {},
		"true 3 2000":          {Concurrency: 3, Throttled: 2 * time.Second},
		"true 3 2000 refusals": {Concurrency: 3, Throttled: 2 * time.Second, Slowdown: SlowedByRefusals},
	} {
		result := PushResult{Accepted: true, Answer: "200", Pace: pace}
		by := Caller("").WithPushResult(result)
		require.EqualValues(t, "\n\n\n\n\n"+want+"\n200", by)
		read, _ := by.PushResult()
		require.Equal(t, result, read)
	}
}

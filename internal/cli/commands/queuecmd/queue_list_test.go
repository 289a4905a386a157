package queuecmd

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestQueueWithUnknownLoad(t *testing.T) {
	require.Equal(t, []string{"q", "?", "?", "?", "?", "?", "?", "?", "?", "?", "?"}, loadRow(&client.QueueLoad{Name: "q"}))
}

func TestAge(t *testing.T) {
	for want, d := range map[string]time.Duration{
		"-": 0, "20ms": 20 * time.Millisecond, "59s": 59*time.Second + 999*time.Millisecond, "1m0s": time.Minute,
		"23h59m": 24*time.Hour - time.Second, "4d1h": 97*time.Hour + time.Minute,
	} {
		require.Equal(t, want, formatAge(d))
	}
}

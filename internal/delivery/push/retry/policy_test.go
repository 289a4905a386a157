package retry

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestPolicies(t *testing.T) {
	const s = time.Second
	for name, row := range map[string]struct {
		policy  api.RetryPolicy
		seconds []float64
	}{
		"no retries":       {api.RetryPolicy{MinDelay: s, MaxDelay: s}, nil},
		"one rising delay": {api.RetryPolicy{Retries: 1, MinDelay: s, MaxDelay: 9 * s}, []float64{1}},
		"all phases": {
			api.RetryPolicy{Retries: 8, NoDelayRetries: 2, MinDelayRetries: 1, MaxDelayRetries: 2, MinDelay: s, MaxDelay: 9 * s}, []float64{0, 0, 1, 1, 5, 9, 9, 9},
		},
		"no rising phase": {api.RetryPolicy{Retries: 2, MinDelayRetries: 1, MaxDelayRetries: 1, MinDelay: s, MaxDelay: 9 * s}, []float64{1, 9}},
		"arithmetic":      {api.RetryPolicy{Retries: 4, MinDelay: s, MaxDelay: 7 * s, Curve: api.ArithmeticBackoff}, []float64{1, 2, 4, 7}},
		"geometric":       {api.RetryPolicy{Retries: 4, MinDelay: s, MaxDelay: 27 * s, Curve: api.GeometricBackoff}, []float64{1, 3, 9, 27}},
		"exponential":     {api.RetryPolicy{Retries: 4, MinDelay: 10 * s, MaxDelay: 17 * s, Curve: api.ExponentialBackoff}, []float64{10, 11, 13, 17}},
	} {
		var seconds []float64
		f := Failure{Strategy: api.BackoffRetry, Policy: row.policy, Attempt: 1, Took: 5 * s}
		for wait, again := f.Next(); again; wait, again = f.Next() {
			seconds = append(seconds, wait.Seconds())
			f.Attempt++
		}
		require.Equal(t, row.seconds, seconds, name)
	}
}

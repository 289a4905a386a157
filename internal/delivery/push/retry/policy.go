package retry

import (
	"math"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// policyDelay returns the delay before retry number n of a policy, counted from 1.
func policyDelay(p *api.RetryPolicy, n int) time.Duration {
	rising := p.Retries - p.NoDelayRetries - p.MinDelayRetries - p.MaxDelayRetries
	step := n - p.NoDelayRetries - p.MinDelayRetries - 1 // counts the rising delays from 0
	switch {
	case n <= p.NoDelayRetries:
		return 0
	case step >= rising:
		return p.MaxDelay
	case step <= 0:
		return p.MinDelay
	}
	return risingDelay(p, float64(step), float64(rising-1)).Round(time.Millisecond)
}

// risingDelay returns a delay on the policy's curve, which has MinDelay at step 0 and MaxDelay at step last. AWS publishes no formulas
// for its curves, so these follow their names.
func risingDelay(p *api.RetryPolicy, step, last float64) time.Duration {
	lowest, highest := float64(p.MinDelay), float64(p.MaxDelay)
	fraction := step / last
	switch p.Curve {
	case api.GeometricBackoff: // consecutive delays have the same ratio
		return time.Duration(lowest * math.Pow(highest/lowest, fraction))
	case api.ArithmeticBackoff: // the increases are d, 2d, 3d, …
		fraction = step * (step + 1) / (last * (last + 1))
	case api.ExponentialBackoff: // the increases are d, 2d, 4d, …
		fraction = (math.Exp2(step) - 1) / (math.Exp2(last) - 1)
	}
	return time.Duration(lowest + fraction*(highest-lowest))
}

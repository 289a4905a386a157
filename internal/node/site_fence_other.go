//go:build !linux

package node

import "time"

var leaseEpoch = time.Now()

// leaseClock is the monotonic clock, which may stand still while the machine is suspended.
func leaseClock() time.Duration { return time.Since(leaseEpoch) }

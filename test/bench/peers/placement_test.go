package main

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitForPlacementEndsWhenTheBalancerRests(t *testing.T) {
	for name, c := range map[string]struct {
		moves     []time.Duration // when each queue arrives on the topic's set
		busyUntil time.Duration
		want      string
	}{
		"nothing is planned":    {nil, 0, "1m0s: 1 of 3 queues on the topic's set, <nil>"},
		"the plan is not seen":  {[]time.Duration{35 * time.Second, 35 * time.Second}, 0, "35s: 3 of 3"},
		"all queues arrive":     {[]time.Duration{35 * time.Second, 45 * time.Second}, 45 * time.Second, "45s: 3 of 3"},
		"a step waits for ever": {[]time.Duration{35 * time.Second}, time.Hour, "1m35s: 2 of 3"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				read := func() (topicPlacement, error) {
					now := topicPlacement{Queues: 3, Gathered: 1}
					for _, at := range c.moves {
						if time.Since(began) >= at {
							now.Gathered++
						}
					}
					return now, nil
				}
				got, err := awaitSettled(read, func() (bool, error) { return time.Since(began) < c.busyUntil, nil })
				wantIn(t, fmt.Sprintf("%v: %v, %v", time.Since(began), got, err), c.want)
			})
		})
	}
}

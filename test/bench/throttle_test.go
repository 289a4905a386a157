//go:build linux

package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// writesOf returns the samples of a device that writes these megabytes, each amount between two samples.
func writesOf(megabytes ...int64) diskUse {
	use := diskUse{{at: time.Unix(0, 0)}}
	for _, n := range megabytes {
		last := use[len(use)-1]
		use = append(use, diskSample{at: last.at.Add(time.Second / 2), writtenBytes: last.writtenBytes + n*1e6})
	}
	return use
}

func TestBurstOfWriteBackBreaksTheLimitAlthoughTheMeanKeepsIt(t *testing.T) {
	burst := writesOf(0, 0, 0, 100, 100, 0, 0, 0).busiestSecond()
	assert.Equal(t, deviceRates{writtenBytes: 200e6}, burst)
	assert.False(t, burst.withinLimits())

	assert.True(t, writesOf(62, 63, 62, 63).busiestSecond().withinLimits())
	assert.True(t, writesOf(100).busiestSecond().withinLimits(), "a short period counts as a second")
	assert.False(t, deviceRates{reads: 2 * diskOpsPerSecond}.withinLimits())
}

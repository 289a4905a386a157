package backlog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyLastingCongestionLimitsTheQueue(t *testing.T) {
	var m Meter
	m.Done(5000, 1000, 100)
	m.Done(5001, 1001, 100_000)
	require.False(t, m.Exceeds(5002, 1002, 1<<30, 2000), "one stall")

	for now := int64(6000); now <= 20_000; now += 1000 {
		m.Done(now, now-2000, 100_000)
	}
	require.False(t, m.Exceeds(20_000, 19_000, 190_000, 2000))
	require.True(t, m.Exceeds(20_000, 19_000, 210_000, 2000))
	require.False(t, m.Exceeds(20_000, 19_000, minBytes, 1))
	require.False(t, m.Exceeds(31_000, 30_000, 1<<30, 2000), "the queue has been idle since")

	m.Done(20_100, 20_000, 100)
	require.False(t, m.Exceeds(21_000, 20_000, 1<<30, 2000), "the congestion has ended")
}

// On a link of 125 kB/s, a small batch is delayed by other traffic, and a large one follows it.
func TestOneSmallBatchDoesNotSetTheRate(t *testing.T) {
	var m Meter
	m.Reset(1000)
	m.Done(1320, 670, 10_000)
	require.False(t, m.Exceeds(2000, 700, 210_000, 4000))

	m.Done(2280, 700, 120_000)
	require.False(t, m.Exceeds(2280, 800, 210_000, 4000))
	require.True(t, m.Exceeds(2280, 800, 500_000, 4000))
}

func TestManySmallBatchesSetTheRate(t *testing.T) {
	var m Meter
	for now := int64(3000); now <= 10_000; now += 1000 {
		m.Done(now, now-2000, 10_000)
	}
	require.True(t, m.Exceeds(10_000, 9000, 100_000, 4000))
}

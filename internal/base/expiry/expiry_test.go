package expiry

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var start = time.Unix(1_000_000, 0)

// A translated time must never be late on the peer's clock, and is early only by the delay of the fastest reading and the drift.
func TestTranslatedTimeIsNeverLate(t *testing.T) {
	const ms = time.Millisecond
	for _, ppm := range []time.Duration{-2000, 0, 2000} {
		peerAt := func(at time.Duration) Stamp { return Stamp(77*time.Hour + at + at/1_000_000*ppm) }
		var p PeerClock
		for i, delay := range []time.Duration{ms, 1900 * ms, 0, 900 * ms, 1500 * ms} {
			read := time.Duration(i) * 2 * time.Second
			p.Observe(peerAt(read), start.Add(read+delay))
			expires := read + delay + InCluster
			stamp, ok := p.Translate(start.Add(expires))
			require.True(t, ok)
			require.LessOrEqual(t, stamp, peerAt(expires), "%d ppm, reading %d", ppm, i)
			require.Less(t, peerAt(expires)-stamp, Stamp(30*ms), "%d ppm, reading %d", ppm, i)
		}
	}
}

func TestClockThatStoodStillIsFollowedAgain(t *testing.T) {
	var p PeerClock
	p.Observe(0, start)
	now := start.Add(maxReadingAge + time.Second)
	p.Observe(5, now)
	stamp, _ := p.Translate(now)
	require.EqualValues(t, 5, stamp)
}

func TestNothingIsTranslatedWithoutAReadingOrAnExpiryTime(t *testing.T) {
	var p PeerClock
	_, ok := p.Translate(start)
	require.False(t, ok)
	p.Observe(1, start)
	_, ok = p.Translate(time.Time{})
	require.False(t, ok)
}

func TestExpiryRaisesTheValidityForAWhile(t *testing.T) {
	var v Validity
	require.Equal(t, InCluster, v.At(start, InCluster))
	now := start.Add(1500 * time.Millisecond)
	v.Expired(start, start.Add(InCluster), now)
	require.Equal(t, 3*time.Second, v.At(now, InCluster), "twice the time that the request took")
	v.Expired(now, now.Add(InCluster), now)
	require.Equal(t, 3*time.Second, v.At(now, InCluster), "a request with a shorter validity does not lower it")
	v.Expired(start, start.Add(time.Minute), now)
	require.Equal(t, MaxValidity, v.At(now, InCluster))
	require.Equal(t, InCluster, v.At(now.Add(raisedFor), InCluster))
}

func TestOnlySlowAnswersKeepTheValidityRaised(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{InCluster: InCluster, InCluster + 1: 2 * InCluster} {
		var v Validity
		now := func() time.Time { return start.Add(took) }
		v.Answered(start, InCluster, now)
		require.Equal(t, InCluster, v.At(now(), InCluster), "an answer does not raise the validity")
		v.Expired(start, start.Add(InCluster), start)
		v.Answered(start, InCluster, now)
		require.Equal(t, want, v.At(start.Add(raisedFor), InCluster))
	}
}

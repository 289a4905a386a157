package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestLeaderBehindANarrowLinkRefusesAnOldBurstAndLimitsBatches(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	large := &api.Send{Bodies: [][]byte{make([]byte, 30_000)}}
	for range 30 {
		r.submit(api.Request{Call: large})
	}
	lastLarge, _ := r.submit(api.Request{Call: large})
	small, _ := r.submit(api.Request{Call: message("small")})
	for r.m.Waiting() > 0 {
		r.held = append(r.held, append([]byte{}, r.m.NextEntry(r.now, 16<<10)...))
		r.now += 600
		r.applyHeld()
	}
	require.ErrorIs(t, lastLarge.err, errBacklog)
	require.NoError(t, small.err)
	require.EqualValues(t, 8, r.status().Active, "4 s of large messages, and the small one")

	require.Len(t, r.do(api.Request{Call: &api.Receive{Max: 10}}).Messages, 2)
	r.now += batchLimitFor
	require.Len(t, r.do(api.Request{Call: &api.Receive{Max: 10}}).Messages, 6)
}

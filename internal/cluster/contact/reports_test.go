package contact

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/contact/keylease"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/raft/set"
)

func TestReportEncoding(t *testing.T) {
	r := report{version: 300, Serves: true, Reached: []api.NodeID{2, 5}, Unreached: []api.SetID{3}}
	r.node = 4
	r.grant = keylease.Grant{Required: 5, Age: 6, Sets: []keylease.Membership{{Set: 7, Voters: []api.NodeID{8}}}}
	r.ack = keylease.Ack{Version: 9, Uptime: 10, Holders: []keylease.Holder{{Node: 11, Age: 12}}}
	b := r.encode()
	require.Equal(t, []byte{1, 0xac, 2, 2, 2, 5, 1, 3, 4, 5, 6, 1, 7, 1, 8, 9, 10, 1, 11, 12}, b)
	healthy := b
	r.Hung, r.Empty = []api.NodeID{13}, []api.SetID{14}
	b = r.encode()
	require.Equal(t, append(healthy, 1, 13, 1, 14), b)
	decoded, ok := decodeReport(append(b, 99))
	require.True(t, ok)
	require.Equal(t, r, decoded)
	for n := range b {
		_, ok := decodeReport(b[:n])
		require.Equal(t, n == len(healthy), ok, "%d bytes", n)
	}
}

func TestThresholdsAgreeWithRaftAndTheClock(t *testing.T) {
	require.Equal(t, clock.WakeInterval, liveness.Ping)
	require.Equal(t, set.TickInterval, liveness.Tick)
	require.Equal(t, set.HungAfter, liveness.LostAfter)
	require.LessOrEqual(t, keylease.RenewAfter, liveness.FreshFor, "healthy nodes get reports with their grants")
}

package contact

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/contact/keylease"
)

func TestReportEncoding(t *testing.T) {
	r := report{serves: true, version: 300, reached: []api.NodeID{2, 5}, unreached: []api.SetID{3}}
	released := []byte{1, 0xac, 2, 2, 2, 5, 1, 3} // as release 0.4.0 sends it
	old, ok := decodeReport(released)
	require.True(t, ok)
	require.Equal(t, r, old)

	r.node = 4
	r.grant = keylease.Grant{Required: 5, Age: 6, Sets: []keylease.Membership{{Set: 7, Voters: []api.NodeID{8}}}}
	r.ack = keylease.Ack{Version: 9, Uptime: 10, Holders: []keylease.Holder{{Node: 11, Age: 12}}}
	b := r.encode()
	require.Equal(t, append(released, 4, 5, 6, 1, 7, 1, 8, 9, 10, 1, 11, 12), b)
	decoded, ok := decodeReport(append(b, 99))
	require.True(t, ok)
	require.Equal(t, r, decoded)
	for n := range b {
		_, ok := decodeReport(b[:n])
		require.Equal(t, n == len(released), ok, "%d bytes", n)
	}
}

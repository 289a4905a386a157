package keylease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

const now, version = time.Minute, 7

func TestWhichGrantsRenewALease(t *testing.T) {
	votes := func(ids ...api.NodeID) []Membership { return []Membership{{1, ids}} }
	three, five := votes(1, 2, 3), votes(1, 2, 3, 4, 5)
	for name, row := range map[string]struct {
		own         []Membership
		grant       Grant
		delay, left time.Duration
	}{
		"two of three":                 {three, Grant{version, Duration, three}, 0, Duration},
		"two of five":                  {five, Grant{version, Duration, five}, 0, 0},
		"late answer":                  {three, Grant{version, Duration, three}, time.Second, Duration - time.Second},
		"newer revocation":             {three, Grant{version + 1, 0, three}, 0, 0},
		"newer revocation, late":       {three, Grant{version + 1, 0, three}, RenewAfter, 0},
		"this replica was replaced":    {three, Grant{version, Duration, votes(2, 3, 4)}, 0, 0},
		"the peer is in repair":        {three, Grant{version, Duration, nil}, 0, 0},
		"the rest of the peer's lease": {nil, Grant{version, time.Second, nil}, 0, Duration - time.Second},
	} {
		l := New(1, 0, 0)
		l.Receive(2, row.grant, now-row.delay)
		l.Renew(version, row.own, now)
		require.Equal(t, row.left, max(l.Expiry()-now, 0), name)
	}
}

func TestGrantsRequireKnownRevocations(t *testing.T) {
	l := New(1, 3, now)
	require.EqualValues(t, 3, l.Grant(2, version, nil, now).Required, "from the disk")
	l.Receive(3, Grant{Required: 5}, now)
	require.EqualValues(t, 5, l.Grant(2, version, nil, now).Required, "from a peer")
	l.Acknowledge(version+1, 0, now)
	require.EqualValues(t, version, l.Grant(2, version, nil, now).Required, "no more than the node can provide")
}

func TestRevocationWaitsForTheLeasesOfMissingNodes(t *testing.T) {
	nodes := []api.NodeID{1, 2, 3}
	sets := []*api.Set{{ID: 1, Replicas: nodes}}
	for name, row := range map[string]struct{ started, granted, wait time.Duration }{
		"missing for long":   {0, now / 2, 0},
		"just cut off":       {0, now - time.Second, Duration - time.Second},
		"grants are unknown": {now, 0, Duration},
	} {
		second, r := New(2, 0, row.started), NewRevocation(version, nodes)
		second.Grant(3, 0, nil, row.granted)
		r.Receive(1, Ack{Version: version, Uptime: now}, now)
		r.Receive(2, second.Acknowledge(version, version-1, now), now)
		require.False(t, r.Complete(sets, 2*now), "%s: node 2 has not stored it", name)
		r.Receive(2, second.Acknowledge(version, version, now), now)
		require.Equal(t, row.wait == 0, r.Complete(sets, now+row.wait), name)
		require.True(t, r.Complete(sets, now+row.wait+driftMargin), name)
		moving := &api.Set{ID: 2, Replicas: nodes, Wanted: []api.NodeID{2, 3, 4}}
		require.Equal(t, []api.SetID{2}, r.Unreached(append(sets, moving)))
	}
}

package frontend

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

type clusterAtLevel4 struct{ Unguarded }

func (clusterAtLevel4) SharedLevel() api.SharedLevel { return api.Level4 }

func TestUnwrapIsRefusedWhileALeaderCouldIgnoreIt(t *testing.T) {
	b := NewBackend(clusterAtLevel4{})
	for unwrap, want := range map[bool]*api.Error{false: nil, true: api.ErrUpgradePending} {
		look := api.Peek{Word: []byte("17"), Unwrap: unwrap}
		require.Equal(t, want, b.checkSearch(&look))
		require.Equal(t, want, b.checkSearch(&api.Job{Spec: &api.JobSpec{Delete: true, Filter: look}}))
	}
}

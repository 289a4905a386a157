package server

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// A node of release 0.2.0 knows neither the preset nor the owners of alarm settings.
func TestAdministratorsNeedAFinalizedUpgrade(t *testing.T) {
	state := meta.New()
	for _, c := range []meta.Command{&meta.Bootstrap{Cluster: 1}, &meta.RaiseLevel{Level: api.Level2}} {
		require.Nil(t, state.Apply(c, 1).Err)
	}
	anna := &api.User{Number: "7", Account: api.FirstAccount}
	err := new(accessHandlers).grant(t.Context(), state.Table(), anna, adminapi.Grant{Policy: policy.AccountAdmin}, true)
	require.ErrorContains(t, err, "--finalize")
	_, err = alarmOwnerOf(t.Context(), state.Table(), api.FirstAccount)
	require.ErrorContains(t, err, "--finalize")
}

package kube

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestEnsureSecretGivesEachNewClusterItsOwnKeys(t *testing.T) {
	f := &fakeCluster{pods: []string{"new-crashed"}, refuse: map[string]int{"shop": 404}}
	var created [2]struct{ StringData map[string]string }
	for i := range created {
		require.NoError(t, f.client(t).EnsureSecret(t.Context(), "shop", nil))
		require.NoError(t, json.Unmarshal([]byte(f.actions[i]), &created[i]))
	}
	for key, form := range map[string]string{"secret-id": `^AKID\w{16}$`, "secret-key": `^\w{32}$`, "cluster-secret": `^\w{64}$`} {
		require.Regexp(t, form, created[0].StringData[key])
		require.NotEqual(t, created[0].StringData[key], created[1].StringData[key])
	}
}

func TestEnsureSecretOnlyAnnotatesAnExistingSecret(t *testing.T) {
	f := &fakeCluster{}
	require.NoError(t, f.client(t).EnsureSecret(t.Context(), "shop", nil))
	require.Len(t, f.actions, 1)
	require.Regexp(t, `^{"metadata":{"annotations":{[^}]*Prune=false[^}]*}}}$`, f.actions[0])
}

func TestEnsureSecretCreatesNoneIfNodesMayRun(t *testing.T) {
	for problem, f := range map[string]*fakeCluster{
		"set existingSecret": {pods: []string{"old-unready"}, refuse: map[string]int{"shop": 404}},
		"listing the pods":   {refuse: map[string]int{"shop": 404, "pods": 500}},
		"status 503":         {refuse: map[string]int{"shop": 503}},
	} {
		require.ErrorContains(t, f.client(t).EnsureSecret(t.Context(), "shop", nil), problem)
		require.Empty(t, f.actions)
	}
}

func TestMetricsTokenComesFromTheClusterSecret(t *testing.T) {
	f := &fakeCluster{}
	c := f.client(t)
	require.NoError(t, c.StoreMetricsToken(t.Context(), "shop-metrics"))
	token := adminapi.MetricsToken(f.secret.Key(adminapi.MetricsTokenUse))
	require.Equal(t, []string{`{"stringData":{"token":"` + token + `"}}`}, f.actions)

	c.secret = nil
	require.ErrorContains(t, c.StoreMetricsToken(t.Context(), "shop-metrics"), secretVariable)
}

package kube

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestRolloutIgnoresOnlyFilesThatItReplaces(t *testing.T) {
	const spec = `{"containers": [{"name": "cmq", "image": "cmq:1",
		"env": [{"name": "CMQ_STORAGE_KEY_FILE", "value": "/etc/cmq-storage/key"}, {"name": "CMQ_LOG_LEVEL", "value": "info"}],
		"volumeMounts": [{"name": "a", "mountPath": "/etc/cmq"}, {"name": "b", "mountPath": "/etc/cmq-storage"},
			{"name": "c", "mountPath": "/token"}]}],
		"volumes": [{"name": "a", "secret": {"secretName": "generated"}}, {"name": "b", "secret": {"secretName": "keys"}},
			{"name": "c", "projected": {"sources": [{"serviceAccountToken": {}}]}}]}`
	for name, row := range map[string]struct {
		from, to, refusedKey string
		replaces             bool
	}{
		"another image":                {"cmq:1", "cmq:2", "", false},
		"another setting":              {"info", "debug", "", false},
		"an injected token":            {"/token", "/other", "", false},
		"another Secret":               {"generated", "saved", "", true},
		"a lost key stays lost":        {"generated", "saved", "lost", false},
		"a lost key from a new Secret": {"keys", "saved", "lost", true},
		"a lost key from a new path":   {"/key", "/saved", "lost", true},
	} {
		var running, next podSpec
		require.NoError(t, json.Unmarshal([]byte(spec), &running))
		require.NoError(t, json.Unmarshal([]byte(strings.Replace(spec, row.from, row.to, 1)), &next))
		state := &adminapi.State{StorageEncryption: &adminapi.StorageEncryption{RefusedReload: row.refusedKey}}
		require.Equal(t, row.replaces, replacesFiles(&running, &next, state), name)
	}
}

func TestAnotherCertificateDoesNotRepairTheClusterSecret(t *testing.T) {
	const spec = `{"containers": [{"name": "cmq", "env": [{"name": "CMQ_CLUSTER_SECRET_FILE", "value": "/etc/cmq/s"}],
		"volumeMounts": [{"name": "a", "mountPath": "/etc/cmq"}, {"name": "b", "mountPath": "/etc/cmq-tls"}]}],
		"volumes": [{"name": "a", "secret": {"secretName": "generated"}}, {"name": "b", "secret": {"secretName": "cert"}}]}`
	state := &adminapi.State{RestartProblems: []string{"cluster.secret_file lacks the line"}}
	for changed, replaces := range map[string]bool{"generated": true, "cert": false} {
		var running, next podSpec
		require.NoError(t, json.Unmarshal([]byte(spec), &running))
		require.NoError(t, json.Unmarshal([]byte(strings.Replace(spec, changed, "other", 1)), &next))
		require.Equal(t, replaces, replacesFiles(&running, &next, state), changed)
	}
}

package config_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node/config"
)

func writeFile(t *testing.T, content string, mode fs.FileMode) (path string) {
	path = filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(content), mode))
	require.NoError(t, os.Chmod(path, mode))
	return path
}

func withClusterSecret(t *testing.T) string {
	return "CMQ_CLUSTER_SECRET_FILE=" + writeFile(t, secret.New(), 0o600) + " "
}

func TestWeakFirstKeyStopsOnlyANewCluster(t *testing.T) {
	peers := withClusterSecret(t) + "CMQ_CLUSTER_NODES=1=a:1,2=b:2 "
	for key, cause := range map[string]string{
		strongSecret[1:]:            "fewer than 16 characters",
		"choose-a-long-random-text": "the example from an earlier manual",
	} {
		weak := "CMQ_SECRET_KEY=" + key
		_, err := config.LoadForStart(nodeWith(t, 0, weak))
		require.ErrorContains(t, err, cause)
		require.ErrorContains(t, err, "cmq cluster secret /etc/cmq/access.key")
		require.NotContains(t, err.Error(), key)

		_, err = config.LoadForStart(nodeWith(t, api.FloorLevel, weak))
		require.NoError(t, err, "an existing cluster ignores the key")

		c, err := config.LoadForStart(nodeWith(t, 0, peers+weak))
		require.NoError(t, err, "the node may have lost its disk")
		require.ErrorContains(t, c.CheckFirstKey(), cause)

		c, err = config.LoadForStart(nodeWith(t, 0, peers+"CMQ_CLUSTER_JOIN=true "+weak))
		require.NoError(t, err)
		require.NoError(t, c.CheckFirstKey())
	}
}

func TestSecretsThatOthersCanReadStopTheStart(t *testing.T) {
	const issuer = "auth.issuers: [{name: corp, url: 'https://corp.test', client_id: cmq, client_secret_file: FILE}]"
	files := map[string]string{
		"auth.issuers":  issuer,
		"tls.key_file":  "tls: {cert_file: server.pem, key_file: FILE}",
		"peer.key_file": "peer: {cert_file: node.pem, ca_file: ca.pem, key_file: FILE}",
	}
	inline := map[string]string{"trace.otlp_endpoint": "trace.otlp_endpoint: https://user:password@collector.test"}
	for _, k := range config.Keys() {
		if k.Secret {
			files[k.Name+"_file"] = k.Name + "_file: FILE"
			inline[k.Name] = k.Name + ": " + strongSecret
		}
	}
	requireCure := func(setting, path string, from config.Sources) {
		_, err := config.LoadForStart(from)
		require.ErrorContains(t, err, setting)
		require.ErrorContains(t, err, "chmod 600 "+path, setting)
		_, err = config.Load(from)
		require.NoError(t, err, "%s: backups and recovery must still read the configuration", setting)
		require.NoError(t, os.Chmod(path, 0o600))
		_, err = config.LoadForStart(from)
		require.NoError(t, err, setting)
	}
	for setting, text := range files {
		from := nodeWith(t, 0, "")
		if setting == "auth.secret_key_file" {
			from = nodeWith(t, 0, "CMQ_SECRET_KEY=")
		}
		path := writeFile(t, strongSecret, 0o644)
		from.File = writeFile(t, strings.Replace(text, "FILE", path, 1), 0o644)
		requireCure(setting, path, from)
	}
	for setting, text := range inline {
		from := nodeWith(t, 0, "") // its variable overrides auth.secret_key, but the file still shows a secret
		from.File = writeFile(t, text, 0o644)
		_, err := config.LoadForStart(from)
		require.ErrorContains(t, err, from.File+":1: "+setting)
		requireCure(setting, from.File, from)
	}
}

func TestSecretsThatOthersCanReadStopAnAgent(t *testing.T) {
	for mode, problems := range map[fs.FileMode]int{0o644: 1, 0o600: 0} {
		path := writeFile(t, strongSecret, mode)
		for _, line := range []string{"secret_key: " + strongSecret, "secret_key_file: " + path, "client_key: " + path} {
			file := writeFile(t, "name: plant\npush.allow: 10.0.0.0/8\n"+line, mode)
			a, err := config.LoadAgent(config.Sources{File: file})
			require.NoError(t, err)
			require.Len(t, a.StartProblems(), problems, line)
		}
	}
}

func TestWeakKeyInAFileIsReportedForThatFile(t *testing.T) {
	path := writeFile(t, "short", 0o600)
	_, err := config.LoadForStart(nodeWith(t, 0, "CMQ_SECRET_KEY_FILE="+path))
	require.ErrorContains(t, err, "auth.secret_key_file has a key that has fewer than 16 characters")
	require.ErrorContains(t, err, "cmq cluster secret "+path)
	require.NotContains(t, err.Error(), "set auth.secret_key_file")
}

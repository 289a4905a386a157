package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// memberDirectory returns a data directory of node 1, whose first replica set had these members.
func memberDirectory(t *testing.T, change func(*datadir.Identity), members ...api.NodeID) string {
	path := t.TempDir()
	dir, err := datadir.Claim(vfs.OS(), path, datadir.Identity{Cluster: "cmq", Node: 1})
	require.NoError(t, err)
	t.Cleanup(func() { dir.Close() }) // the checks must work while an older program holds the lock
	id := dir.Identity()
	id.ID = 1
	id.Sets = []datadir.HeldReplica{{Replicas: members}}
	change(&id)
	require.NoError(t, dir.Write(id))
	return path
}

func TestStartRefusesPeersWithoutAuthentication(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(file, []byte(secret.New()), 0o600))
	withSecret := "CMQ_CLUSTER_SECRET_FILE=" + file
	const two = "CMQ_CLUSTER_NODES=1=127.0.0.1:1,2=127.0.0.1:2"
	plain := "CMQ_DATA_DIR=" + memberDirectory(t, func(*datadir.Identity) {}, 1, 2, 3)
	private := "CMQ_DATA_DIR=" + memberDirectory(t, func(id *datadir.Identity) { id.Private = true }, 1, 2)
	alone := "CMQ_DATA_DIR=" + memberDirectory(t, func(*datadir.Identity) {}, 1)
	for name, row := range map[string]struct {
		environ []string
		want    string // a pattern; empty if the node starts
	}{
		"a new node alone":     {},
		"an old node alone":    {environ: []string{alone, "CMQ_CLUSTER_NODES=1=127.0.0.1:1"}},
		"peers and a secret":   {environ: []string{plain, two, withSecret, "CMQ_PEER_TLS=require"}},
		"a new cluster":        {[]string{two}, "lists other nodes.* For a new cluster, run cmq cluster secret"},
		"an old cluster":       {[]string{plain, two}, "lists other nodes.* with release 0.9.0"},
		"peers in the data":    {[]string{plain}, "names nodes 2, 3.* with release 0.9.0"},
		"a secret was removed": {[]string{private}, "names node 2.* set cluster.secret_file or peer.cert_file again"},
		"auto":                 {[]string{withSecret, "CMQ_PEER_TLS=auto"}, `CMQ_PEER_TLS.* "peer.tls: require"$`},
		"off":                  {[]string{withSecret, "CMQ_PEER_TLS=off"}, "first set it to auto"},
		"all at once":          {[]string{plain, "CMQ_PEER_TLS=auto"}, "(?s)2 problems.*remove the setting.*names node"},
	} {
		t.Run(name, func(t *testing.T) {
			from := Sources{Environ: []string{"CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=0123456789abcdef"}}
			from.Environ = append(from.Environ, row.environ...)
			_, err := Load(from)
			require.NoError(t, err, "backups and recovery must work with this configuration")
			_, err = LoadForStart(from)
			if row.want == "" {
				require.NoError(t, err)
				return
			}
			require.Error(t, err)
			require.Regexp(t, row.want, err.Error())
		})
	}
}

func TestCheckNamesPeersThatHaveNeverUsedTheSecret(t *testing.T) {
	check := func(change func(*datadir.Identity)) error {
		c := Default()
		c.Cluster.SecretFile = "secret"
		c.DataDir = memberDirectory(t, change, 1, 2, 3)
		return c.CheckPeersAreReady()
	}
	err := check(func(id *datadir.Identity) { id.SpokeTLS = []api.NodeID{2} })
	require.ErrorContains(t, err, "has never used it with node 3. Give the other nodes")
	off := Config{DataDir: memberDirectory(t, func(*datadir.Identity) {}, 1, 2, 3)}
	off.Cluster.SecretFile = "secret"
	off.Peer.TLS = "off"
	require.ErrorContains(t, off.CheckPeersAreReady(), `with nodes 2, 3. Replace "peer.tls: off"`)
	require.NoError(t, check(func(id *datadir.Identity) { id.SpokeTLS = []api.NodeID{2, 3} }))
	require.NoError(t, check(func(id *datadir.Identity) { id.Private = true }))
}

func TestNodeWithDataIsToldToPutItsKeysBack(t *testing.T) {
	load := func(variable string, private bool) error {
		dir := memberDirectory(t, func(id *datadir.Identity) { id.Private = private }, 1)
		_, err := Load(Sources{Environ: []string{"CMQ_DATA_DIR=" + dir, variable + "=" + t.TempDir() + "/none"}})
		require.ErrorContains(t, err, "put the file back")
		return err
	}
	require.NotContains(t, load("CMQ_CLUSTER_SECRET_FILE", true).Error(), "create it")
	require.ErrorContains(t, load("CMQ_CLUSTER_SECRET_FILE", false), "Only if there has never been")
	require.ErrorContains(t, load("CMQ_STORAGE_KEY_FILE", true), "Only if there has never been")
}

func TestCheckFailsIfItCannotReadTheData(t *testing.T) {
	c := Config{DataDir: t.TempDir()}
	require.NoError(t, c.CheckDataIsReadable(), "a new node")
	identity := filepath.Join(c.DataDir, datadir.IdentityName)
	require.NoError(t, os.WriteFile(identity, []byte("damaged"), 0o000)) // root can open it, but not parse it
	require.ErrorContains(t, c.CheckDataIsReadable(), "not compared with the data")
}

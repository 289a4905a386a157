package node

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/encryption"
)

// segmentHeaders returns the encryption headers of the data sets' segments by path.
func segmentHeaders(t *testing.T, dir string) map[string][]byte {
	names, _ := filepath.Glob(filepath.Join(dir, "set-00[1-9]", "*.seg"))
	require.NotEmpty(t, names)
	headers := map[string][]byte{}
	for _, name := range names {
		p, err := os.ReadFile(name)
		require.NoError(t, err)
		headers[name] = p[:8192]
	}
	return headers
}

func overwriteHeaders(t *testing.T, headers map[string][]byte) {
	for name, p := range headers {
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		require.NoError(t, err)
		_, err = f.Write(p)
		require.NoError(t, err)
		require.NoError(t, f.Close())
	}
}

func TestHeadersThatLostTheirLastKeyLoseNoMessage(t *testing.T) {
	for name, nodes := range map[string]int{"a single node refuses to start": 1, "peers repair the log": 3} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { loseLastKeys(t, nodes) })
		})
	}
}

func loseLastKeys(t *testing.T, nodes int) {
	c := startCluster(t, nodes, func(o *Options) {
		o.Storage.Keys, o.Storage.ScrubRate, o.Storage.ScrubPause = newRingFile(t, secret.New()).ring, 1<<30, time.Second
	})
	ctx, key, dir := timeout(t), adminapi.Key{ID: testKey.ID, Secret: testKey.Secret}, c.opts[0].DataDir
	c.ready(ctx)
	_, err := c.client(0, key).CreateQueue(ctx, "pay", client.Settings{})
	require.NoError(t, err)
	var earlier map[string][]byte
	c.restart(0, func(*Options) { earlier = segmentHeaders(t, dir) })
	_, err = c.client(0, key).Queue("pay").SendWith(ctx, "payment", client.SendOptions{})
	require.NoError(t, err)
	c.nodes[0].pause(nil, time.Second) // until a follower has the message too

	intact := segmentHeaders(t, dir)
	overwriteHeaders(t, earlier)
	c.nodes[0].pause(nil, 2*time.Second)
	require.Positive(t, c.nodes[0].encryption.Status().DamagedHeaders)
	require.Equal(t, intact, segmentHeaders(t, dir), "a running node repairs them from memory")

	c.restart(0, func(o *Options) {
		overwriteHeaders(t, earlier)
		if nodes == 1 {
			require.ErrorContains(t, failedStart(t, *o), "encryption header")
			overwriteHeaders(t, intact)
		}
	})
	got, err := c.client(0, key).Queue("pay").Receive(ctx, 10*time.Second)
	require.NoError(t, err)
	require.Equal(t, "payment", got.Body)
}

func failedStart(t *testing.T, o Options) error {
	o.Peer, o.HTTP, o.Admin = listen(t, anyPort), listen(t, anyPort), listen(t, anyPort)
	n, err := Start(o)
	if err == nil {
		require.NoError(t, n.Stop(timeout(t)))
	}
	return err
}

func TestNewDiskKeepsAMalformedKeyThatOtherNodesUse(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		shared := "KEY=" + secret.New()
		c := startCluster(t, 3, func(o *Options) { // records the key without a check, as release 0.4.0 did
			o.Storage.Keys = newRingFile(t, shared).ring
			dir, err := datadir.Claim(o.FS, o.DataDir, datadir.Identity{Cluster: o.Cluster, Node: o.ID})
			require.NoError(t, err)
			defer dir.Close()
			id := dir.Identity()
			_, err = encryption.Begin(o.FS, o.DataDir, &id, o.Storage.Keys)
			require.NoError(t, err)
			require.NoError(t, dir.Write(id))
		})
		c.ready(timeout(t))
		c.restart(2, func(o *Options) {
			require.NoError(t, os.RemoveAll(o.DataDir))
			other := *o
			other.Storage.Keys = newRingFile(t, "KEY="+secret.New()).ring
			require.ErrorContains(t, failedStart(t, other), "cannot be used as a new key")
		})
		require.Equal(t, c.nodes[0].encryption.Status(), c.nodes[2].encryption.Status())
	})
}

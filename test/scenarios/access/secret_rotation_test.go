package access

import (
	"encoding/hex"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/keystore"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/iam/vault"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// rotation is a cluster whose stored secrets are encrypted with the line old. Each node has its own secret file.
type rotation struct {
	*nodetest.Cluster
	old, next string
	files     map[api.NodeID]*fixture.RingFile
	log       fixture.LogBuffer
}

func startRotation(t *testing.T, nodes int) *rotation {
	r := &rotation{old: secret.New(), next: secret.New(), files: map[api.NodeID]*fixture.RingFile{}}
	for id := range api.NodeID(nodes) {
		r.files[id+1] = fixture.NewRingFile(t, r.old)
	}
	r.Cluster = nodetest.Launch(t, nodes, func(o *node.Options) {
		o.Secret, o.Logger = r.files[o.ID].Ring, r.log.Logger(t)
	})
	r.AwaitReady()
	r.settle()
	return r
}

// settle gives the nodes time to register their keys and to log any problems.
func (r *rotation) settle() { <-time.After(2 * vault.SecretCheckTimeout) }

// reload writes the file of a node and reads it again, as a SIGHUP does.
func (r *rotation) reload(id api.NodeID, lines ...string) error {
	require.NoError(r.T, os.WriteFile(r.files[id].Path, []byte(strings.Join(lines, "\n")), 0o600))
	return r.files[id].Ring.Reload()
}

func (r *rotation) reloadAll(lines ...string) {
	for _, n := range r.Nodes() {
		require.NoError(r.T, r.reload(n.ID, lines...))
	}
	<-time.After(keystore.UseCheckInterval / 10) // a reload is registered immediately, not in the next round of vault.Vault.Run
}

// restartWith starts a node again with these lines, or without a secret file, and does not wait until it is ready.
func (r *rotation) restartWith(id api.NodeID, lines ...string) {
	r.Stop(id)
	if len(lines) == 0 {
		r.Restart(id, nodetest.WithoutSecret)
		return
	}
	r.files[id] = fixture.NewRingFile(r.T, lines...)
	ring := r.files[id].Ring
	r.Restart(id, func(o *node.Options) { o.Secret = ring })
}

func (r *rotation) reseal() {
	s, status, text := callEncryption(r.Cluster, http.MethodPost)
	require.Equal(r.T, http.StatusOK, status, text)
	require.Zero(r.T, s.Left())
}

func (r *rotation) requireKeyWorks(k adminapi.Key) {
	r.AwaitReady()
	for _, id := range r.IDs() {
		_, err := r.CMQWithKey(id, k).ListTopics(nodetest.Context(r.T), client.ListOptions{})
		require.NoError(r.T, err)
	}
}

var firstKey = adminapi.Key{ID: nodetest.KeyID, Secret: nodetest.Secret}

func TestReloadThatDropsANeededLineNamesTheMissingStep(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		r := startRotation(t, 3)
		const putBack = "still encrypts 1 stored secret. Put that line back below the new line on every node and send a SIGHUP, run cmq cluster reseal"
		require.ErrorContains(t, r.reload(1, r.next), putBack, "all steps are skipped")
		r.reloadAll(r.old, r.next)
		require.ErrorContains(t, r.reload(1, r.next), putBack, "the new line was never the first")

		require.NoError(t, r.reload(1, r.next, r.old))
		require.NoError(t, r.reload(2, r.next, r.old))
		require.ErrorContains(t, r.reload(1, r.next), "still encrypts 1 stored secret. Run cmq cluster reseal, then send the SIGHUP again")
		require.Contains(t, r.Node(1).State(nodetest.Context(t)).Encryption.RefusedReload, "cmq cluster reseal")
		r.requireKeyWorks(firstKey)

		r.reseal()
		require.ErrorContains(t, r.reload(1, r.next), "is still the first line on node 3")
		require.ErrorContains(t, r.reload(3, r.old), "still encrypts 1 stored secret", "the way back needs a reseal too")
		r.reloadAll(r.next, r.old)
		require.Error(t, r.reload(1, "short"))
		require.Contains(t, r.Node(1).State(nodetest.Context(t)).Encryption.RefusedReload, "the node's log")
		r.reloadAll(r.next)
		require.Empty(t, r.Node(1).State(nodetest.Context(t)).Encryption.RefusedReload)
		r.requireKeyWorks(firstKey)
	})
}

func TestRestartWithoutANeededLineIsRefusedUntilTheLineIsBack(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		r := startRotation(t, 3)
		r.reloadAll(r.old, r.next)
		r.reloadAll(r.next, r.old)
		for _, id := range r.IDs() {
			r.restartWith(id, r.next)
		}
		r.settle()
		for _, n := range r.Nodes() {
			require.Contains(t, n.Waits(), "Put the line back and send a SIGHUP. An old line can be removed only after cmq cluster reseal")
		}
		require.Equal(t, 3, strings.Count(r.log.String(), "this node refuses to serve clients"), "once on each node")
		_, status, text := callEncryption(r.Cluster, http.MethodPost)
		require.Equal(t, http.StatusConflict, status)
		require.Contains(t, text, "Put the line back")

		r.reloadAll(r.next, r.old)
		r.requireKeyWorks(firstKey)
		r.reseal()
		r.reloadAll(r.next)
		r.requireKeyWorks(firstKey)
	})
}

func TestRestartWithoutTheSecretFileNamesTheSteps(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		r := startRotation(t, 1)
		r.restartWith(1)
		r.settle()
		require.Regexp(t, "refuses to serve clients: .* no cluster.secret_file.* reseal --lost", r.log.String())
		r.restartWith(1, r.old)
		r.requireKeyWorks(firstKey)
	})
}

func TestKeysOfALostLineCanBeReplaced(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		r := startRotation(t, 1)
		r.restartWith(1, r.next)
		r.settle()
		k := createKey(r.Cluster, false)
		status, text := keyCall(r.Cluster, 1, &adminapi.KeyChange{Do: "delete", ID: nodetest.KeyID, Force: true}, nil, nil)
		require.Equal(t, http.StatusOK, status, text)
		r.requireKeyWorks(k)
	})
}

// The node's own snapshot and log have values that are encrypted with the old line. They must not make it reject clients, and must
// be purged from its disk.
func TestNodeThatMissedReencryptionNeedsOnlyTheNewLine(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		r := startRotation(t, 3)
		print, err := hex.DecodeString(r.Node(1).Vault.Fingerprints()[0])
		require.NoError(t, err)
		oldValues := func() []string { // the fingerprint occurs in binary form only in encrypted values
			return slices.DeleteFunc(findLeaks(r.Cluster, new(fixture.LogBuffer), string(print)), func(found string) bool { return !strings.Contains(found, "form 0") })
		}
		require.NotEmpty(t, oldValues())
		r.reloadAll(r.old, r.next)
		r.Stop(3)
		r.reloadAll(r.next, r.old)
		r.reseal()
		r.reloadAll(r.next)

		r.restartWith(3, r.next)
		r.requireKeyWorks(firstKey)
		r.settle()
		require.NotContains(t, r.log.String(), "refuses to serve")
		require.Eventually(t, func() bool { return len(oldValues()) == 0 }, nodetest.TestTimeout, 10*time.Second)
	})
}

func TestNodeWithAWrongSecretGetsTheRightOneByAReload(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		r := startRotation(t, 3)
		r.restartWith(3, r.next)
		r.settle()
		require.NoError(t, r.reload(3, r.old))
		require.Equal(t, r.Node(1).Vault.Fingerprints(), vault.New(vault.Config{Secret: r.files[3].Ring}).Fingerprints())
		r.requireKeyWorks(firstKey)
	})
}

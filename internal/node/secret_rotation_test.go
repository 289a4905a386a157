package node

import (
	"encoding/hex"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/keystore"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/iam/vault"
)

// rotation is a cluster whose stored secrets are encrypted with the line old. Each node has its own secret file.
type rotation struct {
	*cluster
	old, next string
	files     []*ringFile
	log       logBuffer
}

func startRotation(t *testing.T, nodes int) *rotation {
	r := &rotation{old: secret.New(), next: secret.New()}
	r.cluster = startCluster(t, nodes, func(o *Options) {
		file := newRingFile(t, r.old)
		r.files = append(r.files, file)
		o.Secret, o.Logger = file.ring, r.log.logger(t)
	})
	r.ready(timeout(t))
	r.settle()
	return r
}

// settle gives the nodes time to register their keys and to log any problems.
func (r *rotation) settle() { r.nodes[0].pause(nil, 2*vault.SecretCheckTimeout) }

// reload writes the file of a node and reads it again, as a SIGHUP does.
func (r *rotation) reload(i int, lines ...string) error {
	require.NoError(r.t, os.WriteFile(r.files[i].path, []byte(strings.Join(lines, "\n")), 0o600))
	return r.files[i].ring.Reload()
}

func (r *rotation) reloadAll(lines ...string) {
	for i, n := range r.nodes {
		if n != nil {
			require.NoError(r.t, r.reload(i, lines...))
		}
	}
	r.nodes[0].pause(nil, keystore.UseCheckInterval/10) // a reload is registered immediately, not in the next round of vault.Vault.Run
}

// restartWith starts a node again with these lines, or without a secret file, and does not wait until it is ready.
func (r *rotation) restartWith(i int, lines ...string) {
	r.stop(i)
	r.opts[i].Secret = nil
	if len(lines) > 0 {
		r.files[i] = newRingFile(r.t, lines...)
		r.opts[i].Secret = r.files[i].ring
	}
	r.start(i, listen(r.t, r.addrs[i]))
}

func (r *rotation) reseal() {
	s, status, text := r.callEncryption(http.MethodPost)
	require.Equal(r.t, http.StatusOK, status, text)
	require.Zero(r.t, s.Left())
}

func (r *rotation) requireKeyWorks(k adminapi.Key) {
	r.ready(timeout(r.t))
	for i := range r.nodes {
		_, err := r.client(i, k).ListTopics(timeout(r.t), client.ListOptions{})
		require.NoError(r.t, err)
	}
}

var firstKey = adminapi.Key{ID: testKey.ID, Secret: testKey.Secret}

func TestReloadThatDropsANeededLineNamesTheMissingStep(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := startRotation(t, 3)
		const putBack = "still encrypts 1 stored secret. Put that line back below the new line on every node and send a SIGHUP, run cmq cluster reseal"
		require.ErrorContains(t, r.reload(0, r.next), putBack, "all steps are skipped")
		r.reloadAll(r.old, r.next)
		require.ErrorContains(t, r.reload(0, r.next), putBack, "the new line was never the first")

		require.NoError(t, r.reload(0, r.next, r.old))
		require.NoError(t, r.reload(1, r.next, r.old))
		require.ErrorContains(t, r.reload(0, r.next), "still encrypts 1 stored secret. Run cmq cluster reseal, then send the SIGHUP again")
		require.Contains(t, r.nodes[0].state(timeout(t)).Encryption.RefusedReload, "cmq cluster reseal")
		status, why := statusAndBody(adminapi.CanStop.Call(t.Context(), r.nodes[1].adminClient(), url.Values{"node": {"1"}}))
		require.Equal(t, http.StatusConflict, status)
		require.Contains(t, why, "it has rejected its cluster.secret_file")
		r.requireKeyWorks(firstKey)

		r.reseal()
		require.ErrorContains(t, r.reload(0, r.next), "is still the first line on node 3")
		require.ErrorContains(t, r.reload(2, r.old), "still encrypts 1 stored secret", "the way back needs a reseal too")
		r.reloadAll(r.next, r.old)
		require.Error(t, r.reload(0, "short"))
		require.Contains(t, r.nodes[0].state(timeout(t)).Encryption.RefusedReload, "the node's log")
		r.reloadAll(r.next)
		require.Empty(t, r.nodes[0].state(timeout(t)).Encryption.RefusedReload)
		r.requireKeyWorks(firstKey)
	})
}

func TestRestartWithoutANeededLineIsRefusedUntilTheLineIsBack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := startRotation(t, 3)
		r.reloadAll(r.old, r.next)
		r.reloadAll(r.next, r.old)
		for i := range r.nodes {
			r.restartWith(i, r.next)
		}
		r.settle()
		for _, n := range r.nodes {
			require.Contains(t, n.Waits(), "Put the line back and send a SIGHUP. An old line can be removed only after cmq cluster reseal")
		}
		require.Equal(t, 3, strings.Count(r.log.String(), "this node refuses to serve clients"), "once on each node")
		_, status, text := r.callEncryption(http.MethodPost)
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
	inVirtualTime(t, func(t *testing.T) {
		r := startRotation(t, 1)
		r.restartWith(0)
		r.settle()
		require.Regexp(t, "refuses to serve clients: .* no cluster.secret_file.* set peer.tls", r.log.String())
		r.restartWith(0, r.old)
		r.requireKeyWorks(firstKey)
	})
}

func TestKeysOfALostLineCanBeReplaced(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := startRotation(t, 1)
		r.restartWith(0, r.next)
		r.settle()
		k := r.createKey(false)
		status, text := r.keyCall(0, &adminapi.KeyChange{Do: "delete", ID: testKey.ID, Force: true}, nil, nil)
		require.Equal(t, http.StatusOK, status, text)
		r.requireKeyWorks(k)
	})
}

// The node's own snapshot and log have values that are encrypted with the old line. They must not make it reject clients, and must
// be purged from its disk.
func TestNodeThatMissedReencryptionNeedsOnlyTheNewLine(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := startRotation(t, 3)
		print, err := hex.DecodeString(r.nodes[0].vault.Fingerprints()[0])
		require.NoError(t, err)
		oldValues := func() []string { // the fingerprint occurs in binary form only in encrypted values
			return slices.DeleteFunc(r.leaks(new(logBuffer), string(print)), func(found string) bool { return !strings.Contains(found, "form 0") })
		}
		require.NotEmpty(t, oldValues())
		r.reloadAll(r.old, r.next)
		r.stop(2)
		r.reloadAll(r.next, r.old)
		r.reseal()
		r.reloadAll(r.next)

		r.restartWith(2, r.next)
		r.requireKeyWorks(firstKey)
		r.settle()
		require.NotContains(t, r.log.String(), "refuses to serve")
		require.Eventually(t, func() bool { return len(oldValues()) == 0 }, testTimeout, 10*time.Second)
	})
}

func TestNodeWithAWrongSecretGetsTheRightOneByAReload(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := startRotation(t, 3)
		r.restartWith(2, r.next)
		r.settle()
		require.NoError(t, r.reload(2, r.old))
		require.Equal(t, r.nodes[0].vault.Fingerprints(), vault.New(vault.Config{Secret: r.files[2].ring}).Fingerprints())
		r.requireKeyWorks(firstKey)
	})
}

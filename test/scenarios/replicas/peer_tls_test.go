package replicas

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/contact"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/recovery"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestClusterWithASecret(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, three, four := nodetest.New(t), []api.NodeID{1, 2, 3}, []api.NodeID{1, 2, 3, 4}
		ours := fixture.NewSecret(t)
		for _, id := range three {
			m.StartNode(id, three, ours)
		}
		m.AwaitReady()
		bodies := fillQueue(m, m.Node(1), "orders")

		m.Stop(3) // an emptied disk is refilled
		m.EmptyDisks(3)
		m.StartNode(3, three, ours)
		m.StartNode(4, four, func(o *node.Options) { ours(o); o.Join = true })
		m.AwaitReady()
		require.Equal(t, bodies, fixture.ReceiveBodies(m, m.Node(4), "orders", len(bodies)))
	})
}

// TestNodeWithoutTheSecretCannotBootstrapOrJoin uses a node that knows the cluster's name, node numbers and addresses, but not its
// secret. It must not take part in the bootstrap, join, or replace a member.
func TestNodeWithoutTheSecretCannotBootstrapOrJoin(t *testing.T) {
	theirs := fixture.NewSecret(t)
	nodetest.Run(t, func(t *testing.T) {
		m, three := nodetest.New(t), []api.NodeID{1, 2, 3}
		ours := fixture.NewSecret(t)
		m.StartNode(1, three, ours)
		m.StartNode(2, three, ours)
		outsider := m.StartNode(3, three, theirs)
		refused := func(id api.NodeID) bool { return m.Node(id).Network.Transport().Counters().Refused.Load() > 3 }
		require.Eventually(t, func() bool { return refused(1) && refused(2) }, nodetest.StepTimeout, time.Millisecond)
		require.Zero(t, m.Node(1).Identity.Load().ID, "bootstrapped with an unauthenticated node")
		require.Zero(t, outsider.Identity.Load().ID)

		m.Stop(3)
		m.EmptyDisks(3)
		m.StartNode(3, three, ours)
		m.AwaitReady()
		fillQueue(m, m.Node(1), "orders")
		for _, join := range []bool{false, true} {
			m.Stop(3)
			m.EmptyDisks(3)
			outsider = m.StartNode(3, three, func(o *node.Options) { theirs(o); o.Join = join })
			before := m.Node(1).Network.Transport().Counters().Refused.Load()
			require.Eventually(t, func() bool { return m.Node(1).Network.Transport().Counters().Refused.Load() > before+5 }, nodetest.StepTimeout, time.Millisecond)
			require.Zero(t, outsider.Identity.Load().ID)
			require.Empty(t, outsider.Meta.Table().Nodes(), "the unauthenticated node got the metadata")
		}
	})
}

// TestRecoverAsksWithTheSecret checks that cmq recover authenticates its probes. Otherwise it would take a running node for lost,
// because the node rejects unauthenticated connections.
func TestRecoverAsksWithTheSecret(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, three := nodetest.New(t), []api.NodeID{1, 2, 3}
		ours := fixture.NewSecret(t)
		for _, id := range three {
			m.StartNode(id, three, ours)
		}
		m.AwaitReady()
		m.Stop(1)
		ask := func(with nodetest.Option) error {
			var o node.Options
			with(&o)
			_, err := recovery.Survey(m.Machine(1).Disk.Mount(), recovery.Request{Dirs: []string{"data"}, Dial: nodetest.Dial, Proof: prover(o.Secret)})
			return err
		}
		require.ErrorContains(t, ask(ours), "node 2 is not lost")
		require.ErrorContains(t, ask(fixture.NewSecret(t)), "has a different secret")
		err := ask(nodetest.WithoutSecret)
		require.ErrorContains(t, err, "Pass the cluster secret (--secret-file)")
		require.Equal(t, 2, strings.Count(err.Error(), "cannot check whether"))
	})
}

func prover(ring *secret.Ring) *peerauth.Authenticator {
	if ring == nil {
		return nil
	}
	return peerauth.New(ring, nil)
}

// The node's configuration lists no other node, so only its data shows that it is not alone.
func TestMemberDoesNotStartWithoutCredentials(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := nodetest.Start(t, 1)
		joinCluster(m, 2, 1)
		m.AwaitReady()
		nodetest.Await(t, func() bool {
			return len(contact.ReadDiskCopy(m.Machine(1).Disk.Mount(), "data", m.Node(1).Identity.Load().ID).Nodes()) == 2
		})
		m.Stop(1)
		_, err := m.TryStartNode(1, []api.NodeID{1}, nodetest.WithoutSecret)
		require.ErrorContains(t, err, "cluster.secret_file is not set, but the data names node 2")
		m.StartNode(1, []api.NodeID{1})
		m.AwaitReady()
	})
}

func TestNodeWithoutCredentialsAcceptsNoPeerUntilItHasASecret(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, one := nodetest.New(t), []api.NodeID{1}
		_, err := m.TryStartNode(1, one, func(o *node.Options) { o.Secret = nil })
		require.ErrorContains(t, err, "cannot have or accept other nodes")
		n := m.StartNode(1, one, nodetest.WithoutSecret)
		m.AwaitReady()
		bodies := fillQueue(m, n, "orders")
		m.Stop(1)

		n = m.StartNode(1, one)
		m.AwaitReady()
		nodetest.Await(t, func() bool { return n.Identity.Load().Private })
		admitsOnlyWith(m, func(*node.Options) {}, bodies)
	})
}

// TestClusterWithCertificates also renews a certificate while the node runs.
func TestClusterWithCertificates(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, three, dir := nodetest.New(t), []api.NodeID{1, 2, 3}, t.TempDir()
		authority, ca, _, err := peerauth.NewAuthority(48 * time.Hour)
		require.NoError(t, err)
		files := func(id api.NodeID) peerauth.Files {
			name := filepath.Join(dir, fmt.Sprint(id))
			return peerauth.Files{Cert: name, Key: name + "-key", CA: name + "-ca"}
		}
		issue := func(id api.NodeID, lasts time.Duration) {
			cert, key, err := authority.Issue(peerauth.Name{Cluster: "test", Node: uint64(id)}, lasts)
			require.NoError(t, err)
			f := files(id)
			for path, data := range map[string][]byte{f.Cert: cert, f.Key: key, f.CA: ca} {
				require.NoError(t, os.WriteFile(path, data, 0o600))
			}
		}
		start := func(id api.NodeID) {
			m.StartNode(id, three, func(o *node.Options) { o.Certificate, o.Secret = files(id), nil })
		}
		for _, id := range three {
			issue(id, time.Hour)
			start(id)
		}
		m.AwaitReady()
		fillQueue(m, m.Node(1), "orders")

		old := m.Node(2).Certs.Peer.Expires()
		issue(2, 24*time.Hour)
		m.Node(2).ReloadCertificates()
		require.Eventually(t, func() bool { return m.Node(2).Certs.Peer.Expires().After(old) }, nodetest.StepTimeout, time.Millisecond)
		require.Equal(t, m.Node(2).Certs.Peer.Expires(), *m.Node(2).Network.State().Expires)
		fillQueue(m, m.Node(2), "more")
	})
}

// TestWrongSecretIsNamed checks that every diagnostic names the wrong secret as the cause, not a lost disk or a broken network.
func TestWrongSecretIsNamed(t *testing.T) {
	theirs := fixture.NewSecret(t)
	nodetest.Run(t, func(t *testing.T) {
		m, three := nodetest.New(t), []api.NodeID{1, 2, 3}
		ours := fixture.NewSecret(t)
		m.StartNode(1, three, ours)
		m.StartNode(2, three, ours)
		m.StartNode(3, three, theirs) // before there is a cluster
		for _, id := range three {
			require.Eventually(t, func() bool { return strings.Contains(m.Node(id).Health.Waiting.Get(), "cluster.secret_file") }, nodetest.StepTimeout, time.Millisecond)
		}
		m.Stop(3)
		m.StartNode(3, three, ours)
		m.AwaitReady()

		m.Stop(3) // and later
		m.StartNode(3, three, theirs)
		says := func() string {
			for _, c := range m.Node(3).ReadyChecks() {
				if c.Name == "contact" && c.Err != nil {
					return c.Err.Error()
				}
			}
			return ""
		}
		require.Eventually(t, func() bool { return strings.Contains(says(), "cluster.secret_file") }, nodetest.StepTimeout, time.Millisecond)
		require.Eventually(t, func() bool {
			d := m.Node(1).Network.State().AuthFailures
			return len(d) == 1 && d[0].Node == 3 && strings.Contains(d[0].Why, "cluster.secret_file")
		}, nodetest.StepTimeout, time.Millisecond)
		m.Stop(3)
		m.StartNode(3, three, ours)
		m.AwaitReady()
		require.Eventually(t, func() bool { return len(m.Node(1).Network.State().AuthFailures) == 0 }, nodetest.StepTimeout, time.Millisecond)
	})
}

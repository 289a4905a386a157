package nodetest

import (
	"crypto/rsa"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// The first access key of every cluster, and its account.
const (
	KeyID   = "AKIDtest"
	Secret  = "secret"
	Account = "1"
)

// ClusterSecret is the cluster secret of every node, unless an option replaces it.
const ClusterSecret = "6f1d3c9a52e84b07a1c5d9e3f2b6480c7d15a39e4c82f60b9d3e71a5c48f2b06"

// Key returns the first access key.
func Key() api.AccessKey {
	return api.AccessKey{ID: KeyID, Secret: Secret, Owner: Account, Enabled: true}
}

// Option changes the options of a node. It is called at each start, when the listeners are open. Only a node whose
// Site is set keeps the listener for another site.
type Option = func(*node.Options)

func (m *Machine) defaultOptions(seeds []*Machine) node.Options {
	opt := node.Options{
		ID: m.Addr.ID, Cluster: "test", Key: Key(),
		FS: m.Disk.Mount(), DataDir: DataDir, Storage: node.Storage{SegmentSize: 1 << 20},
		HTTP: m.listen(m.Addr.HTTP), TCP: m.listen(m.Addr.TCP), Admin: m.listen(m.Addr.Admin),
		Peer: m.listen(m.Addr.Peer), Dial: m.host.Dial, DialEndpoint: m.host.Dial,
		Link: node.Link{Listener: m.listen(m.SiteAddr), Dial: m.host.Dial}, LeaseClock: clock.Real().Mono,
		Logger: slog.New(slog.NewTextHandler(m.t.Output(), nil)), TestServer: node.TestServer{SharesProcess: true},
	}
	opt.Secret = NewRing(m.t)
	opt.TestServer.GenerateKey = func(bits int) (*rsa.PrivateKey, error) { return borrowKey(m.t, bits) }
	for _, seed := range seeds {
		opt.Nodes = append(opt.Nodes, seed.Addr)
	}
	return opt
}

// NewRing returns a new ring with ClusterSecret. Each node has its own, because a ring has one guard.
func NewRing(t testing.TB) *secret.Ring {
	path := filepath.Join(t.TempDir(), "cluster.secret")
	require.NoError(t, os.WriteFile(path, []byte(ClusterSecret), 0o600))
	ring, err := secret.Read(path)
	require.NoError(t, err)
	return ring
}

// Proof authenticates a program that is not a node, such as cmq recover, with ClusterSecret.
func Proof(t testing.TB) *peerauth.Authenticator { return peerauth.New(NewRing(t), nil) }

// WithoutSecret starts a single node that has no cluster secret, and so does not listen for other nodes.
func WithoutSecret(o *node.Options) {
	o.Secret = nil
	WithoutPeers(o)
}

// Quiet discards the node's log.
func Quiet(o *node.Options) { o.Logger = slog.New(slog.DiscardHandler) }

// AllowLoopback lets the node push to the servers of NewHTTPServer.
func AllowLoopback(o *node.Options) { o.PushAllow = []string{"127.0.0.0/8"} }

// WithoutPeers starts a single node that does not listen for other nodes.
func WithoutPeers(o *node.Options) { o.Peer = nil }

// OnSockets makes a node use real loopback sockets for clients, operators and endpoints. The test must run in real
// time, and take the addresses from Node.Options: Machine.Addr and the clients of Cluster do not reach such a node.
func OnSockets(t testing.TB) Option {
	socket := func() net.Listener {
		l, err := net.Listen("tcp", anyPort)
		require.NoError(t, err)
		return l
	}
	return func(o *node.Options) {
		o.HTTP, o.TCP, o.Admin, o.DialEndpoint = socket(), socket(), socket(), nil
		for i, seed := range o.Nodes {
			o.Nodes[i] = api.Node{ID: seed.ID, Peer: seed.Peer}
			if seed.ID == o.ID {
				o.Nodes[i].HTTP, o.Nodes[i].TCP = o.HTTP.Addr().String(), o.TCP.Addr().String()
			}
		}
	}
}

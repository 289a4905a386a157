// Package server serves the admin API of a node. Package adminapi has the endpoint table; routes.go binds each endpoint to its handler.
//
// The server authenticates operators and the users of accounts, decodes requests, and encodes responses and errors, so most handlers are plain functions from a request to
// a response. The handlers are grouped by area. Each group gets the functions that it needs from the node in one part of Config.
// Package node creates the Server, and calls it from the admin listener, from the console, and for requests of other nodes.
package server

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/raft/transport"
)

const (
	// callTimeout limits a request that needs a set's leader. It covers an election.
	callTimeout = 10 * time.Second
	// setCallTimeout limits a query to one set, where the response is still useful without that set.
	setCallTimeout = 2 * time.Second
	// stateTimeout limits the wait for a node's state. A loop of the node that has not responded by then is reported as hung.
	stateTimeout = 5 * time.Second
)

// Config connects the server to its node.
type Config struct {
	Node        Node
	Auth        Auth
	Diagnostics Diagnostics
	Access      Access
	Membership  Membership
	Maintenance Maintenance
	Placement   Placement
	Monitoring  Monitoring
	Sites       Sites
	Dev         Dev
}

// Node has the parts of the node that most handlers use.
type Node struct {
	ID      api.NodeID
	Cluster string // the cluster's name
	Meta    *controller.Meta
	Clock   clock.Clock
	Log     *slog.Logger

	// Do executes a request at the leader of a set, on any node.
	Do func(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error)
	// Transport returns the connections to the other nodes, or nil if the node has no peer address.
	Transport func() *transport.Transport
	// Waiting returns why the node belongs to no cluster yet, or "".
	Waiting func() string
	// ExchangeUsage fetches the nodes' latest reports of disk space and load from the leader of set 0.
	ExchangeUsage func(context.Context) error
}

// Server is the http.Handler of the admin API.
type Server struct {
	node     *Node
	name     string // the value of adminapi.NodeHeader
	auth     *authenticator
	mux      *http.ServeMux
	bindings map[string][]binding // by pattern; endpoints with a Route.Selector come first

	clockAhead func() time.Duration // nil unless the node is an in-memory test server
}

// New returns a server for all endpoints of the table.
func New(cfg Config) *Server {
	s := &Server{
		node: &cfg.Node, name: fmt.Sprintf("node %d of cluster %s", cfg.Node.ID, strconv.QuoteToASCII(cfg.Node.Cluster)),
		auth: &authenticator{Node: &cfg.Node, Auth: cfg.Auth, publicDev: cfg.Dev.Public, seen: map[string]time.Time{}},
		mux:  http.NewServeMux(), bindings: map[string][]binding{},
	}
	s.bindEndpoints(&cfg)
	return s
}

// NewHTTPServer returns the HTTP server for the admin address. It passes each connection and request to the Server that current returns.
func NewHTTPServer(current func() *Server, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler:           http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { current().ServeHTTP(w, r) }),
		ConnContext:       func(ctx context.Context, conn net.Conn) context.Context { return current().ConnContext(ctx, conn) },
		ReadHeaderTimeout: 5 * time.Second, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(adminapi.NodeHeader, s.name)
	s.describeDevServer(w.Header())
	if conn := adminConnOf(r); conn != nil {
		if client := s.auth.TrustedProxies.ClientOfRequest(conn, r); client.IsValid() {
			r.RemoteAddr = client.String()
		}
		if s.auth.TLSRequired && !conn.usesTLS() && !isHealthCheck(r) {
			refusePlaintext(w)
			return
		}
	}
	s.mux.ServeHTTP(codeWriter{w}, r)
}

// requireCluster returns an error while the node belongs to no cluster.
func (n *Node) requireCluster() error {
	if why := n.Waiting(); why != "" {
		return adminapi.Errorf(adminapi.CodeUnavailable, "this node waits for a cluster: %s", why)
	}
	return nil
}

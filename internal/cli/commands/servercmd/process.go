package servercmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/node/restart"
)

// Process is one running node, as the commands see it.
type Process interface {
	// Ready waits until the node serves clients: every replica set has a leader and the front ends accept requests.
	Ready(ctx context.Context) error
	// Waits returns why the node is not ready, or "" if it is.
	Waits() string
	// Failed is closed when the node has stopped because of a failure. Err then returns the cause.
	Failed() <-chan struct{}
	Err() error
	// Stop hands over leadership, ends open requests and closes the node. It returns at the latest when ctx ends.
	Stop(ctx context.Context) error
	// KeyProblem returns why the cluster rejects the access key in the node's configuration, or "". Call it after Ready.
	KeyProblem() string
	// ReloadCertificates makes the node read its certificates again.
	ReloadCertificates()
}

// NodeStarter starts a node. It takes ownership of the listeners, even if it fails.
type NodeStarter func(ctx context.Context, o NodeOptions) (Process, error)

// NodeOptions are the parameters for starting a node.
type NodeOptions struct {
	Config      config.Config
	Version     string // the version and commit of this program
	Listeners   listeners
	Cluster     []NodeAddrs  // the addresses of all nodes, if they are known in advance
	Finalize    bool         // new feature levels are finalized automatically
	Secret      *secret.Ring // the cluster secret, or nil
	StorageKeys *secret.Ring // the keys of the data directory, or nil
	Log         *serverLog
	InMemory    *InMemory // nil unless the node is an in-memory test server

	NextStart func() (restart.Inputs, error) // see node.Options; only cmq server sets it

	AnyAWSKey, TCPNeedsKey, KeyOpensConsole bool // see node.TestServer; only cmq dev sets them
}

// listeners are opened before a node starts, because with port 0 the addresses are not known earlier, and the nodes of one process
// need each other's addresses. The listener of an address "off" is nil.
type listeners struct {
	HTTP, TCP, Peer, Admin, Site net.Listener
}

// NodeAddrs holds the addresses of one node. It is an element of ports.json.
type NodeAddrs struct {
	Node  uint64 `json:"node"`
	HTTP  string `json:"http"`
	TCP   string `json:"tcp"`
	Peer  string `json:"peer"`
	Admin string `json:"admin"`
}

// listen opens the listeners of c. asked reports whether the user has chosen a listener's address. If a default address is in use,
// listen takes a free port and returns the busy address in moved. If addresses that the user chose are in use, the error lists all
// of them.
func listen(c *config.Config, asked func(listener string) bool) (l listeners, moved []string, err error) {
	var taken, flags []string
	for _, one := range []struct {
		name string
		addr string
		to   *net.Listener
	}{{"http", c.HTTP.Addr, &l.HTTP}, {"tcp", c.TCP.Addr, &l.TCP}, {"peer", c.Peer.Addr, &l.Peer}, {"admin", c.Admin.Addr, &l.Admin},
		{"site", c.Site.Addr, &l.Site}} {
		if one.addr == config.Off {
			continue
		}
		*one.to, err = net.Listen("tcp", one.addr)
		if errors.Is(err, syscall.EADDRINUSE) {
			if asked(one.name) {
				taken, flags = append(taken, one.addr), append(flags, "--"+one.name+"-addr")
				continue
			}
			moved = append(moved, one.addr)
			host, _, _ := net.SplitHostPort(one.addr) // cannot fail: net.Listen has parsed it
			*one.to, err = net.Listen("tcp", net.JoinHostPort(host, "0"))
		}
		if err != nil {
			l.Close()
			return l, nil, exit.Usagef("--%s-addr: %v", one.name, err)
		}
	}
	switch len(taken) {
	case 0:
		return l, moved, nil
	case 1:
		err = exit.Usagef("%s is in use by another program; give another address with %s, for example %s 127.0.0.1:0 for a free port", taken[0], flags[0], flags[0])
	default:
		err = exit.Usagef("%s are in use by other programs; give other addresses with %s, for example %s 127.0.0.1:0 for a free port",
			strings.Join(taken, ", "), strings.Join(flags, ", "), flags[0])
	}
	l.Close()
	return l, nil, err
}

// Close closes all open listeners.
func (l *listeners) Close() {
	for _, one := range []net.Listener{l.HTTP, l.TCP, l.Peer, l.Admin, l.Site} {
		if one != nil {
			one.Close()
		}
	}
}

// Ports returns the advertised addresses of the open listeners.
func (l *listeners) Ports(c *config.Config) NodeAddrs {
	addr := func(listener net.Listener, conf config.Listener) string {
		if listener == nil {
			return ""
		}
		return conf.Advertised(listener.Addr().String())
	}
	return NodeAddrs{c.Node.ID, addr(l.HTTP, c.HTTP), addr(l.TCP, c.TCP), addr(l.Peer, c.Peer.Listener), addr(l.Admin, c.Admin)}
}

// nodeRunner starts nodes, waits for a signal or a failure, and stops them.
type nodeRunner struct {
	app      *app.App
	start    NodeStarter
	nodes    []Process
	deadline time.Duration // for the shutdown
	hangups  <-chan os.Signal
	reload   func() // called on SIGHUP; if nil, SIGHUP stops the nodes
	notify   *systemdNotifier
}

// notifyHangups returns a channel that receives SIGHUP. After this call the signal no longer ends the process.
func notifyHangups() <-chan os.Signal {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGHUP)
	return c
}

// nodeFailure is the error of a node that has stopped itself, because its disk failed or its data is damaged.
type nodeFailure struct{ err error }

func (f *nodeFailure) Error() string { return "a node stopped because of a failure: " + f.err.Error() }

func (f *nodeFailure) Unwrap() error { return f.err }

// run starts one node for each element of options, calls ready when all are ready, and returns when all have stopped. The
// context of ready ends at a signal to stop, or when a node fails; the nodes are stopped only after ready has returned.
//
// If a node fails, run returns at once without stopping the others, so that the process exits. An orderly shutdown would leave the
// failed node reachable for longer, and writing or closing files on a failed disk may hang.
func (r *nodeRunner) run(ctx context.Context, options []NodeOptions, ready func(context.Context) error) error {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	if err := r.startAll(ctx, options); err != nil {
		r.stop(signals)
		return err
	}
	err := r.wait(ctx, signals, ready)
	if failed := new(nodeFailure); errors.As(err, &failed) {
		return err
	}
	return errors.Join(err, r.stop(signals))
}

// startAll starts the nodes concurrently, because loading a large state keeps a core busy for seconds. It adds the started nodes to
// r.nodes in the order of options, and returns the error of the first node that could not start.
func (r *nodeRunner) startAll(ctx context.Context, options []NodeOptions) (first error) {
	started, errs := make([]Process, len(options)), make([]error, len(options))
	var wg sync.WaitGroup
	for i, o := range options {
		wg.Go(func() { started[i], errs[i] = r.start(ctx, o) })
	}
	wg.Wait()
	for i, err := range errs {
		if err == nil {
			r.nodes = append(r.nodes, started[i])
		} else if first == nil {
			first = fmt.Errorf("node %d: %w", options[i].Config.Node.ID, err)
		}
	}
	return first
}

// wait returns nil at the first signal to stop or when ctx is canceled, and an error if a node fails before that.
func (r *nodeRunner) wait(ctx context.Context, signals <-chan os.Signal, ready func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	for _, p := range r.nodes {
		wg.Go(func() {
			select {
			case <-p.Failed():
				cancel(&nodeFailure{p.Err()})
			case <-ctx.Done():
			}
		})
	}
	wg.Go(func() {
		if r.waitForStopSignal(ctx, signals) {
			cancel(nil)
		}
	})
	wg.Go(func() { r.notify.reportStatus(ctx, r.nodes[0]) })
	for _, p := range r.nodes {
		if err := p.Ready(ctx); err != nil && ctx.Err() == nil {
			return err
		}
	}
	if ctx.Err() == nil {
		if err := ready(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		<-ctx.Done()
	}
	if cause := context.Cause(ctx); cause != context.Canceled {
		return cause
	}
	r.notify.stopping(r.deadline)
	fmt.Fprintln(r.app.Stderr, "cmq: stopping; press Ctrl-C again to stop immediately")
	return nil
}

// waitForStopSignal waits for a signal to stop, and meanwhile reloads on SIGHUP. It returns false if ctx ends first.
func (r *nodeRunner) waitForStopSignal(ctx context.Context, signals <-chan os.Signal) bool {
	for {
		select {
		case <-signals:
			return true
		case <-r.hangups:
			if r.reload == nil {
				return true
			}
			r.reload()
		case <-ctx.Done():
			return false
		}
	}
}

// stop stops all nodes concurrently. A further signal ends the process.
func (r *nodeRunner) stop(signals <-chan os.Signal) error {
	ctx, cancel := context.WithTimeout(context.Background(), r.deadline)
	defer cancel()
	stopped := make(chan struct{})
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-signals:
			r.app.Exit(exit.Interrupted)
		case <-stopped:
		}
	}()
	errs := make([]error, len(r.nodes))
	var wg sync.WaitGroup
	for i, p := range r.nodes {
		wg.Go(func() { errs[i] = p.Stop(ctx) })
	}
	wg.Wait()
	close(stopped)
	<-watched
	return errors.Join(errs...)
}

// Nodes lists all nodes of the cluster with the addresses that this process knows. cmq dev knows all addresses. cmq server knows its
// own addresses, and the peer addresses in cluster.nodes.
func (o *NodeOptions) Nodes() []api.Node {
	var nodes []api.Node
	own := o.Listeners.Ports(&o.Config)
	for _, p := range o.Config.Cluster.Nodes {
		known := NodeAddrs{Node: p.ID, Peer: p.Addr}
		for _, other := range append(slices.Clip(o.Cluster), own) { // the nodes of cmq dev share o.Cluster
			if other.Node == p.ID {
				known = other
			}
		}
		nodes = append(nodes, api.Node{ID: api.NodeID(p.ID), HTTP: known.HTTP, TCP: known.TCP, Peer: p.Addr, Admin: known.Admin})
	}
	if len(nodes) == 0 {
		nodes = append(nodes, api.Node{ID: api.NodeID(own.Node), HTTP: own.HTTP, TCP: own.TCP, Peer: own.Peer, Admin: own.Admin})
	}
	return nodes
}

package recovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/bootstrap"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// probeTimeout is how long the other nodes have to answer. It allows for two lost SYN packets.
const probeTimeout = 5 * time.Second

// errSilent means that a probe has not reached the node, so its state is unknown.
var errSilent = errors.New("the node does not answer")

// checkOthersAreDown probes all other nodes at their addresses in the metadata, and fails if one of them votes in a set that is not kept.
// Then either nothing is lost yet or the cluster was already recovered, and a second cluster would accept messages for the same
// queues. An unreachable machine is only reported, because a destroyed machine cannot be told from one that is cut off.
func (p *Plan) checkOthersAreDown(r *Request, table *meta.Table) error {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	cfg := transport.Config{Node: p.nodes[0].Identity.Node, Dial: r.Dial, Auth: r.Proof}
	defer cancel()
	cfg.HandshakeTimeout = 2 * probeTimeout // only ctx may end a probe, so that probe recognizes the timeout
	if cfg.Dial == nil {
		cfg.Dial = new(net.Dialer).DialContext
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	var found []error
	for _, n := range table.Nodes() {
		if n.Peer == "" || slices.Contains(p.localNodes(), n.ID) {
			continue
		}
		wg.Go(func() {
			err := p.probe(ctx, cfg, n)
			mu.Lock()
			defer mu.Unlock()
			if !errors.Is(err, errSilent) {
				found = append(found, err)
			} else if slices.Contains(p.Lost, n.ID) {
				p.Silent = append(p.Silent, n.ID)
			}
		})
	}
	wg.Wait()
	slices.Sort(p.Silent)
	return errors.Join(found...)
}

func (p *Plan) probe(ctx context.Context, cfg transport.Config, n *api.Node) error {
	id := &p.nodes[0].Identity
	old := datadir.ClusterID(id.Cluster)
	question := bootstrap.Encode(&bootstrap.Request{From: bootstrap.Node{ID: id.Node, Name: id.Cluster}})
	if cfg.Auth == nil {
		return probeWithoutCredentials(ctx, cfg, n)
	}
	dial, connected := cfg.Dial, false
	cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		connected = connected || err == nil
		return conn, err
	}
	text, err := transport.Ask(ctx, cfg, n.ID, n.Peer, old, question)
	var unproven *transport.AuthError
	switch {
	case err == nil:
	case errors.As(err, &unproven) && !errors.Is(err, peerauth.ErrSilent), errors.Is(err, peerauth.ErrInterrupted):
		return fmt.Errorf("cannot check whether node %d is lost: %w", n.ID, err)
	case errors.Is(err, peerauth.ErrSilent) && id.MayLackCredentials(n.ID):
		return fmt.Errorf("cannot check whether node %d is lost: a program at %s closes the connection without an "+
			"answer, and may be a running node of an older release without a secret. If its data is lost, stop the "+
			"program or block the address, and repeat the command", n.ID, n.Peer)
	case !connected && errors.Is(err, syscall.ECONNREFUSED):
		return nil
	case !connected:
		return errSilent
	case ctx.Err() != nil, errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("cannot check whether node %d is lost: a program at %s accepts the connection but does not "+
			"answer, and may be a frozen or overloaded node that has its data. Restart that node. If its data is lost, "+
			"stop the program or block the address, and repeat the command", n.ID, n.Peer)
	case errors.Is(err, peerauth.ErrSilent): // the connection was closed, as by a proxy whose node is gone
		return errSilent
	default:
		return nil
	}
	a, err := bootstrap.Decode[bootstrap.Response](text)
	switch {
	case err != nil:
		return nil
	case a.Node.Cluster != p.NewID && a.Node.FormerCluster(id.ID) != nil:
		return fmt.Errorf("the cluster was already recovered without %s, and its node %d is running at %s: start this node with a new, empty data directory, and keep the old directory until you are sure that you need no data from it",
			p.nodes[0].Dir, n.ID, n.Peer)
	case a.Node.Cluster == id.ID && a.Node.VotesOutside(p.kept()):
		return p.stillRunningError(n)
	}
	return nil
}

// probeWithoutCredentials can only find out whether a program listens at the node's address.
func probeWithoutCredentials(ctx context.Context, cfg transport.Config, n *api.Node) error {
	conn, err := cfg.Dial(ctx, "tcp", n.Peer)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil
	case err != nil:
		return errSilent
	}
	conn.Close()
	return fmt.Errorf("cannot check whether node %d is lost: a program listens at %s, and may be a running node. "+
		"Pass the cluster secret (--secret-file) or the node's configuration file (--config). If the cluster has no "+
		"secret, stop that program", n.ID, n.Peer)
}

func (p *Plan) stillRunningError(n *api.Node) error {
	if p.fromCopies {
		return fmt.Errorf("node %d of the original cluster is running at %s and has data. To replace the whole cluster, "+
			"stop all its nodes. To replace only some nodes, start them with empty data directories and use no copy. "+
			"To rehearse, use a network from which the original cluster cannot be reached", n.ID, n.Peer)
	}
	return fmt.Errorf("node %d is not lost: it is running at %s and has data. Start the other surviving nodes too. If a majority of the nodes is nevertheless permanently lost, stop the running node, and pass its data directory, or its node id with --survivors", n.ID, n.Peer)
}

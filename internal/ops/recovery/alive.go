package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/bootstrap"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// probeTimeout is how long the other nodes have to answer. It is short because the operator is waiting.
const probeTimeout = 2 * time.Second

// errSilent means that a probe has timed out, so the state of the node is unknown.
var errSilent = errors.New("the node does not answer")

// checkOthersAreDown probes all other nodes at their addresses in the metadata, and fails if one of them runs and has data. In that
// case either nothing is lost yet or the cluster was already recovered, and a second cluster would accept messages for the same
// queues. No answer is the expected result, although it does not prove that a node is lost.
func (p *Plan) checkOthersAreDown(r *Request, table *meta.Table) error {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	cfg := transport.Config{Node: p.nodes[0].Identity.Node, Dial: r.Dial, Auth: r.Proof}
	defer cancel()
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
	text, err := transport.Ask(ctx, cfg, n.ID, n.Peer, old, question)
	var refused *transport.RefusedError
	if errors.As(err, &refused) && strings.Contains(refused.Why, "unknown kind of connection") && uint64(id.Stamp) == old {
		return stillRunningError(n) // release 0.1.0
	}
	var unproven *transport.AuthError
	switch {
	case err == nil:
	case errors.As(err, &unproven) && !errors.Is(err, peerauth.ErrSilent), errors.Is(err, peerauth.ErrInterrupted):
		return fmt.Errorf("cannot check whether node %d is lost: %w", n.ID, err)
	case cfg.Auth == nil && peerauth.Closed(err):
		return fmt.Errorf("cannot check whether node %d is lost: a program at %s closes the connection without an answer, and may be a running node that requires authentication. Pass the cluster secret (--cluster-secret-file) or the node's configuration file (--config)", n.ID, n.Peer)
	case ctx.Err() != nil, errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded),
		errors.Is(err, peerauth.ErrSilent):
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
	case a.Node.Cluster == id.ID && a.Node.HasVotingData:
		return stillRunningError(n)
	}
	return nil
}

func stillRunningError(n *api.Node) error {
	return fmt.Errorf("node %d is not lost: it is running at %s and has data. Start the other surviving nodes too. If a majority of the nodes is nevertheless permanently lost, stop the running node, and pass its data directory, or its node id with --survivors", n.ID, n.Peer)
}

package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/cluster/bootstrap"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// A node joins its cluster as in package membership. Its disk records the cluster that it has promised to join or belongs to. A node that
// belongs to no cluster asks the other nodes. Package bootstrap decides what follows from their responses, and this file carries out
// the decision. So every run begins with empty disks and a bootstrap, and a node whose disk was emptied goes through the same steps
// again.

const (
	// dataDir is the data directory of every node.
	dataDir = "/data"
	// clusterName is the cluster name in the configuration of every node.
	clusterName = "sim"

	// The timeout and backoffs that package membership uses.
	askTimeout    = 2 * time.Second
	minAskBackoff = 20 * time.Millisecond
	maxAskBackoff = time.Second
)

// maxStartDelay is the longest delay of a node's first start, in the seeds that stagger the starts. Faults can then hit the middle
// of the bootstrap.
const maxStartDelay = 3 * time.Second

// startAll starts the nodes with empty disks.
func (w *world) startAll() {
	s := newStream(w.cfg.Seed, "founding")
	late := s.chance(33) && w.cfg.Mode == Safety
	for _, n := range w.nodes {
		if at := s.skewedLow(0, maxStartDelay); late {
			w.after(at, n.start)
		} else {
			n.start()
		}
	}
}

// serves reports whether the node is up and has replicas.
func (n *node) serves() bool { return n.up && len(n.replicas) > 0 }

// bootstrapped reports whether every node of the site has joined the cluster.
func (s *site) bootstrapped() bool {
	return !slices.ContainsFunc(s.nodes, func(n *node) bool { return !n.member })
}

// bootstrapInfo returns what the node reports about itself to other nodes.
func (n *node) bootstrapInfo() bootstrap.Node {
	id := n.dir.Identity()
	return bootstrap.Node{
		ID: n.id, Name: clusterName, Nodes: n.site.nodeIDs(), Cluster: id.ID, Stamp: id.Stamp, Promise: id.Promised,
		Level: api.NewestLevel,
	}
}

// discoverCluster asks the other nodes for their state, and joins or bootstraps a cluster. If the responses decide nothing, it asks
// again after the pause.
func (n *node) discoverCluster(pause time.Duration) {
	self := n.bootstrapInfo()
	n.askAll(nil, func(responses []bootstrap.Node, _ []string) {
		if d := bootstrap.Decide(&self, responses); d.Step != bootstrap.Create {
			n.applyDecision(d, self.Promise, pause)
			return
		}
		plan, err := n.propose()
		if err != nil {
			n.applyDecision(bootstrap.Decision{}, self.Promise, pause)
			return
		}
		n.askAll(plan, func(responses []bootstrap.Node, refused []string) {
			n.applyDecision(plan.AfterPromises(&self, responses, refused), plan.Cluster, pause)
		})
	})
}

// propose returns the node's plan for a new cluster, and writes it to disk first, so that the node proposes the same plan after a
// restart.
func (n *node) propose() (*bootstrap.Plan, error) {
	id := n.dir.Identity()
	if id.Promised != 0 && len(id.Sets) > 0 {
		return &bootstrap.Plan{Cluster: id.Promised, Sets: id.Sets}, nil
	}
	n.w.stats.hit("clusters planned")
	plan := &bootstrap.Plan{Cluster: datadir.Number(n.w.clusterIDs.Uint64() | 1), Sets: n.site.sets()}
	return plan, n.writeIdentity(plan.Promise(id))
}

// sets returns the sets with which the cluster starts, and their replicas.
func (s *site) sets() (list []datadir.HeldReplica) {
	for _, id := range s.firstSets() {
		held := datadir.HeldReplica{Set: id, Replicas: s.nodeIDs()}
		if s.w.placement != nil {
			held.Replicas = s.w.placement.firstReplicas[id]
		}
		list = append(list, held)
	}
	return list
}

// applyDecision carries out a bootstrap decision. promised is the cluster that the node had promised to join when the decision was
// made.
func (n *node) applyDecision(d bootstrap.Decision, promised datadir.Number, pause time.Duration) {
	if d.Step == bootstrap.Wait {
		n.after(pause, func() { n.discoverCluster(backoff.Next(pause, 0, maxAskBackoff)) })
		return
	}
	id, ok := d.Enter(n.dir.Identity(), promised)
	if !ok {
		n.discoverCluster(minAskBackoff)
		return
	}
	n.w.trace.logf(n.w.now, "node %d belongs to cluster %v now: %v", n.id, d.Cluster, d.Step)
	if err := n.writeIdentity(id); err != nil {
		n.startFailed(0, err)
		return
	}
	n.openSets()
}

// handleBootstrapRequest answers a node that belongs to no cluster yet. It returns nil if the process crashed while it handled the
// request.
func (n *node) handleBootstrapRequest(question []byte) []byte {
	q, err := bootstrap.Decode[bootstrap.Request](question)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	self, why := n.bootstrapInfo(), ""
	if q.Plan != nil {
		why = bootstrap.CheckPlan(&self, &q.From, q.Plan)
		if why == "" {
			if err := n.writeIdentity(q.Plan.Promise(n.dir.Identity())); err != nil {
				why = err.Error()
			}
		}
	}
	if !n.up {
		return nil
	}
	return bootstrap.Encode(&bootstrap.Response{Node: n.bootstrapInfo(), Refused: why})
}

// writeIdentity writes the identity file of the data directory. An armed crash may kill the node during the write.
func (n *node) writeIdentity(id datadir.Identity) error {
	n.w.trace.mix(10, uint64(n.w.now), uint64(n.id), uint64(id.ID), uint64(id.Promised))
	err := n.dir.Write(id)
	if n.crashed {
		n.terminate("power cut while it wrote down where it belongs")
	}
	return err
}

// askAll asks all other nodes for their state or, if plan is not nil, to promise the plan. It calls end when all have responded or
// the timeout has passed.
func (n *node) askAll(plan *bootstrap.Plan, end func(responses []bootstrap.Node, refused []string)) {
	question := bootstrap.Encode(&bootstrap.Request{From: n.bootstrapInfo(), Plan: plan})
	var responses []bootstrap.Node
	var refused []string
	open := len(n.site.nodes)
	ended := false
	finish := func() {
		if !ended {
			ended = true
			end(responses, refused)
		}
	}
	answered := func(answer []byte) {
		if answer != nil {
			a, err := bootstrap.Decode[bootstrap.Response](answer)
			switch {
			case err != nil:
				panic("BUG: " + err.Error())
			case a.Refused != "":
				refused = append(refused, a.Refused)
			default:
				responses = append(responses, a.Node)
			}
		}
		open--
		if open == 0 {
			finish()
		}
	}
	for _, other := range n.site.nodes {
		if other != n {
			n.ask(other, question, answered)
		}
	}
	n.after(askTimeout, finish)
	answered(nil) // counts this node itself
}

// ask sends a bootstrap request to another node and passes the response to answered. The response is nil if that node is down. If a
// message is lost, answered is never called.
func (n *node) ask(other *node, question []byte, answered func([]byte)) {
	inc := n.incarnation
	back := func(answer []byte) {
		n.w.net.send(other.id, n.id, false, func() {
			if n.incarnation == inc {
				n.exec(func() { answered(answer) })
			}
		})
	}
	n.w.net.send(n.id, other.id, false, func() {
		if !other.up {
			back(nil)
			return
		}
		other.exec(func() {
			if answer := other.handleBootstrapRequest(question); answer != nil {
				back(answer)
			}
		})
	})
}

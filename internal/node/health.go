package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/observe/health"
)

// liveChecks check that this process can still work: its loops respond and its disk has not failed. They ignore other nodes and
// quorums, because a restart of this node would not help with those.
func (n *Node) liveChecks(ctx context.Context) []health.Check {
	checks := []health.Check{{Name: "disk", Err: n.health.Failed.Get()}}
	for _, h := range n.sets.All() {
		checks = append(checks, health.Check{Name: fmt.Sprintf("set-%d-loop", h.ID), Err: h.Ping(ctx)})
	}
	return checks
}

// readyChecks check whether clients should be sent to this node.
func (n *Node) readyChecks() []health.Check {
	checks := n.startupChecks()
	if err := n.clockCheck.Problem(); err != nil {
		checks = append(checks, health.Check{Name: "clock", Err: err})
	}
	return checks
}

// startupChecks are the readyChecks for which a starting node waits. It does not wait for its clock to be corrected,
// because a service manager could then stop a node whose replicas work.
func (n *Node) startupChecks() []health.Check {
	view := n.contact.Observe()
	checks := []health.Check{{Name: "disk", Err: n.health.Failed.Get()}, {Name: "draining"}, {Name: "metadata"}, {Name: "contact"}}
	if n.health.Draining.Get() {
		checks[1].Err = fmt.Errorf("the node is stopping")
	}
	if why := n.member.SecondCluster(); why != "" {
		checks = append(checks, health.Check{Name: "second-cluster", Err: errors.New(why)})
	} else if n.contact.MetadataStale() && n.contact.HasLease() {
		checks[3].Err = errors.New("this node waits for the newest keys and permissions")
	} else if n.contact.MetadataStale() && len(view.Sets) > 0 && !view.Isolated && n.network.AuthProblems() == "" {
		checks[3].Err = errors.New("this node may have missed a revocation: no majority of any replica set has confirmed its keys")
	} else if n.contact.RejectsClients() || (n.contact.MetadataStale() && n.meta.Table().Version() > 0) {
		checks[3].Err = errors.New("too few other nodes answer this node")
		if why := n.network.AuthProblems(); why != "" {
			checks[3].Err = fmt.Errorf("too few other nodes are connected to this node: %s", why)
		} else if why := n.network.AddressProblem(); why != "" {
			checks[3].Err = fmt.Errorf("%w: %s", checks[3].Err, why)
		}
	}
	if why := n.health.Waiting.Get(); why != "" {
		checks[2].Err = errors.New("this node waits for a cluster: " + why)
	} else if len(n.meta.Table().Nodes()) == 0 {
		checks[2].Err = fmt.Errorf("the cluster is not bootstrapped, or this node has not received its metadata yet")
	}
	if !n.settings.Checked() && !n.contact.MetadataLost() {
		checks = append(checks, health.Check{Name: "settings", Err: errors.New("the configured limits have not been applied to the cluster yet")})
	}
	if err := n.vault.MissingSecret(n.meta.Table()); err != nil {
		checks = append(checks, health.Check{Name: "secrets", Err: err})
	}
	if why := n.health.Excluded.Get(); why != "" {
		checks = append(checks, health.Check{Name: "cluster", Err: errors.New(why)})
	}
	for _, s := range n.meta.Table().Sets() {
		switch {
		case n.sets.Get(s.ID) != nil:
		case !slices.Contains(s.Replicas, n.opt.ID):
			if err := checkRoute(view.Sets[s.ID]); err != nil {
				checks = append(checks, health.Check{Name: fmt.Sprintf("set-%d-route", s.ID), Err: err})
			}
		case len(s.Replicas) == 1: // no other replica can restore it
			checks = append(checks, health.Check{Name: fmt.Sprintf("set-%d-only-copy", s.ID), Err: fmt.Errorf("this node had the only replica of the set, and its data directory is empty now")})
		default:
			checks = append(checks, health.Check{Name: fmt.Sprintf("set-%d-replica", s.ID), Err: fmt.Errorf("this node has not created its replica yet")})
		}
	}
	for _, h := range n.sets.All() {
		if hosting.IsMoving(n.meta.Table(), h.ID, n.opt.ID) {
			continue
		}
		s := h.Host.Status()
		checks = append(checks, health.Check{Name: fmt.Sprintf("set-%d-replica", h.ID), Err: hosting.CheckCaughtUp(n.opt.ID, &s)},
			health.Check{Name: fmt.Sprintf("set-%d-leader", h.ID), Err: checkLeader(view, h)})
	}
	return checks
}

// checkLeader returns an error if the node is not ready for the clients of a local replica's set. A replica that has
// never caught up needs a leader of its own, because operators wait for readiness before they restart the next node.
func checkLeader(view *liveness.View, h *hosting.Replica) error {
	s, set := h.Host.Status(), view.Sets[h.ID]
	switch {
	case !s.Outside && view.ServesWithout(h.ID):
	case !s.CaughtUp || s.Outside || (set.Exited && !view.ServesOtherSet(h.ID)):
		return h.CheckLeader(&s, set.Leader)
	case set.Unavailable:
		return errors.New("no leader is known")
	}
	return nil
}

// checkRoute returns an error if the clients of a set without a local replica are better served by another node.
func checkRoute(set liveness.Set) error {
	if !set.Unavailable || set.ServedBy == 0 {
		return nil
	}
	return fmt.Errorf("this node cannot reach the leader of the set, neither directly nor through another node, "+
		"but node %d can", set.ServedBy)
}

// leaderChecks check that each replica knows its leader now. Unlike readyChecks, they fail during every election.
// They leave out a set that has been lost since the node started.
func (n *Node) leaderChecks() (checks []health.Check) {
	view := n.contact.View()
	for _, h := range n.sets.All() {
		s := h.Host.Status()
		lost := !s.CaughtUp && view.ServesWithout(h.ID)
		if !lost && !hosting.IsMoving(n.meta.Table(), h.ID, n.opt.ID) {
			checks = append(checks, health.Check{Name: fmt.Sprintf("set-%d-leader", h.ID), Err: h.CheckLeader(&s, view.Sets[h.ID].Leader)})
		}
	}
	return checks
}

func (n *Node) isReadyForClients() bool { return health.FirstFailure(n.readyChecks()) == nil }

// Ready waits until every set of this node has a leader and requests are served, or ctx ends.
func (n *Node) Ready(ctx context.Context) error {
	for {
		changes := []<-chan struct{}{n.metadataCache.Changed(), n.sets.Changed(), n.contact.Changed()}
		if !n.settings.Checked() {
			changes = append(changes, n.settings.Done())
		}
		for _, h := range n.sets.All() {
			changes = append(changes, h.Host.Changed())
		}
		missing := health.FirstFailure(append(n.startupChecks(), n.leaderChecks()...))
		if missing == nil {
			return nil
		}
		if err := wake.WaitAny(ctx, changes); err != nil {
			return fmt.Errorf("not ready: %s %v", missing.Name, missing.Err)
		}
	}
}

// Waits returns the first reason why the node is not ready, or "" if it is ready.
func (n *Node) Waits() string {
	if missing := health.FirstFailure(n.readyChecks()); missing != nil {
		return fmt.Sprintf("%s: %v", missing.Name, missing.Err)
	}
	return ""
}

// KeyProblem returns the reason why clients with the access key of the options are rejected, or "". Call it when the node is ready.
func (n *Node) KeyProblem() string {
	_, what := n.settings.KeyProblem(n.meta.Table())
	return what
}

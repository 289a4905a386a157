package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
)

// changeNode makes a change, or simulates it for a dry run, and returns the resulting list of nodes.
func (h *membershipHandlers) changeNode(ctx context.Context, query url.Values, c *adminapi.NodeChange) (list adminapi.Nodes, err error) {
	ctx, cancel := withTimeout(ctx, callTimeout)
	defer cancel()
	if err := h.refreshView(ctx); err != nil {
		return list, err
	}
	if state := h.Meta.Table().StateOf(c.Node); c.Do == "drain" && state.Draining && c.Successor != 0 && state.Target == c.Successor {
		c.Force = c.Force || state.Force // cmq node replace repeats the drain, and has no flag --force
	}
	if err := h.checkNodeChange(ctx, c); err != nil {
		return list, err
	}
	settingsWarnings, err := h.checkSuccessorSettings(ctx, c)
	if err != nil {
		return list, err
	}
	linkWarnings, err := h.moveSNSLinks(ctx, c)
	if err != nil {
		return list, err
	}
	var view *controller.ClusterView
	if c.DryRun {
		view = simulateDrain(h.View(h.Meta.Table()), c)
	} else {
		err := h.applyNodeChange(ctx, c)
		if errors.Is(err, api.ErrMembershipChanged) || errors.Is(err, api.ErrParameters) { // the check above saw outdated metadata
			err = cmp.Or(h.refreshMetadata(ctx), h.validateNodeChange(c),
				adminapi.Errorf(adminapi.CodeConflict, "node %d was not changed, because replicas or nodes were being changed at the same time; try again",
					c.Node))
		}
		if err != nil {
			return list, err
		}
		view = h.requestedView(query)
	}
	list = h.nodesToAdmin(view)
	list.Warnings = slices.Concat(settingsWarnings, linkWarnings)
	if c.Do == "add" {
		list.Next = c.Node
	}
	h.addCompleteness(ctx, query, &list)
	return list, nil
}

// simulateDrain applies a drain or keep request to s, for planning. It changes nothing in the cluster.
func simulateDrain(s *controller.ClusterView, c *adminapi.NodeChange) *controller.ClusterView {
	for i := range s.Nodes {
		if p := &s.Nodes[i]; p.Node == c.Node && c.Do != "remove" {
			p.Draining, p.DrainTarget, p.Force = c.Do == "drain", c.Successor, c.Force
		}
	}
	return s
}

// checkNodeChange calls validateNodeChange. For a drain it also checks the free space and the connectivity that the other nodes
// report.
func (h *membershipHandlers) checkNodeChange(ctx context.Context, c *adminapi.NodeChange) error {
	if c.Do != "drain" {
		return h.validateNodeChange(c)
	}
	h.awaitUsage(ctx)
	if err := h.validateNodeChange(c); err != nil || c.Successor == 0 {
		return err
	}
	table := h.Meta.Table()
	states := h.fetchStates(ctx, table)
	for _, set := range table.Sets() {
		for _, id := range set.Replicas {
			if slices.Contains(set.Replicas, c.Node) && id != c.Node && states.partitioned(id, c.Successor) {
				return adminapi.Errorf(adminapi.CodeConflict,
					"node %d cannot take the replicas of node %d: it and node %d, which has a replica of set %d too, "+
						"cannot reach each other; check the network between their peer addresses", c.Successor, c.Node, id, set.ID)
			}
		}
	}
	return nil
}

// awaitUsage waits briefly for nodes that have just joined or returned to report their free space. Until then their disks count as full.
func (h *membershipHandlers) awaitUsage(ctx context.Context) {
	ctx, cancel := clock.WithTimeout(ctx, h.Clock, h.UsageInterval+time.Second)
	defer cancel()
	unknown := func(o *api.Node) bool {
		return h.IsResponsive(o.ID) && !h.HasUsage(o.ID)
	}
	for slices.ContainsFunc(h.Meta.Table().Nodes(), unknown) && h.ExchangeUsage(ctx) == nil {
		clock.Wait(ctx, h.Clock, 250*time.Millisecond, nil)
	}
}

// validateNodeChange returns the reason why a change to a node must be rejected, or nil.
func (h *membershipHandlers) validateNodeChange(c *adminapi.NodeChange) error {
	table := h.Meta.Table()
	switch {
	case c.Do == "add" && h.RunsAlone:
		return adminapi.Errorf(adminapi.CodeConflict, "this node has no cluster secret, so it accepts no other node: "+
			"run cmq cluster secret /etc/cmq/cluster.secret, set cluster.secret_file to that file, "+
			"and restart the node")
	case c.Do == "add":
		for _, o := range table.Nodes() {
			if c.Peer != "" && o.Peer == c.Peer {
				return adminapi.Errorf(adminapi.CodeConflict, "node %d already has the peer address %s; a new node needs an address of its own", o.ID, c.Peer)
			}
		}
		return nil
	case table.Version() == 0:
		return requireTable(table)
	case !slices.Contains([]string{"drain", "keep", "remove"}, c.Do):
		return adminapi.Errorf(adminapi.CodeInvalidRequest, "unknown action %q for a node; use add, drain, keep or remove", c.Do)
	case table.StateOf(c.Node).Removed:
		return adminapi.Errorf(adminapi.CodeNotFound, "the cluster has no node %d: it was removed already", c.Node)
	case table.Node(c.Node) == nil:
		return adminapi.Errorf(adminapi.CodeNotFound, "the cluster has no node %d", c.Node)
	case c.Do == "remove" && h.isLostMetadataReplica(table, c.Node):
		return nil
	case c.Do == "remove":
		for _, set := range table.Sets() {
			if slices.Contains(set.Holders(), c.Node) && table.StateOf(c.Node).Draining {
				return adminapi.Errorf(adminapi.CodeConflict,
					"node %d is still moving its replicas to other nodes; wait for that with: cmq node status --wait", c.Node)
			}
			if slices.Contains(set.Holders(), c.Node) {
				return adminapi.Errorf(adminapi.CodeConflict, "node %d still has replicas, which would be lost; first move them to other nodes: cmq node drain %d",
					c.Node, c.Node)
			}
		}
		return nil
	case c.Do == "keep":
		return nil
	case c.Successor != 0 && table.Node(c.Successor) == nil:
		return adminapi.Errorf(adminapi.CodeConflict, "node %d cannot take the replicas of node %d: it has not joined the cluster; "+
			"start it first (cmq node add prints its configuration)", c.Successor, c.Node)
	case c.Successor != 0 && c.Successor == c.Node:
		return adminapi.Errorf(adminapi.CodeConflict, "node %d cannot be the target of its own drain; name another node", c.Successor)
	case c.Successor != 0 && table.StateOf(c.Successor).Draining:
		return adminapi.Errorf(adminapi.CodeConflict, "node %d cannot take the replicas of node %d: it is being drained itself; to cancel that drain: cmq node keep %d",
			c.Successor, c.Node, c.Successor)
	case c.Successor != 0 && !h.IsResponsive(c.Successor):
		return adminapi.Errorf(adminapi.CodeConflict, "node %d, the target of the drain of node %d, does not answer; start it first", c.Successor, c.Node)
	}
	// A drain whose target node does not answer can be given another target.
	if state := table.StateOf(c.Node); state.Draining && state.Target != c.Successor && !c.DryRun && (state.Target == 0 || h.IsResponsive(state.Target)) {
		return adminapi.Errorf(adminapi.CodeConflict, "node %d is already being drained to %s; cancel that drain first: cmq node keep %d",
			c.Node, drainTargetName(state.Target), c.Node)
	}
	s := h.View(table)
	if c.Successor != 0 && s.HasAll(c.Node, c.Successor) && !table.StateOf(c.Node).Draining {
		return adminapi.Errorf(adminapi.CodeConflict, "node %d already has a replica of every set that node %d has, and a node can hold only one replica of a set; "+
			"name another node, or let the cluster choose (cmq node drain %[2]d)",
			c.Successor, c.Node)
	}
	if err := h.checkEnoughNodes(table, c); err != nil {
		return err
	}
	return checkDrainSpace(s, c)
}

// checkDrainSpace rejects the drain of a node whose replicas do not fit on the disks of the other nodes.
func checkDrainSpace(s *controller.ClusterView, c *adminapi.NodeChange) error {
	if needed, room := s.MissingBytes(c.Node, c.Successor); c.Successor != 0 && needed > room {
		return adminapi.Errorf(adminapi.CodeConflict, "node %d has room for %s, but the replicas that it would get from node %d need %s; "+
			"free disk space there, or name another node",
			c.Successor, adminapi.Size(room), c.Node, adminapi.Size(needed))
	}
	_, after := simulateDrain(s, c).Plan()
	set := after.Stuck(c.Node)
	if set == nil {
		return nil
	}
	var rooms []string
	for _, p := range after.Nodes {
		if p.Up && !p.Draining && !slices.Contains(set.Replicas, p.Node) {
			rooms = append(rooms, fmt.Sprintf("node %d has room for %s", p.Node, adminapi.Size(p.FreeBytes)))
		}
	}
	return adminapi.Errorf(adminapi.CodeConflict, "node %d has %s of set %d, which fit on no other disk: %s; free disk space there, or start another node "+
		"with cluster.join: true",
		c.Node, adminapi.Size(after.Size(set.ID)), set.ID, strings.Join(rooms, ", "))
}

func drainTargetName(id api.NodeID) string {
	if id == 0 {
		return "the nodes with the fewest replicas"
	}
	return fmt.Sprintf("node %d", id)
}

// checkEnoughNodes rejects a drain that would leave too few nodes for the replicas.
func (h *membershipHandlers) checkEnoughNodes(table *meta.Table, c *adminapi.NodeChange) error {
	var able []api.NodeID
	for _, o := range table.Nodes() {
		if o.ID != c.Node && !table.StateOf(o.ID).Draining && h.IsResponsive(o.ID) {
			able = append(able, o.ID)
		}
	}
	others, fewer, silent := len(able), 0, api.NodeID(0)
	for _, set := range table.Sets() {
		if !slices.Contains(set.Replicas, c.Node) || min(len(set.Replicas), table.ReplicationFactor()) <= others {
			continue
		}
		down := slices.DeleteFunc(slices.Clone(set.Replicas), h.IsResponsive)
		// A set of five can give up a lost replica while a second one is lost, because that costs no working replica.
		expendable := slices.Contains(down, c.Node) && 2*len(down) < len(set.Replicas)
		hasSpare := slices.ContainsFunc(able, func(id api.NodeID) bool { return !slices.Contains(set.Replicas, id) })
		if !expendable || !hasSpare || len(down) == 1 {
			fewer++
		}
		if !expendable && len(down) > 0 {
			silent = down[len(down)-1]
		}
	}
	switch {
	case others == 0:
		return adminapi.Errorf(adminapi.CodeConflict, "there is no other node for the replicas of node %d; start one first, with cluster.join: true", c.Node)
	case silent != 0 && silent != c.Node:
		return adminapi.Errorf(adminapi.CodeConflict, "node %d does not answer, so node %d cannot be drained safely; start the missing node, "+
			"or another node with cluster.join: true", silent, c.Node)
	case fewer > 0 && !c.Force && table.ReplicationFactor() == api.MaxReplicas && others >= api.DefaultReplicas:
		return adminapi.Errorf(adminapi.CodeForceRequired, "without node %d only %d nodes remain for five replicas; "+
			"start another node first, with cluster.join: true, or run cmq cluster replicas 3", c.Node, others)
	case fewer > 0 && !c.Force:
		return adminapi.Errorf(adminapi.CodeForceRequired, "without node %d only %d nodes remain, so %d sets would have one replica fewer than now; "+
			"start another node first, with cluster.join: true", c.Node, others, fewer)
	}
	return nil
}

func (h *membershipHandlers) applyNodeChange(ctx context.Context, c *adminapi.NodeChange) error {
	h.Log.Info("an operator changed the membership of a node", "other", c.Node, "do", c.Do, "heir", c.Successor)
	switch c.Do {
	case "add":
		return h.reserveNodeID(ctx, c)
	case "remove":
		return h.removeNode(ctx, c.Node)
	}
	err := h.Meta.Change(ctx, &meta.DrainNode{Node: c.Node, Draining: c.Do == "drain", Target: c.Successor, Force: c.Force})
	if err != nil || c.Do == "drain" {
		return err
	}
	for _, s := range h.Meta.Table().Sets() { // cancel the moves away from the node immediately, even if their target node is down
		if s.Wanted != nil && slices.Contains(s.Replicas, c.Node) && !slices.Contains(s.Wanted, c.Node) {
			// ErrMembershipChanged means that the move has finished
			e := h.Meta.Change(ctx, &meta.SetReplicas{Set: s.ID, Expected: s.Replicas, Wanted: s.Replicas})
			if !errors.Is(e, api.ErrMembershipChanged) {
				err = cmp.Or(err, e)
			}
		}
	}
	return err
}

// isLostMetadataReplica reports whether a node does not respond, and has only one of five replicas of set 0. In a
// cluster of five, that remains after cluster.replace_after, because no other node can take this replica.
func (h *membershipHandlers) isLostMetadataReplica(table *meta.Table, id api.NodeID) bool {
	holdsData := func(s *api.Set) bool { return s.ID != api.ControllerSet && s.MayVote(id) }
	voters := table.Set(api.ControllerSet).Replicas
	return !h.IsResponsive(id) && slices.Contains(voters, id) && len(voters) > table.ReplicationFactor() &&
		!slices.ContainsFunc(table.Sets(), holdsData)
}

// removeNode removes a node from the cluster. A lost node whose data has been replaced needs no drain by the operator.
func (h *membershipHandlers) removeNode(ctx context.Context, id api.NodeID) error {
	if h.isLostMetadataReplica(h.Meta.Table(), id) {
		if err := h.Meta.Change(ctx, &meta.DrainNode{Node: id, Draining: true}); err != nil {
			return err
		}
		for h.Meta.Table().Set(api.ControllerSet).MayVote(id) {
			if ctx.Err() != nil {
				return adminapi.Errorf(adminapi.CodeConflict,
					"node %d is still moving its replicas to other nodes; wait for that with: cmq node status --wait", id)
			}
			clock.Wait(ctx, h.Clock, 100*time.Millisecond, nil)
		}
	}
	return h.Meta.Change(ctx, &meta.RemoveNode{Node: id})
}

// reserveNodeID picks and reserves a number for a joining node, and stores it in c.Node. A repeated request to this node for the
// same peer address gets the same number.
func (h *membershipHandlers) reserveNodeID(ctx context.Context, c *adminapi.NodeChange) error {
	select {
	case h.reservedMu <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-h.reservedMu }()
	if id := h.reservedIDs[c.Peer]; id != 0 && h.Meta.Table().Node(id) == nil && !h.Meta.Table().StateOf(id).Removed {
		c.Node = id
		return nil
	}
	defer func() {
		if c.Peer != "" {
			h.reservedIDs[c.Peer] = c.Node
		}
	}()
	for {
		c.Node = h.Meta.Table().NextNode()
		err := h.Meta.Change(ctx, &meta.ReserveNodeID{Node: c.Node})
		if !errors.Is(err, api.ErrMembershipChanged) {
			return err
		}
		if err := h.Meta.Sync(ctx); err != nil { // another operator reserved the number first
			return err
		}
	}
}

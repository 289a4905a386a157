package server

import (
	"context"
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
)

// setReplicas changes the replication factor, and returns the moves that follow from it.
func (h *membershipHandlers) setReplicas(ctx context.Context, c *adminapi.ReplicasChange) (none adminapi.Nodes, _ error) {
	if !api.ValidReplicas(c.Replicas) {
		return none, adminapi.Errorf(adminapi.CodeInvalidRequest, "the number of replicas is %d; give 3 or 5", c.Replicas)
	}
	ctx, cancel := withTimeout(ctx, callTimeout)
	defer cancel()
	if err := h.refreshView(ctx); err != nil {
		return none, err
	}
	h.awaitUsage(ctx)
	view := h.View(h.Meta.Table())
	grows := c.Replicas > view.ReplicationFactor
	view.ReplicationFactor = c.Replicas
	if grows {
		if err := checkFiveReplicas(view, c.Force); err != nil {
			return none, err
		}
	}
	if c.DryRun {
		return h.nodesToAdmin(view), nil
	}
	err := h.Meta.Change(ctx, &meta.SetReplicationFactor{Replicas: c.Replicas})
	if errors.Is(err, api.ErrMembershipChanged) {
		return none, adminapi.Errorf(adminapi.CodeConflict, "five replicas need five nodes, but a node has just been drained")
	}
	if err != nil {
		return none, err
	}
	h.Log.Info("an operator set the number of replicas", "replicas", c.Replicas)
	return h.nodesToAdmin(h.View(h.Meta.Table())), nil
}

// checkFiveReplicas returns the reason why the nodes cannot give every set five replicas now, or nil.
func checkFiveReplicas(view *controller.ClusterView, force bool) error {
	if n := view.NodesInUse(); n < api.MaxReplicas {
		return adminapi.Errorf(adminapi.CodeConflict, "five replicas need five nodes that are not being drained, "+
			"and the cluster has %d; add nodes with cmq node add", n)
	}
	_, after := view.Plan()
	for _, set := range after.Sets {
		if len(set.Replicas) == api.MaxReplicas {
			continue
		}
		if i := slices.IndexFunc(view.Nodes, func(p controller.NodeView) bool { return !p.Up && !p.Draining }); i >= 0 {
			return adminapi.Errorf(adminapi.CodeConflict, "set %d cannot get five replicas while node %d does not answer; "+
				"start or replace that node", set.ID, view.Nodes[i].Node)
		}
		return adminapi.Errorf(adminapi.CodeConflict, "set %d has %s, and too few disks have room for five replicas of it; "+
			"free disk space, or add nodes with cmq node add", set.ID, adminapi.Size(after.Size(set.ID)))
	}
	if zone := view.CrowdedZone(); zone != "" && !force {
		return adminapi.Errorf(adminapi.CodeForceRequired, "three of five replicas would be in zone %s, so the cluster "+
			"would no longer survive the loss of that zone; add a node in another zone", zone)
	}
	return nil
}

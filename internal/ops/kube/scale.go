package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// CheckScale returns an error if the StatefulSet should not be changed to have these nodes. ids has the node id of each pod, in the order of
// the pods. A StatefulSet that shrinks stops all surplus pods at once, so their nodes must have been drained. A StatefulSet that grows must
// not reuse the id of a removed node.
func (c *Client) CheckScale(ctx context.Context, name string, ids []api.NodeID) error {
	set, err := c.startedStatefulSet(ctx, name)
	if set == nil || len(ids) == set.Spec.Replicas {
		return err
	}
	nodes, err := c.clusterNodes(ctx, set)
	switch grows := len(ids) > set.Spec.Replicas; {
	case grows && err != nil: // more pods endanger nothing, and may be what the cluster needs to answer again
		return nil
	case grows:
		return checkNewIDs(nodes, ids, set.Spec.Replicas)
	case err != nil:
		return fmt.Errorf("cannot check whether the nodes that scaling down would stop still have replicas: %w", err)
	}
	return checkDrained(nodes, ids)
}

// CheckReplicas returns an error unless every set has this many replicas. The chart's disruption budget relies on them.
func (c *Client) CheckReplicas(ctx context.Context, name string, replicas int) error {
	if replicas <= api.DefaultReplicas {
		return nil
	}
	set, err := c.startedStatefulSet(ctx, name)
	if set == nil {
		return err
	}
	nodes, err := c.clusterNodes(ctx, set)
	if err != nil {
		return fmt.Errorf("cannot check that the cluster has %d replicas: %w; to upgrade anyway, add: --set replicas=3", replicas, err)
	}
	if nodes.Replicas != replicas || len(nodes.SetsToResize()) > 0 {
		return fmt.Errorf("replicas: %d lets Kubernetes stop two pods at once, but some replica sets have fewer replicas; "+
			"with at least five nodes running, first run: cmq cluster replicas %[1]d", replicas)
	}
	return nil
}

// clusterNodes asks the first pod that answers for the nodes of the cluster.
func (c *Client) clusterNodes(ctx context.Context, set *statefulSet) (*adminapi.Nodes, error) {
	pods, err := c.pods(ctx, set)
	if err != nil {
		return nil, err
	}
	for number := 1; number <= set.Spec.Replicas; number++ {
		p := pods[set.podName(number)]
		if p == nil || !p.ready() {
			continue
		}
		var nodes adminapi.Nodes
		nodes, err = adminapi.ListNodes.Call(ctx, c.admin(p), nil)
		if err == nil {
			return &nodes, nil
		}
	}
	return nil, cmp.Or(err, errors.New("no pod is ready"))
}

func checkDrained(nodes *adminapi.Nodes, remaining []api.NodeID) error {
	var problems []error
	for _, n := range nodes.Nodes {
		switch {
		case slices.Contains(remaining, n.Node):
		case !n.Draining:
			problems = append(problems, fmt.Errorf("scaling down would stop node %d, which is not drained; first run: cmq node drain %d", n.Node, n.Node))
		case len(n.Sets) > 0 || slices.ContainsFunc(nodes.Changing, func(m adminapi.Move) bool { return slices.Contains(m.To, n.Node) }):
			problems = append(problems, fmt.Errorf("scaling down would stop node %d, which still has replicas; wait for them to move: cmq node status --wait", n.Node))
		}
	}
	return errors.Join(problems...)
}

// checkNewIDs checks the ids of the pods after the existing ones, and proposes unused ids for those that the cluster may refuse.
func checkNewIDs(nodes *adminapi.Nodes, ids []api.NodeID, existing int) error {
	var used, settings []string
	unused := max(nodes.Next, slices.Max(ids)+1)
	for i := existing; i < len(ids); i++ {
		if ids[i] < nodes.Next && !slices.ContainsFunc(nodes.Nodes, func(n adminapi.Member) bool { return n.Node == ids[i] }) {
			used, settings = append(used, fmt.Sprint(ids[i])), append(settings, fmt.Sprintf("nodeIds.%d=%d", i+1, unused))
			unused++
		}
	}
	if len(used) == 0 {
		return nil
	}
	return fmt.Errorf("the new pods would get node ids that the cluster has removed or skipped (%s); delete any old volume claims of these pods, and add: --set %s",
		strings.Join(used, ", "), strings.Join(settings, ","))
}

package kube

import (
	"context"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// floorError refuses a rolling upgrade of a cluster below the floor. Its value is the name of the StatefulSet.
type floorError string

func (e floorError) Error() string {
	return fmt.Sprintf("no pod was restarted, because the cluster is below feature level %d: %s. "+
		"To stop all nodes and keep their volumes, run in the cluster's namespace: "+
		"kubectl delete statefulset %s --cascade=foreground. Then repeat the upgrade, which starts them",
		api.FloorLevel, api.AdviceBelowFloor, string(e))
}

// CheckLevel returns an error if the pods run an older program at a level below the floor. A pod of this program would
// refuse to start beside them. A cluster that does not answer passes, because it may need the upgrade to recover.
func (c *Client) CheckLevel(ctx context.Context, name string) error {
	set, err := c.startedStatefulSet(ctx, name)
	if set == nil {
		return err
	}
	pods, err := c.pods(ctx, set)
	if err != nil {
		return err
	}
	return c.checkLevel(ctx, set, pods)
}

// checkLevel judges by the first pod that answers.
func (c *Client) checkLevel(ctx context.Context, set *statefulSet, pods map[string]*pod) error {
	older := func(n adminapi.NodeLevel) bool { return n.Reachable && n.Level < api.NewestLevel }
	for number := 1; number <= set.Spec.Replicas; number++ {
		p := pods[set.podName(number)]
		if p == nil || !p.ready() {
			continue
		}
		levels, err := adminapi.GetLevels.Call(ctx, c.admin(p), nil)
		switch {
		case adminapi.CodeOf(err) == adminapi.CodeUnknownEndpoint: // the program is older than feature levels
			return floorError(set.Metadata.Name)
		case err != nil:
		case levels.Level < api.FloorLevel && slices.ContainsFunc(levels.Nodes, older):
			return floorError(set.Metadata.Name)
		default:
			return nil
		}
	}
	return nil
}

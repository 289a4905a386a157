package kube

import (
	"context"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// alwaysChecksFiles reports whether a pod is known to run a program below api.FeatureIgnoreFiles.
func (c *Client) alwaysChecksFiles(ctx context.Context, p *pod) bool {
	state, err := adminapi.GetState.Call(ctx, c.admin(p), nil)
	if err != nil {
		return false
	}
	levels, err := adminapi.GetLevels.Call(ctx, c.admin(p), nil)
	return err == nil && slices.ContainsFunc(levels.Nodes, func(n adminapi.NodeLevel) bool {
		return n.Node == state.Node && n.Level < api.FeatureIgnoreFiles
	})
}

// checkOthersHealthy replaces the answer of such a program. It requires all other nodes, not only a majority.
func (c *Client) checkOthersHealthy(ctx context.Context, set *statefulSet, pods map[string]*pod, stopping *pod) error {
	for number := 1; number <= set.Spec.Replicas; number++ {
		p := pods[set.podName(number)]
		if p == stopping {
			continue
		}
		state, err := adminapi.GetState.Call(ctx, c.admin(p), nil)
		if err != nil {
			return err
		}
		if !isHealthy(&state) {
			return fmt.Errorf("%s is not healthy; cmq cluster status says why", p.Metadata.Name)
		}
	}
	return nil
}

func isHealthy(s *adminapi.State) bool {
	full := s.Disk.Free < s.Disk.Soft || (s.Disk.Inodes > 0 && s.Disk.FreeInodes < s.Disk.SoftInodes)
	cutOff := slices.ContainsFunc(s.Nodes, func(n adminapi.Node) bool { return n.Via != 0 || n.Stalled })
	weakSet := slices.ContainsFunc(s.Sets, func(r adminapi.Set) bool {
		incomplete := r.Fetching || r.Repair != nil || r.Missing > 0 || r.Checking || r.Lagging
		return incomplete || r.Hangs || r.Leader == 0 || len(r.Voters) < minFaultTolerant
	})
	return !s.Stopping && !full && !cutOff && !weakSet
}

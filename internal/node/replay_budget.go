package node

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/diskspace"
	"github.com/opencmq/cmq/internal/delivery/headroom"
)

// newReplayBudget connects the replays of this node, and the reconciliation report, to the measurements of disks and
// quotas. Those components are built later than the replicas' manager.
func (n *Node) newReplayBudget() *headroom.Budget {
	return headroom.New(headroom.Config{
		Table: n.meta.Table, Disk: n.usableBytesOf, Do: n.router.Do, Context: n.ctx, Clock: n.clock,
		SoftThreshold: func() int64 { return int64(n.disk.LastRoom().Soft) },
		Messages: func(account string) (headroom.Measurement, bool) {
			messages, age, counted := n.quotas.LastCount(account)
			return headroom.Measurement{Value: messages, Age: age}, counted
		},
	})
}

func (n *Node) usableBytesOf(id api.NodeID) (headroom.Measurement, bool) {
	if id == n.opt.ID {
		usable := min(n.disk.LastRoom().Usable, math.MaxInt64)
		return headroom.Measurement{Value: int64(usable), Age: diskspace.CheckInterval}, true
	}
	report := n.usage.Of(id)
	return headroom.Measurement{Value: int64(min(report.FreeBytes, math.MaxInt64)), Age: report.Age}, report.Node != 0
}

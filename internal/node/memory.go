package node

import (
	"context"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/hosting"
)

// memoryBudget returns the budget without its largest users, so it does not wait for the replicas.
func (n *Node) memoryBudget() *adminapi.MemoryBudget {
	used, limit := n.memory.State()
	holes, holesLimit := n.memory.Holes()
	return &adminapi.MemoryBudget{
		Budget: uint64(n.memory.Limit), Limit: uint64(limit), Used: uint64(used),
		Holes: uint64(holes), HolesLimit: uint64(holesLimit),
	}
}

func (n *Node) largestMemoryUsers(ctx context.Context) []adminapi.MemoryUser {
	return hosting.LargestMemoryUsers(ctx, n.meta.Table(), n.sets.All())
}

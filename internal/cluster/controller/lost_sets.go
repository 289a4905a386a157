package controller

import (
	"context"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// EnsureSpare gives a queue a spare shard if it needs one and may have one; see meta.Table.PlanSpare. Concurrent calls
// for one queue share a command, because all clients of the queue notice the loss at the same time.
func (m *Meta) EnsureSpare(ctx context.Context, id api.QueueID) error {
	table := m.Table()
	q := table.QueueByID(id)
	if q == nil {
		return nil
	}
	c := table.PlanSpare(q, false)
	if c == nil {
		return nil
	}
	done := make(chan struct{})
	other, running := m.addingSpares.LoadOrStore(id, done)
	if running {
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	defer close(done)
	defer m.addingSpares.Delete(id)
	return m.Change(ctx, c)
}

// rescueReplicas is the size of a set from RescueSet: the smallest that survives the loss of a disk.
const rescueReplicas = 3

// RescueSet returns a move that creates a set on surviving nodes, for a cluster whose data sets are all lost. That
// can happen if two zones have one node each. It returns nil if too few nodes can take a replica.
func (s *ClusterView) RescueSet() *Move {
	if s.Next == 0 || s.CreatingSet {
		return nil
	}
	free := slices.DeleteFunc(slices.Clone(s.Nodes), func(n NodeView) bool {
		return !n.Up || n.Full || n.Draining || n.Keyless || s.Liveness.Peers[n.Node].Hung
	})
	if len(free) < rescueReplicas {
		return nil
	}
	m := &Move{Set: s.Next, Why: "every replica set for queues has lost its majority"}
	for range rescueReplicas {
		slices.SortStableFunc(free, func(a, b NodeView) int {
			return s.sameZone(a.Node, m.Wanted) - s.sameZone(b.Node, m.Wanted)
		})
		m.Wanted, free = append(m.Wanted, free[0].Node), free[1:]
	}
	return m
}

package meta

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// SetReplicationFactor sets how many replicas each data set should have. The controller then changes the sets one at a
// time. Each site has its own factor.
type SetReplicationFactor struct{ Replicas int }

func (c *SetReplicationFactor) fields(f *form) { intField(f, &c.Replicas) }

func (c *SetReplicationFactor) execute(s *State) Result {
	switch {
	case !api.ValidReplicas(c.Replicas):
		return Result{Err: api.ErrParameters}
	case c.Replicas == s.replicationFactor:
		return Result{}
	case c.Replicas > s.ReplicationFactor() && c.Replicas > s.nodesInUse(0):
		// The caller saw enough nodes, but a concurrent command has drained one.
		return Result{Err: api.ErrMembershipChanged}
	}
	s.replicationFactor = c.Replicas
	s.changed()
	return Result{}
}

// ReplicationFactor returns how many replicas each data set should have, if there are enough nodes.
func (t *tables) ReplicationFactor() int { return cmp.Or(t.replicationFactor, api.DefaultReplicas) }

// ReplicationFactorChosen reports whether an operator has ever set the factor.
func (t *tables) ReplicationFactorChosen() bool { return t.replicationFactor != 0 }

// adoptBootstrapFactor takes the factor from the first sets of a new cluster. Bootstrap cannot store it, because it
// runs at the first feature level.
func (s *State) adoptBootstrapFactor() {
	hasFive := func(set *api.Set) bool { return set.ID != api.ControllerSet && len(set.Replicas) == api.MaxReplicas }
	unset := s.level >= featureFiveReplicas && !s.ReplicationFactorChosen()
	if unset && slices.ContainsFunc(sortedmap.Values(s.sets), hasFive) {
		s.replicationFactor = api.MaxReplicas
	}
}

// nodesInUse counts the nodes that are not draining, except the given one.
func (s *State) nodesInUse(except api.NodeID) (n int) {
	for _, o := range sortedmap.Values(s.nodes) {
		if o.ID != except && !s.StateOf(o.ID).Draining {
			n++
		}
	}
	return n
}

package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// SetNodeStorage records how a node encrypts its files, so that the cluster knows it while the node is down.
type SetNodeStorage struct {
	Node    api.NodeID
	Storage api.NodeStorage
}

func (c *SetNodeStorage) fields(f *form) {
	unsigned(f, &c.Node)
	nodeStorage(f, &c.Storage)
}

func nodeStorage(f *form, s *api.NodeStorage) {
	text(f, (*string)(&s.Mode))
	text(f, &s.Keys)
}

func (c *SetNodeStorage) execute(s *State) Result {
	state := s.StateOf(c.Node)
	switch {
	case c.Node == 0 || len(c.Storage.Keys) > maxString:
		return Result{Err: api.ErrParameters}
	case state.Removed:
		return Result{Err: api.ErrNodeRemoved}
	}
	state.Storage = c.Storage
	s.setState(c.Node, state)
	return Result{}
}

// EncryptsFiles reports whether any node has recorded that it encrypts its files.
func (t *tables) EncryptsFiles() bool {
	encrypts := func(id api.NodeID) bool { return t.StateOf(id).Storage.Mode == api.EncryptionOn }
	return slices.ContainsFunc(sortedmap.Keys(t.nodes), encrypts)
}

// ExpectsStorageKeys reports whether a node of either site encrypts its files.
func (t *tables) ExpectsStorageKeys() bool {
	return t.EncryptsFiles() || (t.sites.Linked() && t.sites.PeerEncrypts)
}

// KeylessNode returns a node of a set that must not get the messages of a queue or topic with the given shards, or 0.
// A node that already stores one of the shards is exempt, because encryption is turned on node by node.
func (t *tables) KeylessNode(set api.SetID, shards []api.Shard) api.NodeID {
	expected := t.ExpectsStorageKeys()
	for _, node := range t.nodesOf(set) {
		stores := func(s api.Shard) bool { return slices.Contains(t.nodesOf(s.Set), node) }
		if !t.StateOf(node).Storage.Mode.MayStore(expected) && !slices.ContainsFunc(shards, stores) {
			return node
		}
	}
	return 0
}

// nodesOf lists the nodes that have a replica of a set, or are getting one. A node may appear twice.
func (t *tables) nodesOf(id api.SetID) []api.NodeID {
	set, exists := sortedmap.Get(t.sets, id)
	if !exists {
		return nil
	}
	return slices.Concat(set.Replicas, set.Wanted)
}

// setsFor lists the data sets that are not lost, and may get a further shard of a queue with the given shards.
func (t *tables) setsFor(shards []api.Shard) []api.SetID {
	expected := t.ExpectsStorageKeys()
	return slices.DeleteFunc(sortedmap.Keys(t.sets), func(set api.SetID) bool {
		return set == api.ControllerSet || t.LostSet(set) != nil || (expected && t.KeylessNode(set, shards) != 0)
	})
}

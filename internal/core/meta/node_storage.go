package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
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
func (t *Table) EncryptsFiles() bool {
	return slices.ContainsFunc(t.Nodes(), func(n *api.Node) bool { return t.StateOf(n.ID).Storage.Mode == api.EncryptionOn })
}

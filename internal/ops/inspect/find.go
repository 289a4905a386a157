package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/snapshotfile"
)

// Node is one node's data directory.
type Node struct {
	Dir          string
	Identity     datadir.Identity // zero if IdentityErr is set
	IdentityErr  error            // why the identity file cannot be read; nil: it can
	PID          int              // of the process that uses the directory; 0: none, or not visible to this process
	Sets         []SetDir         // ascending
	UnknownFiles []string         // names in the directory that do not belong to a node

	fs vfs.FS
}

// SetDir is the directory of a replica.
type SetDir struct {
	ID  api.SetID
	Dir string
}

// ErrNoData means that a directory contains no data of cmq.
var ErrNoData = errors.New("no cmq data was found")

// Find returns the nodes in a directory. dir may be the data directory of one node, the directory of a cluster of cmq dev with the
// nodes' directories in it, or the directory of a single replica. Otherwise Find returns ErrNoData.
func Find(fsys vfs.FS, dir string) ([]*Node, error) {
	info, err := fsys.Stat(dir)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if !info.Dir {
		return nil, fmt.Errorf("%s is a file; pass the data directory that contains it", dir)
	}
	if n, err := nodeIn(fsys, dir); n != nil || err != nil {
		return []*Node{n}, err
	}
	if n, err := replicaIn(fsys, dir); n != nil || err != nil {
		return []*Node{n}, err
	}
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var nodes []*Node
	for _, name := range names {
		if !strings.HasPrefix(name, "node") {
			continue
		}
		n, err := nodeIn(fsys, filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		if n != nil {
			nodes = append(nodes, n)
		}
	}
	if len(nodes) == 0 {
		return nil, fmt.Errorf("%s: %w: it contains neither %s nor a directory set-NNN or node1; pass the data_dir of a node, or the --data-dir of cmq dev", dir, ErrNoData, datadir.IdentityName)
	}
	return nodes, nil
}

// nodeIn reads the data directory of a node. It returns nil if dir is not such a directory.
func nodeIn(fsys vfs.FS, dir string) (*Node, error) {
	info, err := fsys.Stat(dir)
	if err != nil || !info.Dir {
		return nil, err
	}
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	n := &Node{Dir: dir, fs: fsys}
	for _, name := range names {
		id, ok := datadir.SetOf(name)
		switch {
		case ok:
			n.Sets = append(n.Sets, SetDir{ID: id, Dir: filepath.Join(dir, name)})
		case !slices.Contains([]string{datadir.IdentityName, datadir.LockName, datadir.TracesName, datadir.HistoryName}, name):
			n.UnknownFiles = append(n.UnknownFiles, name)
		}
	}
	if len(n.Sets) == 0 && !slices.Contains(names, datadir.IdentityName) {
		return nil, nil
	}
	n.identify()
	return n, nil
}

// replicaIn reads the directory of one replica. It returns nil if dir is not such a directory.
func replicaIn(fsys vfs.FS, dir string) (*Node, error) {
	owner, err := store.Owner(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	n := &Node{Dir: filepath.Dir(dir), fs: fsys, Sets: []SetDir{{ID: api.SetID(owner.Set), Dir: dir}}}
	n.identify()
	return n, nil
}

// identify reads the node's identity, and finds the process that holds the directory's lock.
func (n *Node) identify() {
	n.Identity, n.IdentityErr = datadir.Read(n.fs, n.Dir)
	if errors.Is(n.IdentityErr, fs.ErrNotExist) {
		n.IdentityErr = fmt.Errorf("%s is missing; restore it from a backup", filepath.Join(n.Dir, datadir.IdentityName))
	}
	n.PID, _ = vfs.LockHolder(filepath.Join(n.Dir, datadir.LockName)) // if the holder is unknown, checksums still protect what is read
}

// owner returns the identity that the files in a set's directory should have. It comes from the node's identity file or, if that is
// unreadable, from the set's files.
func (n *Node) owner(s SetDir) (snapshotfile.Identity, error) {
	if n.IdentityErr == nil {
		return snapshotfile.Identity{Cluster: uint64(n.Identity.Stamp), Set: uint16(s.ID), Replica: uint64(n.Identity.Node)}, nil
	}
	return store.Owner(n.fs, s.Dir)
}

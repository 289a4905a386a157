// Package datadir manages the data directory of one node: its layout, its owner (Identity) and its lock (Claimed).
//
//	identity.json   cluster, node and sets                  (identity.go)
//	LOCK            locked while a process uses the directory
//	set-000         the replica of the controller's set     (package store)
//	set-001 …       the replicas of data sets
//
// Package node claims a directory. Packages inspect and doctor only read directories, which may belong to any node.
package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
)

// Names in a data directory.
const (
	IdentityName = "identity.json"
	LockName     = "LOCK"

	setPrefix = "set-"
)

// Identity records the node and the cluster that own a directory.
//
// Release 0.1.0 wrote only Cluster and Node, and used a hash of the cluster's name as ID and Stamp.
type Identity struct {
	Cluster string     `json:"cluster"` // the cluster's name
	Node    api.NodeID `json:"node"`

	// Level is the highest feature level that the files may have; 0 means the first. Release is the oldest release that
	// supports it, so that an older program can name that release in its error.
	Level   api.Level `json:"level,omitzero"`
	Release string    `json:"release,omitempty"`
	// Name holds the cluster's name in the file from the second feature level on, see level.go.
	Name string `json:"name,omitempty"`
	// ClusterLevel holds Level in the file if encryption needs a newer program than the cluster's level does, see level.go.
	ClusterLevel *api.Level `json:"clusterLevel,omitempty"`

	// StorageKeys has the fingerprints of the keys that the files may need. The first encrypts new files. It only prevents mistakes:
	// each file names its own keys. HasPlaintext is set while unencrypted files may exist beside encrypted ones.
	StorageKeys  []string `json:"storageKeys,omitempty"`
	HasPlaintext bool     `json:"hasPlaintext,omitempty"`

	// ID identifies the node's cluster. It is chosen at random at bootstrap; 0: the node is not a member yet.
	ID Number `json:"id,omitzero"`
	// Stamp is the cluster number in the headers of all files, which replicas exchange. Unlike ID, it never changes.
	Stamp Number `json:"stamp,omitzero"`
	// FirstBlock is the block of Raft indexes in which the logs of the data sets begin. It is derived from site.number and never
	// changes.
	FirstBlock api.IndexBlock `json:"firstBlock,omitzero"`
	// IndexOffset is how far after the start of FirstBlock those logs begin; see api.IndexOffsets. It is chosen at
	// bootstrap, is the same on all nodes, and never changes. Clusters that began below level 10 have 0.
	IndexOffset uint64 `json:"indexOffset,omitzero"`
	// Directory is a random number that distinguishes this directory from earlier and later directories of the same node.
	Directory Number `json:"directory,omitzero"`
	// Promised is the ID of the cluster that the node has agreed to bootstrap; 0: none. Only this promise permits the node to create
	// the initial replicas of Sets.
	Promised Number `json:"promised,omitzero"`
	// Sets lists the sets that have a replica in this directory, or will have one when the promised bootstrap completes.
	Sets []HeldReplica `json:"sets,omitempty"`
	// Former lists the cluster's identities before each cmq recover. Nodes that were lost at that time still have such an identity.
	Former []FormerCluster `json:"former,omitempty"`
	// Private is set once the node has authenticated itself to a majority, or if it had credentials when it joined.
	Private bool `json:"private,omitempty"`
	// NeedsCredentials is unused. Releases before 0.10 set it in a directory that they restored from a backup.
	NeedsCredentials bool `json:"needsCredentials,omitempty"`
	// SecondCluster is set if the node bootstrapped a cluster by itself and later found that it is a member of an older cluster.
	SecondCluster bool `json:"secondCluster,omitempty"`
	// SpokeTLS lists, in ascending order, the other nodes that have used TLS with a release before 0.10.
	SpokeTLS []api.NodeID `json:"spokeTLS,omitempty"`
	// BeforeMove has the peer addresses that the metadata had when this directory was started at another address. The
	// directory may be a copy, so the node does not dial them; see cluster/peers/addresses.go.
	BeforeMove map[api.NodeID]string `json:"beforeMove,omitempty"`
	// Left records the last term and vote of each replica that was removed from this node. If the replica is added again, it must
	// not vote a second time in that term.
	Left []RemovedReplica `json:"left,omitempty"`
	// Recovering is set while cmq recover has not yet removed the lost nodes from all sets, or cmq backup restore has not yet
	// restored all sets. It stays set if the command is interrupted.
	Recovering bool `json:"recovering,omitempty"`
	// FromCopies is set together with Recovering by cmq recover --from-copies. It lists, in ascending order, the nodes
	// whose directories the command was given. Only a run with the same directories may finish the work.
	FromCopies []api.NodeID `json:"fromCopies,omitempty"`
	// SiteAddr is the text of site.advertise, or else of site.addr, under which the cluster last accepted this node's
	// address for the other site. Releases before 0.7.0 do not store it. See site/local/address.go.
	SiteAddr string `json:"siteAddr,omitempty"`
	// Unaudited lists what commands have done to the directory while the node was stopped. The node moves it to the audit log.
	Unaudited []OfflineAction `json:"unaudited,omitempty"`
}

// OfflineAction has the fields of an audit record (api.Audited) for a command that changed a data directory.
type OfflineAction struct {
	Action string `json:"action"`
	On     string `json:"on"`
}

// FormerCluster is the identity that a cluster had before cmq recover gave it a new ID.
type FormerCluster struct {
	ID   Number   `json:"id"`
	Ends []LogEnd `json:"ends,omitempty"` // for the sets that had data on this node
	// Kept lists the sets that kept their majority. The recovery did not change them, so all their replicas stay valid.
	Kept []api.SetID `json:"kept,omitempty"`
}

// LogEnd is the last entry of a set's log.
type LogEnd struct {
	Set   api.SetID `json:"set"`
	Index uint64    `json:"index"`
	Term  uint64    `json:"term"`
}

// RemovedReplica is the last term and vote of a replica that was removed from this node.
type RemovedReplica struct {
	Set  api.SetID  `json:"set"`
	Term uint64     `json:"term"`
	Vote api.NodeID `json:"vote"`
}

// HeldReplica is a set with a replica on this node. Replicas are the set's members at the time when this replica was created.
type HeldReplica struct {
	Set      api.SetID    `json:"set"`
	Replicas []api.NodeID `json:"replicas"`
}

// Member reports whether the node belongs to a cluster.
func (i *Identity) Member() bool { return i.ID != 0 }

// MayLackCredentials reports whether another node may still run an older release without a secret or certificate.
func (i *Identity) MayLackCredentials(other api.NodeID) bool {
	return i.Member() && !i.Private && !slices.Contains(i.SpokeTLS, other)
}

// Restoring reports whether cmq backup restore has started to fill the directory and has not finished. An interrupted cmq recover
// differs in that it has recorded a former ID.
func (i *Identity) Restoring() bool { return i.Recovering && len(i.Sets)+len(i.Former) == 0 }

// HadID reports whether the cluster had this ID before a recovery.
func (i *Identity) HadID(id Number) bool {
	return slices.ContainsFunc(i.Former, func(f FormerCluster) bool { return f.ID == id })
}

// Number is a random identifier. Its text form has 16 hexadecimal digits.
type Number uint64

// RandomNumber returns a non-zero random Number, which is unique in practice.
func RandomNumber() Number {
	for {
		if n := Number(rand.Uint64()); n != 0 {
			return n
		}
	}
}

func (n Number) String() string { return fmt.Sprintf("%016x", uint64(n)) }

// MarshalText implements encoding.TextMarshaler.
func (n Number) MarshalText() ([]byte, error) { return []byte(n.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (n *Number) UnmarshalText(text []byte) error {
	v, err := strconv.ParseUint(string(text), 16, 64)
	*n = Number(v)
	return err
}

// ClusterID returns the cluster number that release 0.1.0 derived from the cluster's name, for its nodes and files.
func ClusterID(name string) uint64 { return xxhash.Sum64String("cmq cluster " + name) }

// SetDir returns the directory of a set's replica.
func SetDir(dir string, id api.SetID) string {
	return filepath.Join(dir, fmt.Sprintf("%s%03d", setPrefix, id))
}

// Names of a node's other subdirectories.
const (
	TracesName  = "traces"
	HistoryName = "history"
)

// TraceDir returns the directory of a replica's message traces.
func TraceDir(dir string, id api.SetID) string { return SetDir(filepath.Join(dir, TracesName), id) }

// SetOf returns the set whose directory has this name. ok is false for other names.
func SetOf(name string) (id api.SetID, ok bool) {
	digits, ok := strings.CutPrefix(name, setPrefix)
	n, err := strconv.ParseUint(digits, 10, 16)
	id = api.SetID(n)
	return id, ok && err == nil && id <= api.MaxSetID && filepath.Base(SetDir("", id)) == name
}

// Read reads the directory's identity. It returns fs.ErrNotExist if there is no identity file. Other errors name the file.
func Read(fsys vfs.FS, dir string) (Identity, error) {
	name := filepath.Join(dir, IdentityName)
	data, err := vfs.ReadStart(fsys, name, 1<<20)
	if err != nil {
		return Identity{}, err
	}
	var id Identity
	if err := json.Unmarshal(data, &id); err != nil {
		return Identity{}, &unreadableError{name, err}
	}
	if err := id.fromStored(name); err != nil {
		return Identity{}, err
	}
	if id.ID == 0 && id.Promised == 0 { // written by release 0.1.0, or not a member yet
		set, err := anySet(fsys, dir)
		if err != nil {
			return Identity{}, err
		}
		if set != "" {
			id.ID = Number(ClusterID(id.Cluster))
			id.Stamp = id.ID
		}
	}
	return id, nil
}

// HistoryDir returns the directory of a node's metrics history.
func HistoryDir(dir string) string { return filepath.Join(dir, HistoryName) }

// MetadataCopy returns the file with a node's copy of the cluster's metadata.
func MetadataCopy(dir string) string { return filepath.Join(HistoryDir(dir), "metadata") }

// anySet returns the name of some set's directory in dir, or "" if there is none.
func anySet(fsys vfs.FS, dir string) (string, error) {
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return "", err
	}
	for _, n := range names {
		if _, ok := SetOf(n); ok {
			return n, nil
		}
	}
	return "", nil
}

// unreadableError means that the identity file cannot be parsed.
type unreadableError struct {
	name string
	err  error
}

func (e *unreadableError) Error() string { return fmt.Sprintf("%s cannot be read: %v", e.name, e.err) }

// Claimed is a directory that this process has locked. It is not safe for concurrent use.
type Claimed struct {
	fs   vfs.FS
	dir  string
	lock io.Closer
	id   Identity
}

// Claim creates the directory if necessary, locks it, and checks that it belongs to the node. It uses only Cluster and Node of want.
func Claim(fsys vfs.FS, dir string, want Identity) (*Claimed, error) {
	if err := makeDir(fsys, dir); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	lock, err := fsys.Lock(filepath.Join(dir, LockName))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("data directory %s is in use by another cmq process; stop that process or choose another directory: %w", dir, err)
	}
	if err != nil {
		return nil, fmt.Errorf("data directory %s cannot be used; it must be writable for the user who runs cmq: %w", dir, err)
	}
	c := &Claimed{fs: fsys, dir: dir, lock: lock}
	if err := c.identify(want); err != nil {
		lock.Close()
		return nil, err
	}
	return c, nil
}

// makeDir creates the directory if necessary. As long as there is no identity file, it also syncs the parent, because otherwise a
// power failure could remove the directory with all its contents. If the parent is not readable, another user has created the
// directory, and the sync is skipped.
func makeDir(fsys vfs.FS, dir string) error {
	if _, err := fsys.Stat(filepath.Join(dir, IdentityName)); err == nil {
		return nil
	}
	if err := vfs.MakeDirs(fsys, dir); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return fsys.MkdirAll(dir, 0o700)
}

// Identity returns the directory's identity.
func (c *Claimed) Identity() Identity { return c.id }

// Close releases the directory's lock.
func (c *Claimed) Close() error { return c.lock.Close() }

// Write replaces the directory's identity. The change is durable when Write returns nil.
func (c *Claimed) Write(id Identity) error {
	if err := vfs.WriteFile(c.fs, filepath.Join(c.dir, IdentityName), append(api.Payload(id.toStored()), '\n')); err != nil {
		return err
	}
	c.id = id
	return nil
}

func (c *Claimed) identify(want Identity) error {
	name := filepath.Join(c.dir, IdentityName)
	have, err := Read(c.fs, c.dir)
	var bad *unreadableError
	switch {
	case errors.Is(err, fs.ErrNotExist):
		set, err := anySet(c.fs, c.dir)
		if err != nil {
			return err
		}
		if set != "" {
			return fmt.Errorf("%s contains %s but no %s, which says which node the data belongs to; restore that file from a backup", c.dir, set, IdentityName)
		}
		have = Identity{Cluster: want.Cluster, Node: want.Node}
	case errors.As(err, &bad):
		return fmt.Errorf("%s cannot be read (%w); it says which node the data belongs to: restore it from a backup of this directory", name, bad.err)
	case err != nil:
		return err
	case have.Cluster != want.Cluster || have.Node != want.Node:
		return foreignDirError(name, have, want)
	}
	c.id = have
	if have.Directory != 0 {
		return nil
	}
	have.Directory = RandomNumber()
	return c.Write(have)
}

// foreignDirError returns the error for a directory of another node or cluster. The cluster may in fact be the same: release 0.1.0
// parsed a name such as 1.10 in a configuration file as a number, and named the cluster 1.1.
func foreignDirError(name string, have, want Identity) error {
	remedy := "give this node its own data directory"
	if have.Node == want.Node {
		remedy += fmt.Sprintf(", or set cluster.name to %q if the node belongs to that cluster", have.Cluster)
	}
	return fmt.Errorf("%s says that this directory belongs to node %d of cluster %q, not to node %d of cluster %q; %s", name, have.Node, have.Cluster, want.Node, want.Cluster, remedy)
}

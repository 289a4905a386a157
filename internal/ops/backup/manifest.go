package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

const (
	manifestName   = "backup.json"
	unfinishedName = "unfinished.json"
	// format is the format version of manifests, of unfinished.json and of the objects.
	format = 1
)

// Manifest describes the result of one run: a generation.
type Manifest struct {
	Format  int              `json:"format"`
	Cluster string           `json:"cluster"`
	ID      datadir.Number   `json:"id"`    // of the cluster
	Stamp   datadir.Number   `json:"stamp"` // the cluster identifier in the headers of the cluster's files
	Level   api.ClusterLevel `json:"level"` // the cluster's feature level
	Began   time.Time        `json:"began"` // the backup has every write that was acknowledged before this time
	Ended   time.Time        `json:"ended"`
	Sets    []Set            `json:"sets"` // in ascending order of id

	// Release 0.2.0 does not write the following fields, and ignores them.

	Generation  int      `json:"generation,omitzero"`   // numbers the backups at a destination, from 1
	Keep        int      `json:"keep,omitzero"`         // how many generations the run kept; the default for the next run
	Protections []string `json:"protections,omitempty"` // see Cluster

	FirstBlock  api.IndexBlock `json:"firstBlock,omitzero"`  // see Cluster
	IndexOffset uint64         `json:"indexOffset,omitzero"` // see Cluster

	Key string `json:"key,omitempty"` // the fingerprint of the key of an encrypted generation

	// Missing counts the messages that queues had and that no replica could supply. Releases up to 0.4.0 do not count them.
	Missing int `json:"missing,omitzero"`

	StorageKeys []string `json:"storageKeys,omitempty"` // see Cluster

	// MissingSets lists the data sets that were unavailable. If there are any, the generation is partial; see partial.go.
	MissingSets []api.SetID `json:"missingSets,omitempty"`
}

// Set describes the copy of one replica set. "image" is the released JSON name of its snapshot.
type Set struct {
	ID       api.SetID      `json:"set"`
	Index    uint64         `json:"index"` // log index of the snapshot
	Term     uint64         `json:"term"`
	End      uint64         `json:"end"` // index of the last copied entry
	Snapshot Blob           `json:"image"`
	Refs     []Refs         `json:"refs,omitempty"`
	Log      Blob           `json:"log,omitempty"`
	Messages []MessageRange `json:"messages,omitempty"` // in ascending order; the ranges do not overlap
}

// realSnapshotPrefix begins the name of the reference file that holds the real snapshot in a backup with a stand-in.
const realSnapshotPrefix = "refs-4294967294-snapshot-"

// realSnapshot returns the set's snapshot and its reference files. The backup commands up to release 0.4.0 parsed the
// snapshot to find its messages, so the clusters of 0.5.0 to 0.9.0 gave them a made-up snapshot of level 1. In such a
// backup, s.Snapshot is that stand-in, and the real snapshot is listed among the reference files.
func (s *Set) realSnapshot() (snapshot Blob, refs []Refs) {
	snapshot = s.Snapshot
	for _, f := range s.Refs {
		if strings.HasPrefix(f.Name, realSnapshotPrefix) {
			snapshot = f.Blob
		} else {
			refs = append(refs, f)
		}
	}
	return snapshot, refs
}

// Refs is the copy of a reference file, which maps queue positions to messages (see package msgindex).
type Refs struct {
	msgindex.File
	Blob Blob `json:"blob"`
}

// MessageRange holds the messages of the log entries [Lo, Hi) that were still needed when the range was copied. A message never
// becomes needed again, so the range also serves all later backups. It lacks the messages that no replica could supply.
type MessageRange struct {
	Lo   uint64 `json:"lo"`
	Hi   uint64 `json:"hi"`
	Blob Blob   `json:"blob,omitempty"`
}

// Blob is a byte sequence that is stored as consecutive objects.
type Blob []Object

// Object is one file or S3 object at the Destination.
type Object struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	Sum  uint32 `json:"crc32c"`
}

func (b Blob) size() (n int64) {
	for _, o := range b {
		n += o.Size
	}
	return n
}

// objects lists all objects of the generation.
func (m *Manifest) objects() (all Blob) {
	for _, s := range m.Sets {
		all = append(append(all, s.Snapshot...), s.Log...)
		for _, r := range s.Refs {
			all = append(all, r.Blob...)
		}
		for _, p := range s.Messages {
			all = append(all, p.Blob...)
		}
	}
	return all
}

// Size returns the total size of the generation's objects, in bytes.
func (m *Manifest) Size() int64 { return m.objects().size() }

// set returns the copy of a set, or nil if the manifest has none.
func (m *Manifest) set(id api.SetID) *Set {
	for i := range m.Sets {
		if m.Sets[i].ID == id {
			return &m.Sets[i]
		}
	}
	return nil
}

// Incomplete returns an error if the generation lacks sets or messages.
func (m *Manifest) Incomplete() error {
	if m.partial() {
		return fmt.Errorf("generation %d is partial: it lacks %s, which did not answer. It has the other sets, "+
			"and is used only with --generation %[1]d", m.Generation, nameSets(m.MissingSets))
	}
	if m.Missing == 0 {
		return nil
	}
	return fmt.Errorf("generation %d lacks %d messages, which were missing or damaged on every replica. Its other data "+
		"can be restored, and an older generation may have the messages: see cmq backup list and cmq doctor",
		m.Generation, m.Missing)
}

// restorable returns an error if the manifest shows that this program cannot restore the generation.
func (m *Manifest) restorable() error {
	if m.Level > api.NewestLevel {
		return fmt.Errorf("the backup has feature level %d, and this version supports levels up to %d: use a newer cmq", m.Level, api.NewestLevel)
	}
	if len(m.Sets) == 0 || m.Sets[0].ID != api.ControllerSet {
		return fmt.Errorf("the manifest of generation %d is damaged: it lacks set %d, which holds the metadata", m.Generation, api.ControllerSet)
	}
	return nil
}

// read reads one manifest. It fails with fs.ErrNotExist if there is none, with a *DamageError if it cannot be parsed, and
// with a *KeyError if it needs another key.
func read(ctx context.Context, from Destination, name string) (*Manifest, error) {
	data, err := from.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	m := new(Manifest)
	if err := json.Unmarshal(data, m); err != nil {
		return nil, &DamageError{name, err.Error()}
	}
	if m.Format < format {
		return nil, &DamageError{name, "it has no format version"}
	}
	if m.Format == encryptedFormat && m.Key != "" { // an envelope
		return nil, &KeyError{Place: from.String(), Manifest: name, Needed: m.Key}
	}
	if m.Format != format {
		return nil, errNewerFormat(from, name, m.Format)
	}
	if err := m.check(name); err != nil {
		return nil, err
	}
	return m, nil
}

func errNewerFormat(from Destination, name string, version int) error {
	return fmt.Errorf("%s in %s has format version %d, which this program does not support: use a newer cmq", name, from, version)
}

// check rejects a manifest with names that would lead outside the destination or the set's directory.
func (m *Manifest) check(file string) (err error) {
	see := func(name string, ok bool) {
		if !ok {
			err = &DamageError{file, fmt.Sprintf("%q is not a valid object name in a backup", name)}
		}
	}
	for _, o := range m.objects() {
		see(o.Name, fs.ValidPath(o.Name))
	}
	for i := range m.Sets {
		for _, r := range m.Sets[i].Refs {
			see(r.Name, fs.ValidPath(r.Name) && path.Base(r.Name) == r.Name)
		}
	}
	return err
}

func (m *Manifest) write(ctx context.Context, to Destination, name string) error {
	data, err := json.MarshalIndent(m, "", " ")
	if err != nil {
		return err
	}
	return to.Put(ctx, name, append(data, '\n'))
}

// DamageError reports an object that is missing or differs from what was written.
type DamageError struct {
	Object string
	Reason string
}

func (e *DamageError) Error() string { return fmt.Sprintf("%s is damaged: %s", e.Object, e.Reason) }

// get reads an object and checks its size and checksum.
func get(ctx context.Context, from Destination, o Object) ([]byte, error) {
	data, err := from.Get(ctx, o.Name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, &DamageError{o.Name, "it is missing"}
	case err != nil:
		return nil, err
	case int64(len(data)) != o.Size:
		return nil, &DamageError{o.Name, fmt.Sprintf("it has %d bytes instead of %d", len(data), o.Size)}
	case codec.Checksum(data) != o.Sum:
		return nil, &DamageError{o.Name, "its checksum is wrong"}
	}
	return data, nil
}

// getAll reads all bytes of a blob.
func getAll(ctx context.Context, from Destination, b Blob) ([]byte, error) {
	all := make([]byte, 0, b.size())
	for _, o := range b {
		data, err := get(ctx, from, o)
		if err != nil {
			return nil, err
		}
		all = append(all, data...)
	}
	return all, nil
}

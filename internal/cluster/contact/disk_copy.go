package contact

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// The pause between two writes grows with the file, which limits them to 100 KB a second. A revocation does not wait.
const (
	minWritePause     = time.Second
	writePausePerByte = 10 * time.Microsecond
)

// DiskCopyConfig is what a DiskCopy needs.
type DiskCopyConfig struct {
	FS       vfs.FS // encrypts if the node has storage keys
	DataDir  string
	Identity *datadir.IdentityStore
	Metadata *controller.MetadataCache
	Clock    clock.Clock
	Logger   *slog.Logger
}

// DiskCopy keeps the node's newest metadata in a file. With it, the node can start while set 0 is lost, and does not
// forget a revocation that it has acknowledged. It is safe for concurrent use.
//
//	cluster ID u64, little endian | snapshot of meta.State | checksum of both, see codec.AppendChecksum
type DiskCopy struct {
	cfg    DiskCopyConfig
	name   string
	urgent chan struct{} // capacity 1; ends the pause between two writes

	mu        sync.Mutex
	cluster   datadir.Number // from which the node's table comes; 0 until the node is a member
	version   uint64         // the file has this version, or there is no file
	expedited uint64
	pending   bool // the file has been removed, and is still to be written
	forgot    bool // see Forgot; there is no file meanwhile, so that the next start finds the same
}

// NewDiskCopy returns a DiskCopy that has read nothing yet.
func NewDiskCopy(cfg DiskCopyConfig) *DiskCopy {
	name := datadir.MetadataCopy(cfg.DataDir)
	return &DiskCopy{cfg: cfg, name: name, urgent: make(chan struct{}, 1), cluster: cfg.Identity.Load().ID}
}

// Load publishes the file's metadata, unless the file is damaged, or from before a recovery or a restore. Call it before
// the other methods.
func (d *DiskCopy) Load() {
	data, err := vfs.ReadFile(d.cfg.FS, d.name)
	if err == nil {
		err = d.publish(data)
	}
	d.forgot = err != nil && d.cluster != 0
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.cfg.Logger.Warn("this node's copy of the metadata cannot be read, and is fetched again", "file", d.name, "error", err)
	}
}

// ReadDiskCopy returns the metadata in a directory that another process may be using. The table is empty if the copy is
// missing, unreadable or of another cluster.
func ReadDiskCopy(fsys vfs.FS, dir string, cluster datadir.Number) *meta.Table {
	d := &DiskCopy{cfg: DiskCopyConfig{Metadata: controller.NewMetadataCache()}, cluster: cluster}
	data, err := vfs.ReadFile(fsys, datadir.MetadataCopy(dir))
	if err == nil {
		_ = d.publish(data) // an error leaves the table empty
	}
	return d.cfg.Metadata.Table()
}

func (d *DiskCopy) publish(data []byte) error {
	const idSize, checksumSize = 8, 4
	end := len(data) - checksumSize
	if end < idSize || !codec.HasChecksum(data) {
		return errors.New("wrong checksum")
	}
	if datadir.Number(binary.LittleEndian.Uint64(data)) != d.cluster {
		return nil
	}
	return d.cfg.Metadata.PutSnapshot(data[idSize:end])
}

// Version returns the newest version that this process has stored.
func (d *DiskCopy) Version() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.version
}

// Forgot reports whether the node may have forgotten a revocation that it has acknowledged: it has restarted without a
// readable file, and has not heard from a leader of set 0 since.
func (d *DiskCopy) Forgot() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.forgot
}

// NoteCurrent records that the node's table has all changes from before the start of this process.
func (d *DiskCopy) NoteCurrent() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.forgot = false
	wake.Signal(d.urgent)
}

// Expedite has a version stored as soon as the node has it.
func (d *DiskCopy) Expedite(version uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if version > d.version {
		d.expedited = max(d.expedited, version)
		wake.Signal(d.urgent)
	}
}

// FromFormerCluster reports whether the node has joined a recovered cluster, and still has the table from before. That
// table may have changes that the recovery has lost, so it must reach neither the disk nor a peer.
func (d *DiskCopy) FromFormerCluster() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	id := d.cfg.Identity.Load().ID
	if d.cluster == 0 {
		d.cluster = id
	}
	return d.cluster != id
}

// Reset records that the node's table now comes from its current cluster.
func (d *DiskCopy) Reset() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cluster, d.version, d.expedited = d.cfg.Identity.Load().ID, 0, 0
	wake.Signal(d.urgent)
}

// Run stores the changes of the metadata, the last time when ctx ends.
func (d *DiskCopy) Run(ctx context.Context) {
	for ctx.Err() == nil {
		changed := d.cfg.Metadata.Changed()
		if pause := d.store(); pause > 0 {
			clock.Wait(ctx, clock.RealOf(d.cfg.Clock), pause, d.urgent)
			continue
		}
		select {
		case <-changed:
		case <-d.urgent:
		case <-ctx.Done():
		}
	}
	d.store()
}

// store writes the table if it has changed, and returns the pause before the next write.
//
// A full disk must not prevent a revocation. So if the write fails, the outdated file is removed. That counts as stored,
// because of Forgot. If the file cannot be removed either, the node acknowledges nothing.
func (d *DiskCopy) store() (pause time.Duration) {
	cluster := d.cfg.Identity.Load().ID
	if d.FromFormerCluster() {
		return 0
	}
	d.mu.Lock()
	stored, pending, forgot := d.version, d.pending, d.forgot
	d.mu.Unlock()
	table := d.cfg.Metadata.Table()
	if table.Version() <= stored && (!pending || forgot) {
		return 0
	}
	needed, written := len(table.Nodes()) > 1, false // a single node has all of set 0
	if needed && !forgot {
		var err error
		pause, err = d.write(cluster, table)
		written = err == nil
		if err != nil {
			d.cfg.Logger.Debug("this node's copy of the metadata cannot be written", "file", d.name, "error", err)
		}
	}
	if !needed {
		_ = d.cfg.FS.Remove(d.name) // there may be none
	} else if !written && !d.remove() {
		return max(pause, minWritePause)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cluster == cluster {
		d.version, d.pending = table.Version(), needed && !written
	}
	if d.expedited > d.version && table.Version() > stored {
		return 0
	}
	return pause
}

// remove reports whether the file is gone, even after a power failure.
func (d *DiskCopy) remove() bool {
	err := d.cfg.FS.Remove(d.name)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = d.cfg.FS.SyncDir(filepath.Dir(d.name))
	}
	return err == nil || errors.Is(err, fs.ErrNotExist)
}

func (d *DiskCopy) write(cluster datadir.Number, table *meta.Table) (pause time.Duration, err error) {
	data := append(binary.LittleEndian.AppendUint64(nil, uint64(cluster)), table.Encode()...)
	err = vfs.MakeDirs(d.cfg.FS, filepath.Dir(d.name))
	if err == nil {
		err = vfs.WriteFile(d.cfg.FS, d.name, codec.AppendChecksum(data, 0))
	}
	return max(minWritePause, time.Duration(len(data))*writePausePerByte), err
}

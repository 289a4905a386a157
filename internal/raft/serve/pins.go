package serve

import (
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Pins keeps snapshots and their files from being deleted while they are downloaded. Each requester pins the snapshot that it asked
// for last.
type Pins map[RequesterID]*Pin

// RequesterID identifies the downloader of a snapshot. For a replica it is the node id, and for a backup it is a number that no node
// has. A backup also pins messages, because it does not follow the log, and the set keeps deleting messages meanwhile.
type RequesterID uint64

// IsBackup reports whether the requester is a backup and not a replica.
func (w RequesterID) IsBackup() bool { return w >= 1<<63 }

// Pin is one pinned snapshot.
type Pin struct {
	Index    uint64
	LastUsed time.Duration // time of the requester's latest request
	pinned   store.Pinned
	data     []byte // the snapshot's bytes
	Release  func()

	// The remaining fields are for backups. Only the replica's loop uses OnFullDisk.
	OnFullDisk bool // the disk has been full ever since the pin was granted
	files      []msgindex.File
	lists      lists
}

// Put stores the requester's pin and releases its previous pin.
func (p *Pins) Put(requester RequesterID, x *Pin, now clock.Reading) {
	if *p == nil {
		*p = make(Pins)
	}
	if old := (*p)[requester]; old != nil {
		old.Release()
	}
	x.LastUsed = now.Mono
	(*p)[requester] = x
}

// Touch records a request, which postpones the expiry of the requester's pin.
func (p Pins) Touch(requester RequesterID, now clock.Reading) {
	if x := p[requester]; x != nil {
		x.LastUsed = now.Mono
	}
}

// Get returns the requester's pin, or nil if the requester has not pinned the snapshot with this index.
func (p Pins) Get(requester RequesterID, index uint64) *Pin {
	if x := p[requester]; x != nil && x.Index == index {
		return x
	}
	return nil
}

// Expire releases the pins that were not used for PinExpiry.
func (p Pins) Expire(now clock.Reading) {
	for requester, x := range p {
		if now.Mono-x.LastUsed > PinExpiry {
			delete(p, requester)
			x.Release()
		}
	}
}

// Drop releases a pin, unless that has happened already.
func (p Pins) Drop(x *Pin) {
	for requester, held := range p {
		if held == x {
			delete(p, requester)
			x.Release()
		}
	}
}

// HasBackup reports whether a backup holds a pin. Deleted messages must then stay on disk.
func (p Pins) HasBackup() bool {
	for requester := range p {
		if requester.IsBackup() {
			return true
		}
	}
	return false
}

// Backups visits the pins of backups. The caller may drop them meanwhile.
func (p Pins) Backups(yield func(RequesterID, *Pin) bool) {
	for requester, x := range p {
		if requester.IsBackup() && !yield(requester, x) {
			return
		}
	}
}

// LowestIndex returns the first log index that a requester will need after its snapshot.
func (p Pins) LowestIndex() uint64 {
	low := uint64(1<<64 - 1)
	for _, x := range p {
		low = min(low, x.Index+1)
	}
	return low
}

// NewPin pins a snapshot and fills in its manifest in a. It returns nil if the snapshot is gone or unreadable.
func NewPin(st *store.Store, index uint64, a *fetch.Response) *Pin {
	pinned, release, ok := st.Pin(index)
	if !ok {
		return nil
	}
	snapshot, err := pinned.Load()
	if err != nil {
		release()
		return nil
	}
	x := &Pin{Index: index, pinned: pinned, data: snapshot.Data(), Release: release, files: snapshot.Refs}
	a.Verdict, a.Index, a.Term, a.Conf, a.Size, a.Sum, a.Files = fetch.Found, snapshot.Index, snapshot.Term, snapshot.ConfState, uint64(len(x.data)), store.SnapshotSum(x.data), snapshot.Refs
	return x
}

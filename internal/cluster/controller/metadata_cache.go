package controller

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/core/meta"
)

// MetadataCache publishes this node's newest metadata table to all its goroutines, and notifies them of changes. Reading takes no
// lock.
type MetadataCache struct {
	mu      sync.Mutex // serializes writers
	current atomic.Pointer[cacheEntry]
}

// cacheEntry is the published content of a MetadataCache. It is immutable.
type cacheEntry struct {
	table    *meta.Table
	leading  bool          // this node's replica leads set 0
	replaced chan struct{} // closed when a newer entry is published
}

// NewMetadataCache returns a cache that holds the table of a cluster that is not bootstrapped.
func NewMetadataCache() *MetadataCache {
	b := &MetadataCache{}
	b.current.Store(&cacheEntry{table: meta.New().Table(), replaced: make(chan struct{})})
	return b
}

// Table returns the newest table.
func (b *MetadataCache) Table() *meta.Table { return b.current.Load().table }

// Changed returns a channel that is closed when a newer table is published, or when this node gains or loses the leadership of set
// 0. To miss no change, call Changed before reading the cache.
func (b *MetadataCache) Changed() <-chan struct{} { return b.current.Load().replaced }

// Leading reports whether this node's replica leads set 0.
func (b *MetadataCache) Leading() bool { return b.current.Load().leading }

// Wait returns the first table whose version is at least the given one, or the context's error.
func (b *MetadataCache) Wait(ctx context.Context, version uint64) (*meta.Table, error) {
	for {
		n := b.current.Load()
		if n.table.Version() >= version {
			return n.table, nil
		}
		select {
		case <-n.replaced:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// PutSnapshot publishes an encoded table of this cluster, unless the cache already has the same or a newer version.
func (b *MetadataCache) PutSnapshot(snapshot []byte) error {
	state, err := meta.DecodeState(snapshot)
	if err == nil {
		b.put(state.Table())
	}
	return err
}

// put publishes the table, unless the cache already has the same or a newer version.
func (b *MetadataCache) put(table *meta.Table) {
	b.replace(func(n *cacheEntry) bool {
		newer := table.Version() > n.table.Version()
		n.table = table
		return newer
	})
}

func (b *MetadataCache) setLeading(leading bool) {
	b.replace(func(n *cacheEntry) bool {
		changed := n.leading != leading
		n.leading = leading
		return changed
	})
}

// replace calls change on a copy of the current entry, and publishes the copy if change returns true.
func (b *MetadataCache) replace(change func(*cacheEntry) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old := b.current.Load()
	next := &cacheEntry{table: old.table, leading: old.leading, replaced: make(chan struct{})}
	if change(next) {
		b.current.Store(next)
		close(old.replaced)
	}
}

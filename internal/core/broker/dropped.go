package broker

import (
	"encoding/binary"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// dropped holds the tombstones of dropped shards. A late OpenShard, from a partitioned node or a retry, must not recreate a shard,
// or a queue that the metadata does not know would accept messages.
//
// Such a request is late by seconds, or by as long as a machine was frozen. From featureTombstoneCleanup on, a tombstone is
// therefore forgotten after one to two tombstonePeriods. All tombstones of a period are dropped together, without a scan.
type dropped struct {
	recent  ShardSet
	earlier ShardSet // from the previous period
	since   int64    // start of the current period; 0: tombstones are kept forever
}

// tombstonePeriod is a week, in milliseconds.
const tombstonePeriod = 7 * 24 * 3600 * 1000

// rotate begins a new period if the current one is over, and reports whether it did. It runs before the operations of each batch.
func (d *dropped) rotate(now int64) bool {
	if d.since != 0 && now-d.since < tombstonePeriod {
		return false
	}
	if d.since != 0 {
		d.recent, d.earlier = ShardSet{}, d.recent
	}
	d.since = now
	return true
}

func (d *dropped) add(id api.ShardID) { d.recent.Insert(id) }

func (d *dropped) remove(id api.ShardID) {
	d.recent.Delete(id)
	d.earlier.Delete(id)
}

func (d *dropped) has(id api.ShardID) bool { return d.recent.Contains(id) || d.earlier.Contains(id) }

func (d *dropped) copy() *dropped { return &dropped{*d.recent.Copy(), *d.earlier.Copy(), d.since} }

// append encodes the tombstones. Feature levels that keep them forever have no periods.
func (d *dropped) append(buf []byte, level api.SetLevel) []byte {
	buf = appendIDs(buf, &d.recent)
	if level < featureTombstoneCleanup {
		return buf
	}
	return appendIDs(codec.AppendInt(buf, d.since), &d.earlier)
}

func readDropped(r *codec.Reader, level api.SetLevel) *dropped {
	d := &dropped{}
	readIDs(r, &d.recent)
	if level >= featureTombstoneCleanup {
		d.since = r.Int()
		readIDs(r, &d.earlier)
	}
	return d
}

func appendIDs(buf []byte, ids *ShardSet) []byte {
	buf = binary.AppendUvarint(buf, uint64(ids.Len()))
	last := api.ShardID(0)
	ids.Scan(func(id api.ShardID) bool {
		buf = binary.AppendUvarint(buf, uint64(id-last))
		last = id
		return true
	})
	return buf
}

func readIDs(r *codec.Reader, ids *ShardSet) {
	last := api.ShardID(0)
	for n, i := r.Count(1), 0; i < n; i++ {
		last = readID(r, last, i)
		ids.Insert(last)
	}
}

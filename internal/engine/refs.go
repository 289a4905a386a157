package engine

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Runs implements maintain.References.
func (m *Machine) Runs(key msgindex.Key, lo, hi uint64, limit int) (runs []msgindex.Run, err error) {
	return m.refs.Load().Readable(key, lo, hi, limit)
}

// WreckRefs implements maintain.References.
func (m *Machine) WreckRefs(key msgindex.Key, lo, hi uint64, limit int) []byte {
	return m.refs.Load().DamagedBlocks(key, lo, hi, limit)
}

// VerifyRefs implements maintain.References.
func (m *Machine) VerifyRefs(throttle func(bytes int) error, report func(key msgindex.Key, lo, hi uint64)) error {
	return m.refs.Load().Verify(throttle, func(d *msgindex.DamageError) {
		m.cfg.Logger.Warn("the message index is damaged", "set", m.cfg.Set, "err", d)
		if d.Key == d.Last {
			report(d.Key, d.Lo, d.Hi)
			return
		}
		for _, k := range m.lanesBetween(d.Key, d.Last) {
			lo, hi := uint64(0), uint64(math.MaxUint64)
			if k == d.Key {
				lo = d.Lo
			}
			if k == d.Last {
				hi = d.Hi
			}
			report(k, lo, hi)
		}
	})
}

// lanesBetween lists the existing lanes from first to last, inclusive. It must be called off the loop.
func (m *Machine) lanesBetween(first, last msgindex.Key) (keys []msgindex.Key) {
	m.cfg.Exec(func() {
		m.b.Shards(func(id api.ShardID) bool {
			shard := uint64(id)
			if shard < first.Shard || shard > last.Shard {
				return shard < first.Shard
			}
			from := int64(0)
			if shard == first.Shard {
				from = first.Lane
			}
			m.b.LanesFrom(id, from, func(l broker.LaneInfo) bool {
				if shard == last.Shard && l.Lane > last.Lane {
					return false
				}
				keys = append(keys, msgindex.Key{Shard: shard, Lane: l.Lane})
				return true
			})
			return true
		})
	})
	return keys
}

// RepairRefs implements maintain.References.
func (m *Machine) RepairRefs(key msgindex.Key, lo, hi uint64, runs []msgindex.Run) {
	m.refs.Load().Repair(key, lo, hi, runs)
}

// SalvageRefs implements maintain.References.
func (m *Machine) SalvageRefs(key msgindex.Key, lo, hi uint64, runs []msgindex.Run, wrecks [][]byte) error {
	return m.refs.Load().Salvage(key, lo, hi, runs, wrecks)
}

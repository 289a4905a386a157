package history

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// Key identifies a subject. Queues are identified by id, so a new queue with an old name starts with an empty history.
type Key uint64

const (
	accountKeys Key = 1 << 60
	nodeKeys    Key = 2 << 60

	// ClusterKey is the key of the cluster.
	ClusterKey Key = 3 << 60
)

// QueueKey is the key of a queue or a subscription; they draw their ids from one sequence.
func QueueKey[ID api.QueueID | api.SubscriptionID](id ID) Key { return Key(id) }

// AccountKey is the key of the account with this number, which may be too long for an integer.
func AccountKey(number string) Key { return accountKeys | Key(xxhash.Sum64String(number)>>4) }

// NodeKey is the key of a node.
func NodeKey(id api.NodeID) Key { return nodeKeys | Key(id) }

// Mask is a set of metrics, one bit each.
type Mask uint64

const (
	// AllMetrics has every metric.
	AllMetrics Mask = 1<<api.MetricEnd - 2
	// leftOut uses bit 0, which no metric has. It marks a row whose samples were dropped because of the limit on queues.
	leftOut Mask = 1
)

// Has reports whether the metric is in the set.
func (s Mask) Has(m api.Metric) bool { return s&(1<<m) != 0 }

// Row is the metrics of one subject. A queue or an account without a row has only zeros.
type Row struct {
	Key     Key
	Unknown Mask                   // metrics that could not be measured
	Values  [api.MetricEnd]float64 // never negative; a countdown is 0 while it is not running
}

// OthersLeftOut returns the row that makes a sample incomplete: a queue without a row counts as left out, not as idle. It must be the
// first row. Its key, 0, belongs to no subject.
func OthersLeftOut() *Row { return &Row{Unknown: AllMetrics | leftOut} }

// Idle reports whether the row can be omitted, because a missing row means the same.
func (r *Row) Idle() bool { return r.Key < nodeKeys && *r == Row{Key: r.Key} }

// scales turn values into the integers that are stored. One message in half an hour still shows as a rate.
var scales = func() (all [api.MetricEnd]float64) {
	for m := range api.MetricEnd {
		all[m] = cmp.Or(map[api.Unit]float64{api.UnitPerSecond: 1e4, api.UnitSeconds: 1e3}[m.Info().Unit], 1)
	}
	all[api.MetricSync] = 1e6
	return all
}()

// Append encodes the row, all as uvarints:
//
//	key | unknown metrics | metrics that are not zero | their scaled values
func (r *Row) Append(b []byte) []byte {
	var present Mask
	for m := range api.MetricEnd {
		if r.Values[m] > 0 && !r.Unknown.Has(m) {
			present |= 1 << m
		}
	}
	b = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(b, uint64(r.Key)), uint64(r.Unknown)), uint64(present))
	for m := range api.MetricEnd {
		if present.Has(m) {
			b = binary.AppendUvarint(b, uint64(math.Round(r.Values[m]*scales[m])))
		}
	}
	return b
}

// Read decodes what Append wrote. It skips the metrics of later releases.
func (r *Row) Read(from *codec.Reader) {
	*r = Row{Key: Key(from.Uvarint()), Unknown: Mask(from.Uvarint())}
	for present := from.Uvarint(); present != 0; present &= present - 1 {
		if m, v := bits.TrailingZeros64(present), from.Uvarint(); m < len(r.Values) {
			r.Values[m] = float64(v) / scales[m]
		}
	}
}

// Size ranks queues when not all can be kept. It counts the stored messages and the traffic of a minute.
func (r *Row) Size() float64 {
	v := &r.Values
	return v[api.MetricActive] + v[api.MetricLocked] + v[api.MetricDelayed] + 60*(v[api.MetricIn]+v[api.MetricReceived])
}

// limitQueues keeps the values of the busiest and deepest queues and marks the others as left out.
func limitQueues(rows []*Row, limit int) {
	queues := slices.DeleteFunc(slices.Clone(rows), func(r *Row) bool { return r.Key >= accountKeys })
	if len(queues) <= limit {
		return
	}
	slices.SortFunc(queues, func(a, b *Row) int { return cmp.Or(cmp.Compare(b.Size(), a.Size()), cmp.Compare(a.Key, b.Key)) })
	for _, r := range queues[limit:] {
		*r = Row{Key: r.Key, Unknown: AllMetrics | leftOut}
	}
}

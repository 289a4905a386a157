package command

import (
	"cmp"

	"github.com/cespare/xxhash/v2"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// SpecSum returns a checksum of a shard's id, version and settings. Nodes of different releases compare these sums.
// They leave out what SetShard cannot change, so every difference in them can be repaired.
func SpecSum(shard api.ShardID, spec api.OpenShard) uint64 {
	spec.Attributes.MaxInFlight = cmp.Or(spec.Attributes.MaxInFlight, api.DefaultMaxInFlight)
	spec.Attributes.Groups.FIFO = false
	var filter api.Subscriber
	if spec.Subscriber != nil {
		filter = *spec.Subscriber
		filter.Topic, filter.Forward = 0, false
	}
	f := codec.Writer(make([]byte, 0, 64))
	codec.Uint(&f, &shard)
	codec.Uint(&f, &spec.Version)
	Attributes(&f, &spec.Attributes)
	Subscriber(&f, new(&filter))
	return xxhash.Sum64(f.Out)
}

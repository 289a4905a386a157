package broker

import (
	"testing"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/sorted"
	"github.com/opencmq/cmq/test/golden"
)

// TestBytesOfSites covers the part of a snapshot that a queue or topic has only when it is replicated to another site.
func TestBytesOfSites(t *testing.T) {
	mark := func(n uint64) api.ReplicationPosition {
		return api.ReplicationPosition{FailoverEpoch: 1, Number: n, Messages: n + 1, Bytes: n + 2}
	}
	s := ownership{
		id: 2, role: Demoted, epoch: 3,
		mirror: mirrorState{position: mark(4), mode: api.SiteWait, lastSwitch: 7, handedOver: true, inSyncSince: 8, waitEndedAt: 9, last: newestIDs{10, 11}},
		local: localMirrorState{
			offset: -12, handOverUnacked: true, reported: true, promised: mark(13), forkPosition: mark(16), lagPosition: mark(19), seed: 22, demotedTo: 23, lagSince: 24,
			forkLast: newestIDs{25, 26}, forkSnapshot: []byte{27},
		},
	}
	f := codec.Writer(nil)
	s.fields(&f)
	golden.Bytes(t, "replication state of a queue or topic", featureSites, f.Out)
}

func TestBytesOfForkReleases(t *testing.T) {
	all := new(ownerships)
	states := []localMirrorState{{forkSnapshot: []byte{1}, forkReleased: true}, {}, {forkSnapshot: []byte{1}}}
	for i, local := range states {
		one := &ownership{id: api.ShardID(i + 1), role: Active, local: local}
		one.mirror.position.Number = 1
		sorted.AsMap(all).Set(one.id, one)
	}
	golden.Bytes(t, "released fork points", featureForkRelease, codec.Append(nil, fieldsOfForkReleases, all))
}

func TestBytesOfUsage(t *testing.T) {
	counts := api.Counts{Requests: 4, In: 5, InBytes: 6, Out: 7, OutBytes: 8, Deleted: 9, ByteSeconds: 10}
	golden.Bytes(t, "usage record", featureUsageMetering, encodeMetered(1, api.AppendMetered(nil, &api.Metered{Shard: 2, Hour: 3, Counts: counts})))
}

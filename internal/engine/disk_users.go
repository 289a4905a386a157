package engine

import (
	"cmp"
	"maps"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

const (
	// maxDiskUsers limits each list of DiskUsers: the queues and topics, the subscriptions of a topic, and the queues
	// whose deliveries wait.
	maxDiskUsers = 5
	// minDiskUse is the size in bytes below which deleting a backlog is not worth advising.
	minDiskUse = 1 << 20
	// deliveryRetrySpan is the time in milliseconds within which the source of a refused delivery tries again.
	deliveryRetrySpan = 15_000
)

// DiskUser is a shard of a queue or a subscription, with what it keeps on disk.
type DiskUser struct {
	Shard api.ShardID
	broker.Holding
	DeliveriesWait bool  // it has just refused a delivery for lack of space
	Leaving        int64 // the part of Messages that is dead-lettered or moved, and has not reached the other queue
}

// DiskUsers lists the largest users of the set's disks, and then other shards whose deliveries wait. The subscriptions of a
// topic share their messages, so they are listed together, at the rank of the largest. It visits all shards.
func (m *Machine) DiskUsers() (list []DiskUser) {
	var waiting []DiskUser
	units := make(map[api.ShardID][]DiskUser)
	for id := range m.b.Shards {
		refusedAt, refused := m.refusedDeliveries[id]
		u := DiskUser{Shard: id, Holding: m.b.Holding(id, m.now)}
		u.DeliveriesWait = refused && m.now-refusedAt < deliveryRetrySpan
		if !m.isOutbox(id) { // an outbox has its whole backlog on the transfer list
			u.Leaving = m.b.TransferCount(id)
		}
		switch sub := m.b.Subscriber(id); {
		case id.Internal():
		case u.Bytes >= minDiskUse && sub != nil:
			units[sub.Topic] = append(units[sub.Topic], u)
		case u.Bytes >= minDiskUse:
			units[id] = []DiskUser{u}
		}
		if u.DeliveriesWait {
			waiting = append(waiting, u)
		}
	}
	largestFirst := func(a, b DiskUser) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Shard, b.Shard)) }
	ranked := slices.Collect(maps.Values(units))
	for _, unit := range ranked {
		slices.SortFunc(unit, largestFirst)
	}
	slices.SortFunc(ranked, func(a, b []DiskUser) int { return largestFirst(a[0], b[0]) })
	for _, unit := range ranked[:min(len(ranked), maxDiskUsers)] {
		list = append(list, unit[:min(len(unit), maxDiskUsers)]...)
	}
	waiting = slices.DeleteFunc(waiting, func(u DiskUser) bool { return slices.Contains(list, u) })
	slices.SortFunc(waiting, largestFirst)
	return append(list, waiting[:min(len(waiting), maxDiskUsers)]...)
}

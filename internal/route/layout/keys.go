package layout

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// SendPart lists the messages of a send that one shard stores.
type SendPart struct {
	Shard   api.Shard
	Indexes []int // of the messages in the send, ascending
}

// DivideSend assigns each message of a send to its shard, in a queue that is sharded by key. turn counts sends, and chooses the shard
// for the messages that may go to any shard.
func DivideSend(q *api.Queue, send *api.Send, turn uint64) (parts []SendPart) {
	for i := range send.Bodies {
		var keys api.KeyHashes
		if i < len(send.Attributes) {
			keys = send.Attributes[i].Hashes()
		}
		shard := shardForKeys(q, keys, turn)
		at := slices.IndexFunc(parts, func(p SendPart) bool { return p.Shard == shard })
		if at < 0 {
			at, parts = len(parts), append(parts, SendPart{Shard: shard})
		}
		parts[at].Indexes = append(parts[at].Indexes, i)
	}
	return parts
}

// shardForKeys chooses the shard so that it has all messages of a group that is ordered or limited, and all messages that may be
// duplicates of each other. A queue whose deduplication spans groups has neither order nor a limit per group.
//
// Stored messages and deduplication ids depend on this function, so its results must never change.
func shardForKeys(q *api.Queue, keys api.KeyHashes, turn uint64) api.Shard {
	a, n := &q.Attributes, uint64(len(q.Shards))
	switch {
	case a.Groups.FIFO, keys.Group.Hash() != 0 && !a.Dedup.SpansGroups():
		return q.ShardForGroup(keys.Group)
	case keys.Dedup != api.DedupHash{}:
		return q.Shards[keys.Dedup[0]%n]
	}
	return q.Shards[turn%n]
}

func onlyShard(parts []SendPart) []api.Shard {
	if len(parts) != 1 {
		return nil
	}
	return []api.Shard{parts[0].Shard}
}

// Of returns a send with only the part's messages.
func (p *SendPart) Of(send *api.Send) *api.Send {
	part := *send
	part.Bodies, part.Attributes, part.Delays = api.Pick(send.Bodies, p.Indexes), api.Pick(send.Attributes, p.Indexes), api.Pick(send.Delays, p.Indexes)
	return &part
}

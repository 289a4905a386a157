package engine

import (
	"maps"

	"github.com/opencmq/cmq/internal/api"
)

// Replies share a leader's narrow link with its entries. A full batch of large messages could time out on every attempt,
// for as long as producers fill the link. So while the leader refuses a shard's sends, its receives get smaller batches.
const (
	// A batch holds as many bytes as replyEntries entries. That is more than is stored while one receive is committed, so
	// a single consumer can still keep up.
	replyEntries = 4
	// batchLimitFor is how many milliseconds a limit lasts.
	batchLimitFor = 10_000
)

type batchLimit struct {
	messages int
	until    int64
}

// batchLimits has the shards whose sends were recently refused behind a narrow link.
type batchLimits map[api.ShardID]batchLimit

// noteRefusal estimates the size of a shard's messages from a refused call. The leader does not know the sizes of the
// stored messages before it has locked them.
func (b batchLimits) noteRefusal(c *Call, entryLimit int, now int64) {
	send, ok := c.req.Call.(*api.Send)
	if !ok || entryLimit >= fifoCost {
		return
	}
	old, known := b[c.req.Shard]
	if !known {
		maps.DeleteFunc(b, func(_ api.ShardID, l batchLimit) bool { return l.until <= now })
	}
	messages := max(1, replyEntries*entryLimit*len(send.Bodies)/c.size)
	if old.until <= now || messages <= old.messages {
		b[c.req.Shard] = batchLimit{messages, now + batchLimitFor}
	}
}

// apply returns the receive to execute. Joined receives belong to several clients, and a repeat must get the same messages.
func (b batchLimits) apply(shard api.ShardID, call *api.Receive, now int64) *api.Receive {
	limit := b[shard]
	if limit.until <= now || call.Max <= limit.messages || call.Joined || call.Attempt != (api.DedupHash{}) {
		return call
	}
	call = new(*call)
	call.Max = limit.messages
	return call
}

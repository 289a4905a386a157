package engine

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
)

// maxHandlerErrors limits handlerErrors to a few megabytes for a set, because a text has at most api.MaxFailure bytes.
const maxHandlerErrors = 10_000

// handlerErrors remembers the latest errors that consumers have reported for messages which may become dead letters
// without another receive. A report comes before the lock ends, so the message is not on the transfer list yet.
//
// Every replica derives it from the log, so it survives a change of leader. It is not part of a snapshot. The zero
// value is empty.
type handlerErrors struct {
	texts map[api.ShardID]map[command.LaneSeq]string
	order []shardPosition // the oldest first; has every position in texts, and those of forgotten shards
}

type shardPosition struct {
	shard api.ShardID
	at    command.LaneSeq
}

// record processes an applied entry.
func (h *handlerErrors) record(b *broker.Broker, out *broker.Output) {
	events := out.Events()
	for i := range events {
		e := &events[i]
		if e.Kind != event.HandlerFailed || b.Subscriber(e.Shard) != nil { // an endpoint's response is only for traces
			continue
		}
		attributes, _, _ := b.Attributes(e.Shard)
		policy := &attributes.DeadLetter
		isLastReceive := policy.LimitsReceives() && int(e.Count) >= policy.MaxReceiveCount
		if !isLastReceive && !policy.LimitsAge() {
			continue
		}
		for n := range e.N {
			h.add(e.Shard, command.LaneSeq{Lane: e.Lane, Seq: e.Seq + n}, e.Text)
		}
	}
	// If such a shard returns, other messages may have its positions.
	for _, id := range slices.Concat(out.Dropped, out.Departed) {
		delete(h.texts, id)
	}
}

func (h *handlerErrors) add(id api.ShardID, at command.LaneSeq, text string) {
	if h.texts == nil {
		h.texts = make(map[api.ShardID]map[command.LaneSeq]string)
	}
	if h.texts[id] == nil {
		h.texts[id] = make(map[command.LaneSeq]string)
	}
	if _, known := h.texts[id][at]; !known {
		h.order = append(h.order, shardPosition{id, at})
	}
	h.texts[id][at] = text
	if len(h.order) > maxHandlerErrors {
		oldest := h.order[0]
		h.order = h.order[1:]
		delete(h.texts[oldest.shard], oldest.at)
		if len(h.texts[oldest.shard]) == 0 {
			delete(h.texts, oldest.shard)
		}
	}
}

// errorsOf returns api.TransferListInfo.PushErrors for a shard of a queue.
func (h *handlerErrors) errorsOf(id api.ShardID, dead []broker.InTransit) map[int]string {
	texts := h.texts[id]
	if texts == nil {
		return nil
	}
	errors := make(map[int]string)
	for i := range dead {
		if text, known := texts[dead[i].LaneSeq]; known {
			errors[i] = api.HandlerErrorPrefix + text
		}
	}
	return errors
}

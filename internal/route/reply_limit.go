package route

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

const (
	// narrowReplyBytes limits the messages of a reply on a narrow link. They take one second at 1 Mbit/s.
	narrowReplyBytes = 128 << 10
	// A saturated path is narrow if it needs more than narrowTransit for 1 MiB.
	narrowTransit = 3 * time.Second
	// releaseTime is how much of a lock must remain for a release. A delivery cannot be undone after its lock has ended.
	releaseTime = 500 * time.Millisecond
)

// fitToLink shortens the reply to a receive that would cross a narrow link too slowly, and time out on every attempt.
// The caller must release the surplus. These are the last messages, so each FIFO group keeps its order.
func (r *Router) fitToLink(to api.NodeID, call api.Call, reply *api.Reply) (fitted *api.Reply, surplus []api.Handle) {
	receive, ok := call.(*api.Receive)
	// Joined receives belong to several clients, and a repeat must get the same messages.
	if !ok || reply == nil || receive.Joined || receive.Attempt != (api.DedupHash{}) {
		return reply, nil
	}
	n := fittingMessages(reply.Messages)
	if n == len(reply.Messages) || !r.narrowTo(to) {
		return reply, nil
	}
	if receive.NoLock || reply.Messages[n].NextVisible.Sub(r.cfg.Clock.Now()) < releaseTime {
		return reply, nil
	}
	fitted = new(*reply)
	fitted.Messages = reply.Messages[:n]
	return fitted, api.HandlesOf(reply.Messages[n:])
}

// fittingMessages returns how many messages fit in narrowReplyBytes. The first one always does.
func fittingMessages(messages []api.Message) int {
	bytes := 0
	for i := range messages {
		bytes += len(messages[i].Body) + messages[i].Attributes.Len()
		if bytes > narrowReplyBytes && i > 0 {
			return i
		}
	}
	return len(messages)
}

// narrowTo reports whether a reply to a node must expect a narrow link. Unless that link is known to be fast, a narrow
// path to any node counts, because all paths share this node's network interface.
func (r *Router) narrowTo(node api.NodeID) (narrow bool) {
	if r.cfg.LinkState == nil {
		return false
	}
	fast, full := r.cfg.LinkState(node)
	if fast {
		return false
	}
	r.paths.Range(func(_, p any) bool {
		window := p.(*path).window
		narrow = window.Saturated() && window.Transit(1<<20) > narrowTransit
		return !narrow
	})
	return full || narrow
}

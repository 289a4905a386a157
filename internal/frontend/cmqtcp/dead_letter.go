package cmqtcp

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// deadLetter handles command 10005, an extension. It moves received messages to the dead-letter queue now.
func (c *conn) deadLetter() {
	r := c.newRequest(frontend.BatchDeadLetterMessage)
	var v deadLetterView
	refused := c.body(fieldDeadLetter, "dead_letter", &v)
	if refused == nil {
		refused = r.authorizeQueue(v.queue, v.hasQueue)
	}
	if refused == nil {
		refused = c.checkHandleCount(v.handles)
	}
	if refused == nil && len(v.reasons) > 0 && len(v.reasons) != len(v.handles) {
		refused = api.ErrParameterBatch("errors")
	}
	if refused != nil {
		r.respond(refused)
		return
	}
	handles := toHandles(v.handles)
	if c.begin(r) {
		r.start(v.call(handles), func(reply *api.Reply, err error) {
			r.settled(handles, reply, err, api.ErrDeadLetterNowPart, api.ErrDeadLetterNowBatch)
		})
	}
}

func (v *deadLetterView) call(handles []api.Handle) api.Call {
	if len(v.reasons) == 0 {
		return &api.DeadLetterNow{Handles: handles, Reason: api.TruncateReason(string(v.reason))}
	}
	return frontend.NewDeadLetterEach(handles, v.reasons)
}

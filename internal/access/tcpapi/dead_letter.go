package tcpapi

import (
	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

// deadLetter carries out command 10005, an extension: messages that were received go to the dead-letter queue now.
func (c *conn) deadLetter() {
	r := c.newRequest(access.BatchDeadLetterMessage)
	var v deadLetterView
	refused := c.body(fieldDeadLetter, "dead_letter", &v)
	if refused == nil {
		refused = r.onQueue(v.queue, v.hasQueue)
	}
	if refused == nil {
		refused = c.countHandles(v.handles)
	}
	if refused != nil {
		r.plain(refused)
		return
	}
	handles, why := handlesFrom(v.handles), cmq.Reason(string(v.why))
	if c.begin(r) {
		r.start(&cmq.GiveUp{Handles: handles, Why: why}, func(reply *cmq.Reply, err error) {
			r.settled(handles, reply, err, cmq.ErrGiveUpPart, cmq.ErrGiveUpBatch)
		})
	}
}

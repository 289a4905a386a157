package tcpapi

import (
	"time"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

// changeVisibility carries out command 10001, an extension: locks end visible_timeout from now, at once if it is 0.
// With uncounted it must be 0, and the receives are undone.
func (c *conn) changeVisibility() {
	r := c.newRequest(access.BatchChangeMessageVisibility)
	var v visibilityView
	refused := c.body(fieldChangeVisibility, "change_visibility", &v)
	if refused == nil {
		refused = r.onQueue(v.queue, v.hasQueue)
	}
	if refused == nil {
		refused = c.countHandles(v.handles)
	}
	switch {
	case refused != nil:
	case !v.hasLock:
		refused = cmq.ErrParameterMissing("visible_timeout")
	case int64(v.lock) > c.door.config.Limits.VisibilityTimeout.Max, v.undo && v.lock != 0:
		refused = cmq.ErrParameterRange("visible_timeout")
	}
	if refused != nil {
		r.plain(refused)
		return
	}
	handles, lock := handlesFrom(v.handles), time.Duration(v.lock)*time.Second
	if !c.begin(r) {
		return
	}
	var req cmq.Call = &cmq.ChangeVisibility{Handles: handles, Lock: lock}
	if v.undo {
		req = &cmq.Release{Handles: handles}
	}
	r.start(req, func(reply *cmq.Reply, err error) {
		r.settled(handles, reply, err, cmq.ErrVisibilityPart, cmq.ErrVisibilityBatch)
	})
}

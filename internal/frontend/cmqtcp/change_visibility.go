package cmqtcp

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// changeVisibility handles command 10001, an extension. The locks end visible_timeout seconds from now, or at once if the value is
// 0. With uncounted, the value must be 0, and the receives are undone.
func (c *conn) changeVisibility() {
	r := c.newRequest(frontend.BatchChangeMessageVisibility)
	var v visibilityView
	refused := c.body(fieldChangeVisibility, "change_visibility", &v)
	if refused == nil {
		refused = r.authorizeQueue(v.queue, v.hasQueue)
	}
	if refused == nil {
		refused = c.checkHandleCount(v.handles)
	}
	switch {
	case refused != nil:
	case !v.hasLock:
		refused = api.ErrParameterMissing("visible_timeout")
	case int64(v.lock) > c.server.config.Limits.VisibilityTimeout.Max, v.undo && v.lock != 0:
		refused = api.ErrParameterRange("visible_timeout")
	}
	if refused != nil {
		r.respond(refused)
		return
	}
	handles, lock := toHandles(v.handles), time.Duration(v.lock)*time.Second
	if !c.begin(r) {
		return
	}
	var req api.Call = &api.ChangeVisibility{Handles: handles, Lock: lock, Retry: v.retry}
	if v.undo {
		req = &api.Release{Handles: handles}
	}
	r.start(req, func(reply *api.Reply, err error) {
		r.settled(handles, reply, err, api.ErrVisibilityPart, api.ErrVisibilityBatch)
	})
}

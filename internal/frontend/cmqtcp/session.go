package cmqtcp

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// openSession handles command 10003, an extension. It begins a producer session, or takes over the existing session with this id.
func (c *conn) openSession() {
	r := c.newRequest(frontend.SendMessage)
	var v openView
	refused := c.body(fieldOpenSession, "open_session", &v)
	if refused == nil {
		refused = r.authorizeQueue(v.queue, v.hasQueue)
	}
	switch {
	case refused != nil:
	case !v.hasID:
		refused = api.ErrParameterMissing("session_id")
	case v.id == 0:
		refused = api.ErrParameterRange("session_id")
	}
	if refused != nil {
		r.respond(refused)
		return
	}
	if c.begin(r) {
		r.start(&api.OpenSession{ID: v.id}, r.opened)
	}
}

// opened is the Backend's callback for OpenSession. It responds with the session's epoch.
func (r *request) opened(reply *api.Reply, err error) {
	if !r.end() {
		return
	}
	defer r.answered()
	switch {
	case err != nil:
		r.refuse(err)
	case r.oneWay:
		r.respond(nil)
	default:
		if b := r.c.out.lock(); b != nil {
			b.epoch(r.conclude(nil), reply.SessionEpoch)
		}
		r.c.unlockOutbox()
	}
}

// check validates the session fields of a send.
func (v *sessionView) check() *api.Error {
	switch {
	case !v.hasID:
		return api.ErrParameterMissing("id")
	case !v.hasEpoch:
		return api.ErrParameterMissing("epoch")
	case !v.hasNumber:
		return api.ErrParameterMissing("number")
	case v.id == 0:
		return api.ErrParameterRange("id")
	case v.number == 0:
		return api.ErrParameterRange("number")
	}
	return nil
}

func (v *sessionView) session() api.Session {
	return api.Session{ID: v.id, Epoch: v.epoch, Number: v.number, Acked: v.acked, Time: v.time}
}

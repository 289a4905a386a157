package cmqtcp

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// delete handles commands 1025 and 1026.
func (c *conn) delete() {
	if c.envelope.cmd == cmdBatchDelete {
		c.batchDelete()
		return
	}
	r := c.newRequest(frontend.DeleteMessage)
	v := c.views.deletes(false)
	refused := c.body(fieldDelete, "tcp_delete_msg", v)
	if refused == nil {
		refused = r.authorizeQueue(v.queue, v.hasQueue)
	}
	if refused == nil && len(v.handles) == 0 {
		refused = api.ErrParameterMissing("receipt_handle")
	}
	if refused != nil {
		r.respond(refused)
		return
	}
	r.handle[0] = api.Handle(v.handles[0])
	if c.begin(r) {
		c.join(r)
	}
}

// deleted is the Backend's callback for a single delete.
func (r *request) deleted(reply *api.Reply, err error) {
	if !r.end() {
		return
	}
	defer r.answered()
	if err != nil {
		r.refuse(err)
		return
	}
	r.respond(reply.Errors[0])
}

// batchDelete handles command 1026. Each handle succeeds or fails individually.
func (c *conn) batchDelete() {
	r := c.newRequest(frontend.BatchDeleteMessage)
	v := c.views.deletes(true)
	refused := c.body(fieldBatchDelete, "tcp_batch_delete_msg", v)
	if refused == nil {
		refused = r.authorizeQueue(v.queue, v.hasQueue)
	}
	if refused == nil {
		refused = c.checkHandleCount(v.handles)
	}
	if refused != nil {
		r.respond(refused)
		return
	}
	handles := toHandles(v.handles)
	if c.begin(r) {
		r.start(&api.Delete{Handles: handles}, func(reply *api.Reply, err error) {
			r.settled(handles, reply, err, api.ErrDeletePart, api.ErrDeleteBatch)
		})
	}
}

// checkHandleCount refuses an empty or oversized batch. The published documentation allows 16 handles, but the protocol has no such
// limit. The limit here lets a client delete all messages of one receive at once.
func (c *conn) checkHandleCount(handles []uint64) *api.Error {
	if n := len(handles); n == 0 || n > c.server.config.Limits.ReceiveEntries {
		return api.ErrParameterBatch("receipt_handle_list")
	}
	return nil
}

func toHandles(numbers []uint64) []api.Handle {
	handles := make([]api.Handle, len(numbers))
	for i, h := range numbers {
		handles[i] = api.Handle(h)
	}
	return handles
}

// settled is the Backend's callback for a batch of handles. The result is 0 if all handles succeeded. Otherwise it is the error some
// or all, with the list of failed handles.
func (r *request) settled(handles []api.Handle, reply *api.Reply, err error, some, all *api.Error) {
	if !r.end() {
		return
	}
	defer r.answered()
	if err != nil {
		r.refuse(err)
		return
	}
	var failed []deleteFailure
	for i, e := range reply.Errors {
		if e != nil {
			failed = append(failed, deleteFailure{handles[i], e})
		}
	}
	var result *api.Error
	switch {
	case len(failed) == len(handles):
		result = all
	case len(failed) > 0:
		result = some
	}
	h := r.conclude(result)
	if r.oneWay {
		return
	}
	if b := r.c.out.lock(); b != nil {
		b.failures(h, failed)
	}
	r.c.unlockOutbox()
}

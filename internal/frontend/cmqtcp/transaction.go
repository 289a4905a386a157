package cmqtcp

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// prepare sends messages that stay invisible until they are committed. It registers the connection for queries about them.
func (c *conn) prepare(r *request, v *sendView) {
	c.server.config.Producers.Register(r.target, c.producer, c)
	interval := queryInterval(v.firstQueryInterval, c.server.config.Limits.FirstQueryInterval)
	r.start(&api.Prepare{Bodies: v.bodies, Attributes: r.attributes, Interval: interval, Origin: api.Origin{Conn: c.producer}}, r.sent)
}

// forgetProducer stops queries about prepared messages to this connection, which has closed or lost its login.
func (c *conn) forgetProducer() {
	if c.producer != 0 {
		c.server.config.Producers.Unregister(c.producer)
		c.producer = 0
	}
}

// queryInterval interprets first_query_interval, whose unit is ambiguous: the published client's default is 5000 milliseconds, but
// its example passes 5. Values below 1000 are taken as seconds. 0 selects the queue's setting.
func queryInterval(n int32, limit api.Range) time.Duration {
	maxInterval := time.Duration(limit.Max) * time.Second
	switch {
	case n <= 0:
		return 0
	case n < 1000:
		return min(time.Duration(n)*time.Second, maxInterval)
	}
	return min(time.Duration(n)*time.Millisecond, maxInterval)
}

// SendQuery implements frontend.Producer. It writes command 1042.
func (c *conn) SendQuery(queue string, id api.MsgID) bool {
	b := c.out.lock()
	if b != nil {
		c.lastQuerySeqno++
		b.query(c.lastQuerySeqno, queue, id)
	}
	c.unlockOutbox()
	return b != nil
}

// Address implements frontend.Producer.
func (c *conn) Address() string { return c.net.RemoteAddr().String() }

// confirm handles command 1041. The published client does not read the response.
func (c *conn) confirm() {
	r := c.newRequest(frontend.ConfirmTransaction)
	decisions, refused := c.checkConfirm(r)
	if refused != nil {
		r.respond(refused)
		return
	}
	r.action = frontend.SendMessage // report a failure as for a send: the error 10750 is reserved for responses with a list
	if c.begin(r) {
		c.server.config.Producers.Register(r.target, c.producer, c)
		r.start(&api.Decide{Decisions: decisions}, func(reply *api.Reply, err error) { r.decided(decisions, reply, err) })
	}
}

// checkConfirm reads and checks the body.
func (c *conn) checkConfirm(r *request) (decisions []api.Decision, refused *api.Error) {
	var v confirmView
	refused = c.body(fieldConfirm, "transaction_confirm", &v)
	if refused != nil {
		return nil, refused
	}
	refused = r.authorizeQueue(v.queue, v.hasQueue)
	if refused != nil {
		return nil, refused
	}
	if n := len(v.items); n == 0 || n > c.server.config.Limits.ReceiveEntries {
		return nil, api.ErrParameterBatch("item")
	}
	for _, item := range v.items {
		if item.state != stateCommit && item.state != stateRollback {
			return nil, api.ErrParameterRange("state")
		}
		decisions = append(decisions, api.Decision{ID: api.MsgID(item.id), Commit: item.state == stateCommit})
	}
	return decisions, nil
}

// decided responds with the result for each message. The overall result is 0 if all decisions were applied, 10750 if none was, and
// 10760 otherwise.
func (r *request) decided(decisions []api.Decision, reply *api.Reply, err error) {
	if !r.end() {
		return
	}
	defer r.answered()
	switch {
	case err != nil:
		r.refuse(err)
		return
	}
	list := make([]confirmed, len(decisions))
	failed := 0
	for i, d := range decisions {
		list[i] = confirmed{uint64(d.ID), stateRollback, reply.Errors[i]}
		if d.Commit {
			list[i].state = stateCommit
		}
		if reply.Errors[i] != nil {
			list[i].state = stateUnknown
			list[i].err = withPublishedText(reply.Errors[i])
			failed++
		}
	}
	var result *api.Error
	switch {
	case failed == len(list):
		result = api.ErrConfirm
	case failed > 0:
		result = api.ErrConfirmPart
	}
	h := r.conclude(result)
	if r.oneWay {
		return
	}
	if b := r.c.out.lock(); b != nil {
		b.confirmation(h, r.target.Name(), list)
	}
	r.c.unlockOutbox()
}

// withPublishedText gives a remembered decision the text that Tencent's clients get for every message that is not
// prepared. They ignore the reason, from which the Go SDK learns the decision.
func withPublishedText(e *api.Error) *api.Error {
	if e.Is(api.ErrNotPrepared) {
		return api.ErrNotPrepared.Variant(e.Reason, api.ErrNotPrepared.Phrase)
	}
	return e
}

package cmqtcp

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// publish handles commands 1027 and 1028. owned tells whether the frame's memory may be kept.
func (c *conn) publish(owned bool) {
	var r *request
	v := publishView{batch: c.envelope.cmd == cmdBatchPublish}
	if v.batch {
		r = c.newRequest(frontend.BatchPublishMessage)
	} else {
		r = c.newRequest(frontend.PublishMessage)
		v.bodies = r.body[:0]
	}
	publication, refused := c.checkPublish(r, &v)
	if refused == nil {
		refused = r.readAttributes(&v.lists, v.bodies)
	}
	if refused != nil {
		r.respond(refused)
		return
	}
	if !c.beginSend(r) {
		return
	}
	if !c.mayKeepFrame(r, owned) {
		copyAll(v.bodies)
	}
	publish := &api.Publish{
		Bodies: v.bodies, Attributes: r.attributes, Publication: publication, ReportUnmatched: v.allowUnmatched,
	}
	if v.session.time != 0 { // a topic has no opened sessions, and ignores their fields
		publish.Session = v.session.session()
	}
	r.start(publish, r.sent)
}

// checkPublish reads and checks the body.
func (c *conn) checkPublish(r *request, v *publishView) (p api.Publication, refused *api.Error) {
	if v.batch {
		refused = c.body(fieldBatchPublish, "tcp_batch_publish_msg", v)
	} else {
		refused = c.body(fieldPublish, "tcp_publish_msg", v)
	}
	switch {
	case refused != nil:
		return p, refused
	case !v.hasTopic:
		return p, api.ErrParameterMissing("topic_name")
	case !api.ValidTopicName(v.topic):
		return p, api.ErrTopicName
	}
	refused = r.authorize(string(v.topic))
	if refused != nil {
		return p, refused
	}
	r.size, refused = c.checkBodies(v.bodies, v.batch)
	if refused == nil && v.session.time != 0 {
		refused = v.session.check()
	}
	if refused != nil {
		return p, refused
	}
	return frontend.ReadPublication(&c.server.config.Limits, v.tags, v.key)
}

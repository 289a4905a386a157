package console

import (
	"cmp"
	"errors"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
	"github.com/opencmq/cmq/internal/core/topic"
	"github.com/opencmq/cmq/internal/frontend"
)

// publishPage is the form for publishing a message, with a preview of the matching subscriptions.
type publishPage struct {
	ID          api.MsgID // of the message that was just published
	Duplicate   bool      // nothing was published, and ID is that of the earlier message
	Previewed   bool
	Match, Miss []subscriptionRow
}

func (v *pageRequest) publishPage(t *topicHead) error {
	data := &publishPage{}
	if id, ok := parseID(v.formValue("id")); ok && v.Live {
		data.ID, data.Duplicate = id, v.formValue("duplicate") == "true"
	}
	return v.showPublish(t, data)
}

func (v *pageRequest) showPublish(t *topicHead, data *publishPage) error {
	var command strings.Builder
	command.WriteString("cmq topic publish " + t.Name + " 'Hello, world'" + formatFlags("key", v.formValue("key")) + v.keyFlags())
	for _, tag := range splitCommaStrings(v.formValue("tags")) {
		command.WriteString(formatFlags("tag", tag))
	}
	v.Commands = []string{command.String()}
	return v.renderPage("publish", t.Name, data)
}

func (v *pageRequest) publish(t *topicHead) error {
	publication, refusal := frontend.ReadPublication(&v.config.Limits, splitCommas(v.formValue("tags")), []byte(v.formValue("key")))
	body, badBody := v.body()
	headers, err := v.attributes(peekedMessage{}, body)
	keys, badKeys := v.messageKeys()
	if err = cmp.Or(errorOf(refusal), err, badKeys); err != nil {
		return err
	}
	headers = headers.WithKeys(keys)
	previews := v.formValue("do") == "preview"
	_, uploaded, _ := v.uploadOrText()
	if badBody != nil && (uploaded || !previews) { // a preview needs no text, but its form must carry the file
		return badBody
	}
	if previews {
		return v.preview(t, &publication, headers, body)
	}
	call := &api.Publish{Bodies: [][]byte{body}, Publication: publication}
	if !headers.IsZero() {
		call.Attributes = []api.PackedAttributes{headers}
	}
	reply, err := v.callAndWait(frontend.PublishMessage, t.Name, call)
	if err == nil {
		v.redirect(string(link("topic/"+t.Name+"/publish", "id", reply.IDs[0], "duplicate", reply.Duplicates > 0)))
	}
	return err
}

// preview shows which subscriptions match the message, using the same filter code as the replicas.
func (v *pageRequest) preview(t *topicHead, p *api.Publication, headers api.PackedAttributes, body []byte) error {
	if t.Hidden { // the result depends on the topic's settings
		return errors.New(v.Denied("GetTopicAttributes", t.Name))
	}
	if t.ByKeys() && p.RoutingKey == "" {
		return api.ErrRoutingKey
	}
	if err := v.config.CheckKeys(t.Topic, headers.Keys()); err != nil {
		return err
	}
	list, err := v.subscriptions(t)
	if err != nil {
		return err
	}
	budget := filterpolicy.NewBudget()
	m := &topic.Message{Headers: headers.HeadersByLowerName(), Content: filterpolicy.NewMessage(headers, body, budget)}
	data := &publishPage{Previewed: true}
	for _, s := range list {
		if topic.NewFilter(s.Subscriber(t.Topic)).Accepts(p, m) {
			data.Match = append(data.Match, subscriptionRow{Subscription: s})
		} else {
			data.Miss = append(data.Miss, subscriptionRow{Subscription: s})
		}
	}
	if refusal := budget.Err(); refusal != nil {
		return refusal
	}
	return v.showPublish(t, data)
}

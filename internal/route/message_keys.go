package route

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// prepareKeys checks that the queue supports the keys and the delay of each message. If the queue deduplicates by content, it gives
// a deduplication id to the messages that have none.
func (r *Router) prepareKeys(q *api.Queue, send *api.Send) error {
	a := &q.Attributes
	if len(send.Attributes) == 0 && !a.Keyed() {
		return nil
	}
	send.SetGroupedDelay(a.Groups.FIFO)
	if send.Session.ID != 0 {
		if err := checkSessions(q); err != nil {
			return err
		}
	}
	if len(send.Attributes) == 0 && a.Dedup.ByContent {
		send.Attributes = make([]api.PackedAttributes, len(send.Bodies))
	}
	for i, body := range send.Bodies {
		var keys api.MessageKeys
		if i < len(send.Attributes) {
			keys = send.Attributes[i].Keys()
		}
		if err := a.CheckMessage(keys, send.DelayOf(i)); err != nil {
			return err
		}
		if a.Dedup.ByContent && keys.DedupID == "" && i < len(send.Attributes) {
			keys.DedupID = api.ContentDedupID(body)
			send.Attributes[i] = send.Attributes[i].WithKeys(keys)
		}
	}
	return nil
}

// checkPreparedKeys refuses prepared messages that have keys. A committed message keeps its place in the log, and the message index
// needs the messages of a group in the order of their places.
func checkPreparedKeys(prepare *api.Prepare) error {
	if slices.ContainsFunc(prepare.Attributes, func(stored api.PackedAttributes) bool { return stored.Keys() != api.MessageKeys{} }) {
		return api.ErrUnsupported("a transactional message cannot have a group id, a deduplication id or a priority")
	}
	return nil
}

// prepareForTopic checks that the topic supports the keys of each message, and returns the call to send to the topic's set. It does not
// modify publish, because a later attempt may find a topic with other settings.
func prepareForTopic(t *api.Topic, publish *api.Publish) (*api.Publish, error) {
	if !t.Groups.FIFO {
		if slices.ContainsFunc(publish.Attributes, func(stored api.PackedAttributes) bool { return stored.Keys().DedupID != "" }) {
			return nil, api.ErrUnsupported("only a FIFO topic accepts a message with a deduplication id")
		}
		return publish, nil
	}
	prepared := *publish
	prepared.FIFO, prepared.DedupPerGroup = true, t.Groups.DedupPerGroup
	prepared.Attributes = make([]api.PackedAttributes, len(publish.Bodies))
	copy(prepared.Attributes, publish.Attributes)
	for i, body := range publish.Bodies {
		keys := prepared.Attributes[i].Keys()
		switch {
		case keys.GroupID == "":
			return nil, api.ErrUnsupported("a FIFO topic needs a group id for each message")
		case keys.Priority != api.PriorityNormal:
			return nil, api.ErrUnsupported("a FIFO topic does not accept a message with a priority")
		case keys.DedupID == "" && !t.Groups.DedupByContent:
			return nil, api.ErrUnsupported("a FIFO topic needs a deduplication id for each message, unless it deduplicates by content")
		case keys.DedupID == "":
			keys.DedupID = api.ContentDedupID(body)
			prepared.Attributes[i] = prepared.Attributes[i].WithKeys(keys)
		}
	}
	return &prepared, nil
}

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

package sqsclient

import (
	"cmp"
	"context"
)

// SendFIFO sends a copy of one message to a FIFO queue of cmq. result and err are as for Send.
//
// The copy keeps the message's deduplication id. But two messages that were sent more than five minutes apart may have
// the same id, and cmq would drop the second copy. So if cmq reports a duplicate, the copy is sent again with the message
// id as its deduplication id.
//
// cmq reports no duplicate if the stored message has the same ImportId. So a send that is repeated, after a failover or a
// crash of the import, is stored once.
func (c *Client) SendFIFO(ctx context.Context, url string, m *Message) (result, err error) {
	id, duplicate := cmp.Or(m.SystemAttributes[dedupID], m.ID), false
	entryOf := func(m *Message) object {
		entry := sendEntry(m)
		entry[dedupID], entry["ImportId"] = id, m.ID+"/"+m.MD5OfBody
		return entry
	}
	check := func(m *Message, sent *successfulEntry) error {
		duplicate = sent.duplicates > 0
		return c.checkSent(m, sent)
	}
	results, err := c.batch(ctx, "SendMessageBatch", url, []*Message{m}, entryOf, check)
	if results[0] == nil && duplicate && id != m.ID {
		id = m.ID
		results, err = c.batch(ctx, "SendMessageBatch", url, []*Message{m}, entryOf, check)
	}
	return results[0], err
}

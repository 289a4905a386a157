package sqsclient

import (
	"cmp"
	"context"
	"sync"
	"time"
)

const (
	// maxClockJump is the largest difference between the clocks of two leaders for which a copy is still recognized.
	maxClockJump = time.Second
	// claimTime is how long a deduplication id stays claimed after its send. By then, its age tells that it is taken.
	claimTime = 10 * maxClockJump
)

// FIFOSender copies messages to one FIFO queue of cmq. It is safe for concurrent use.
//
// A copy keeps its deduplication id if it can. A duplicate that cmq reports has one of two causes:
//
//   - The send was repeated, by this client or inside the cluster, and the copy is stored.
//   - Another message has the id. The source allows that after five minutes, and a backlog moves faster than it grew.
//     The copy is then sent again, with its message id as its deduplication id.
//
// The age of the stored message tells them apart, because the copy cannot be older than its first attempt. Claims keep
// the sender's other messages from using the id at about the same time. In doubt, as after a crash, the sender assumes
// the second cause, which can duplicate a message but cannot drop it.
type FIFOSender struct {
	client   *Client
	url      string
	perGroup bool // the queue's DeduplicationScope is messageGroup
	created  time.Time
	claims   sync.Map // from claim to *fifoSend
}

type claim struct{ group, id string }

// fifoSend is what all attempts to send one message share.
type fifoSend struct {
	id    string // the deduplication id
	began time.Time
}

// FIFOSender returns a sender for the queue with this URL and these attributes.
func (c *Client) FIFOSender(url string, attributes map[string]string) *FIFOSender {
	return &FIFOSender{client: c, url: url, perGroup: attributes["DeduplicationScope"] == "messageGroup", created: time.Now()}
}

// Send sends a copy of one message. result and err are as for Client.Send. After err, it may be called again with m.
func (s *FIFOSender) Send(ctx context.Context, m *Message) (result, err error) {
	key := claim{id: cmp.Or(m.SystemAttributes[dedupID], m.ID)}
	if s.perGroup {
		key.group = m.GroupID()
	}
	if m.send == nil {
		m.send = &fifoSend{key.id, time.Now()}
		_, claimed := s.claims.LoadOrStore(key, m.send)
		if claimed {
			m.send.id = m.ID
		}
	}
	send, taken := m.send, false
	entryOf := func(m *Message) object {
		entry := sendEntry(m)
		entry[dedupID] = send.id
		return entry
	}
	check := func(m *Message, sent *successfulEntry) error {
		taken = sent.duplicates > 0 && !s.hasStored(send, sent.duplicateAge)
		return s.client.checkSent(m, sent)
	}
	results, err := s.client.batch(ctx, "SendMessageBatch", s.url, []*Message{m}, entryOf, check)
	if results[0] == nil && taken && send.id != m.ID {
		send.id = m.ID
		results, err = s.client.batch(ctx, "SendMessageBatch", s.url, []*Message{m}, entryOf, check)
	}
	if err != nil {
		return results[0], err
	}
	m.send = nil
	time.AfterFunc(claimTime, func() { s.claims.CompareAndDelete(key, send) })
	return results[0], nil
}

// hasStored reports whether a message of this age was stored by an attempt of send. Older servers report the age 0.
func (s *FIFOSender) hasStored(send *fifoSend, age time.Duration) bool {
	elapsed := time.Since(send.began)
	tolerance := min(elapsed/4, maxClockJump) // a quick response has seen no election
	return age > 0 && age <= min(elapsed+tolerance, time.Since(s.created))
}

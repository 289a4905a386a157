package sim

import (
	"bytes"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
)

// In some seeds the messages that jobs move are SNS envelopes, and the jobs search for a word in the published message. Every
// envelope also has that word in its signature, so a job that searches the whole body moves too many messages.

const (
	wantedWord    = "wanted"
	wantedMessage = `"Message":"` + wantedWord // only in the envelopes that jobs may move
)

// hasEnvelopes excludes FIFO queues, because the checker expects their jobs to skip no message.
func (q *queue) hasEnvelopes() bool { return q.envelopes && !q.attrs.Groups.FIFO }

// wrap puts a body into an envelope. Jobs select two of three.
func (a *actor) wrap(body string) string {
	if a.counter%3 != 0 {
		body = wantedWord + " " + body
	}
	return fmt.Sprintf(`{"Type":"Notification","TopicArn":"t","Message":%q,"Signature":%q}`, body, wantedWord)
}

// envelopeFilter selects the envelopes whose message has the wanted word.
func envelopeFilter() api.Peek {
	return api.Peek{Word: []byte(wantedWord), Unwrap: true}
}

// checkSelected checks that the filter selects a message that a job has moved out of the queue.
func (q *queue) checkSelected(m *api.Message) {
	q.w.stats.hit("moved envelopes compared")
	if !bytes.Contains(m.Body, []byte(wantedMessage)) {
		q.w.violation("moved message", "%s: a job has moved message %d, which its filter does not select", q.name, m.ID)
	}
}

package console

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// downloadedMessage is one line of a download. Its members have the names that cmq queue peek -o json uses.
type downloadedMessage struct {
	api.MessageRecord
	Enqueued time.Time `json:"enqueued"`

	// Only a delayed message has these. With them, cmq send keeps its due time.
	State api.State `json:"state,omitempty"`
	Due   time.Time `json:"nextVisible,omitzero"`

	SourceID     string    `json:"originalQueueId,omitempty"`
	Queue        string    `json:"originalQueueName,omitempty"`
	Topic        string    `json:"originalTopicName,omitempty"`
	Subscription string    `json:"originalSubscriptionName,omitempty"`
	Sent         time.Time `json:"originalEnqueued,omitzero"`
	Receives     *int      `json:"originalDequeueCount,omitempty"`
	Reason       api.Cause `json:"originalDeadLetterReason,omitempty"`
	Error        string    `json:"originalDeadLetterError,omitempty"`

	Failure string `json:"failureReason,omitempty"`
}

func newDownloadedMessage(m *peekedMessage) downloadedMessage {
	line := downloadedMessage{MessageRecord: m.Record(m.salt), Enqueued: m.Enqueued.UTC()}
	if m.State == api.StateDelayed {
		line.State, line.Due = m.State, m.NextVisible.UTC()
	}
	if m.State == api.StateFailed {
		line.Failure = m.Failure.String()
	}
	if s := m.Source; s != nil {
		line.SourceID, line.Queue, line.Topic, line.Subscription = s.Queue.String(), m.From.Queue, m.From.Topic, m.From.Subscription
		line.Sent, line.Receives, line.Reason, line.Error = s.Enqueued.UTC(), &s.DequeueCount, s.Cause, s.Why
	}
	return line
}

// downloadMessages responds with the ready dead letters that match the request's filter.
func (v *pageRequest) downloadMessages(q *queueHead) error {
	look, err := v.filter()
	if err != nil {
		return err
	}
	filters, err := v.splitSelection(look)
	if err != nil {
		return err
	}
	return v.downloadAll(q.Name, q.Name+"-dead-letters.jsonl", filters)
}

// downloadAll responds with the dead letters of a queue or the failed messages of TOPIC/SUBSCRIPTION, as JSON Lines.
// It writes them while it reads them, so a download of any size needs little memory.
func (v *pageRequest) downloadAll(name, file string, filters []api.Peek) error {
	out, begun := json.NewEncoder(v.w), false
	out.SetEscapeHTML(false)
	begin := func() {
		if !begun {
			begun = true
			_ = v.download(file, "application/jsonl", nil) // never fails
		}
	}
	var writeErr error
	write := func(m *peekedMessage) bool {
		givenUp := m.State == api.StateFailed || (m.State == api.StateReady && m.Source != nil)
		if givenUp && writeErr == nil {
			begin()
			writeErr = out.Encode(newDownloadedMessage(m))
		}
		return true
	}
	for writeErr == nil {
		page, err := v.scan(name, filters[0], api.MaxPeekPage, write)
		switch {
		case err != nil && !begun:
			return err
		case err != nil:
			panic(http.ErrAbortHandler) // the browser must report a failed download, and not save a part as if it were complete
		case page.Next != "":
			filters[0].From = page.next
		case len(filters) > 1:
			filters = filters[1:]
		default:
			begin()
			return nil
		}
	}
	return nil // the client has disconnected
}

package client

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// Headers are what the sender of a message said beside its body, as a JSON object of texts; empty: nothing.
type Headers string

// Get gives the text of the header with this name, in any case; empty: there is none.
func (h Headers) Get(name string) string {
	for n, text := range h.All() {
		if strings.EqualFold(n, name) {
			return text
		}
	}
	return ""
}

// All gives the texts by their names; nil: there are none.
func (h Headers) All() map[string]string {
	var all map[string]string
	if h == "" || json.Unmarshal([]byte(h), &all) != nil {
		return nil
	}
	return all
}

// headersOf is a map of headers as it is sent for all messages of a request; nil: there are none.
func headersOf(all map[string]string) []string {
	if len(all) == 0 {
		return nil
	}
	text, _ := json.Marshal(all) // texts always have a form
	return []string{string(text)}
}

// SendOptions say more about messages than their bodies.
type SendOptions struct {
	Delay time.Duration // they cannot be received before it is over; whole seconds

	// Headers go with each message, wherever it goes: up to 16, with names of letters, digits, -, _ and . of up to 64 bytes, and 4 KiB in all.
	// They are an extension of cmq: other services, and release 0.1.0, pass them over.
	Headers map[string]string

	FirstQuery time.Duration // of SendPreparedWith only: see SendPrepared
}

// SendWith is Send with options.
func (q *Queue) SendWith(ctx context.Context, body string, o SendOptions) (string, error) {
	return q.send(ctx, body, &sendOptions{delay: o.Delay, headers: headersOf(o.Headers)})
}

// BatchSendWith is BatchSend with options for all messages.
func (q *Queue) BatchSendWith(ctx context.Context, bodies []string, o SendOptions) ([]string, error) {
	return q.batchSend(ctx, bodies, &sendOptions{delay: o.Delay, headers: headersOf(o.Headers)})
}

// SendNumberedWith is SendNumbered with options for all messages.
func (q *Queue) SendNumberedWith(ctx context.Context, s Session, number uint64, bodies []string, o SendOptions) ([]string, error) {
	return q.batchSend(ctx, bodies, &sendOptions{delay: o.Delay, headers: headersOf(o.Headers), session: &wire.Session{ID: s.ID, Epoch: s.Epoch, Number: number}})
}

// SendPreparedWith is SendPrepared with options. A prepared message cannot be delayed.
func (q *Queue) SendPreparedWith(ctx context.Context, body string, o SendOptions) (string, error) {
	return q.send(ctx, body, o.prepared())
}

// BatchSendPreparedWith is BatchSendPrepared with options for all messages.
func (q *Queue) BatchSendPreparedWith(ctx context.Context, bodies []string, o SendOptions) ([]string, error) {
	return q.batchSend(ctx, bodies, o.prepared())
}

func (o *SendOptions) prepared() *sendOptions {
	return &sendOptions{delay: o.Delay, headers: headersOf(o.Headers), prepared: true, firstQuery: o.FirstQuery}
}

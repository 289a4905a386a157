package client

import (
	"context"
	"time"
)

// Trace is what has happened to a message.
type Trace struct {
	Events   []TraceEvent // oldest first; none: the account has no such message, or its trace has expired
	States   []TraceState // where it is now, or has ended: one place, or one for each subscription that wanted it
	Complete bool         // otherwise events may be missing, even all
}

// Place is a queue, or a subscription of a topic.
type Place struct {
	Queue        string `json:"queueName,omitempty"`
	Topic        string `json:"topicName,omitempty"`
	Subscription string `json:"subscriptionName,omitempty"`
}

// Name is that of the queue, or TOPIC/SUBSCRIPTION.
func (p Place) Name() string {
	if p.Topic != "" {
		return p.Topic + "/" + p.Subscription
	}
	return p.Queue
}

// Caller is who did something. It is zero for what the service did by itself.
type Caller struct {
	Account string `json:"account,omitempty"`
	User    string `json:"user,omitempty"` // empty: the account's root user
	Key     string `json:"key,omitempty"`  // id of the access key
	Address string `json:"address,omitempty"`
	Node    int    `json:"node,omitempty"` // that pushed the message; then there is no key
}

// TraceEvent is one thing that happened to a message. The manual's page on traces lists the events and their fields; later releases may have
// more.
type TraceEvent struct {
	Time  time.Time `json:"time"`
	Event string    `json:"event"` // "sent", "received", "lockEnded", "deleted", "died", "pushFailed", …
	Place
	By     Caller    `json:"by,omitzero"`
	From   Place     `json:"from,omitzero"`
	To     Place     `json:"to,omitzero"`
	Count  int       `json:"count,omitempty"`  // which delivery, try or query it is
	Until  time.Time `json:"until,omitzero"`   // end of the lock or delay, or time of the next try
	Reason string    `json:"reason,omitempty"` // of a death; "job" if a job deleted it
	Text   string    `json:"text,omitempty"`   // the endpoint's answer, or what the consumer said
	Nodes  []int     `json:"nodes,omitempty"`  // that are known to have stored it
}

// TraceState is how a message stands in one place.
type TraceState struct {
	Place
	State string    `json:"state"`          // "ready", "locked", "delayed", "deleted", "pushed", "expired", …
	Until time.Time `json:"until,omitzero"` // end of the lock or delay, or time of the next try
	By    Caller    `json:"by,omitzero"`    // who holds the lock
}

// Trace tells what has happened to the message with this id in the account's queues and topics, also after it was deleted. It changes nothing.
// It is an extension of cmq, over HTTP; other services refuse it, see Unsupported.
func (c *Client) Trace(ctx context.Context, id string) (*Trace, error) {
	var w struct {
		Complete  bool
		EventList []struct {
			TraceEvent
			TimeMs, UntilMs int64
		}
		StateList []struct {
			TraceState
			UntilMs int64
		}
	}
	if err := c.call(ctx, "TraceMessage", []Param{{"msgId", id}}, always, &w); err != nil {
		return nil, err
	}
	at := func(ms int64) (t time.Time) {
		if ms != 0 {
			t = time.UnixMilli(ms).UTC()
		}
		return t
	}
	t := &Trace{Complete: w.Complete}
	for _, e := range w.EventList {
		e.Time, e.Until = at(e.TimeMs), at(e.UntilMs)
		t.Events = append(t.Events, e.TraceEvent)
	}
	for _, s := range w.StateList {
		s.Until = at(s.UntilMs)
		t.States = append(t.States, s.TraceState)
	}
	return t, nil
}

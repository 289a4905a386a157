package client

import (
	"context"
	"time"
)

// Trace is the history of one message.
type Trace struct {
	Events   []TraceEvent // oldest first; empty if the account has no such message or its trace has expired
	States   []TraceState // its current or final state: one entry, or one for each matching subscription
	Complete bool         // false: some or all events may be missing

	// OtherSiteMissing is set if the service has a second site that did not answer. Complete is then false, and States may
	// be out of date.
	OtherSiteMissing bool
}

// Place identifies a queue, a topic, or a subscription of a topic.
type Place struct {
	Queue        string `json:"queueName,omitempty"`
	Topic        string `json:"topicName,omitempty"`
	Subscription string `json:"subscriptionName,omitempty"`
	// Destination describes the endpoint of a subscription that an SNS client has created, such as "queue billing".
	Destination string `json:"destination,omitempty"`
}

// Name returns the name of the queue or topic, or TOPIC/SUBSCRIPTION.
func (p Place) Name() string {
	if p.Subscription != "" {
		return p.Topic + "/" + p.Subscription
	}
	return p.Queue + p.Topic
}

// Caller identifies the origin of an operation. It is zero for operations that the service did by itself.
type Caller struct {
	Account string `json:"account,omitempty"`
	User    string `json:"user,omitempty"` // empty: the account's root user
	Key     string `json:"key,omitempty"`  // id of the access key
	Address string `json:"address,omitempty"`
	Node    int    `json:"node,omitempty"` // the node that pushed the message; Key is then empty

	// AccountName is the name of Account. It is empty for another account with which this account shares no queue or topic.
	AccountName string `json:"accountName,omitempty"`
}

// TraceEvent is one event in the history of a message. The manual's page on traces lists the events and their fields; later releases
// may add more.
type TraceEvent struct {
	Time  time.Time `json:"time"`
	Event string    `json:"event"` // "sent", "received", "lockEnded", "deleted", "died", "pushFailed", …
	Place
	By     Caller    `json:"by,omitzero"`
	From   Place     `json:"from,omitzero"`
	To     Place     `json:"to,omitzero"`
	Count  int       `json:"count,omitempty"`  // the number of the delivery, attempt or query
	Until  time.Time `json:"until,omitzero"`   // end of the lock or delay, or time of the next attempt
	Reason string    `json:"reason,omitempty"` // why it became a dead letter; "job" if a job deleted it
	Text   string    `json:"text,omitempty"`   // the endpoint's response, or the consumer's error text
	Nodes  []int     `json:"nodes,omitempty"`  // the nodes that are known to have stored it

	// Related links the two messages of a Resend. In the event "sent" it is the id of the dead letter, and in "deleted" the id of the copy.
	Related string `json:"relatedMsgId,omitempty"`
	// OtherSite is set if the event happened at the second site of the service. Nodes are then nodes of that site.
	OtherSite bool `json:"otherSite,omitempty"`
}

// TraceState is the state of a message in one queue or subscription.
type TraceState struct {
	Place
	State string    `json:"state"`          // "ready", "locked", "delayed", "deleted", "pushed", "expired", …
	Until time.Time `json:"until,omitzero"` // end of the lock or delay, or time of the next attempt
	By    Caller    `json:"by,omitzero"`    // the holder of the lock
}

// Trace returns the history of the message with this id in the account's queues and topics, even after the message was deleted. It
// changes nothing. It is an extension of cmq and needs HTTP; other services reject it: see Unsupported.
func (c *Client) Trace(ctx context.Context, id string) (*Trace, error) {
	var w struct {
		Complete, OtherSiteMissing bool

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
	t := &Trace{Complete: w.Complete, OtherSiteMissing: w.OtherSiteMissing}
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

package sqsimport

import (
	"fmt"
	"slices"
	"strconv"
)

// Values of the field Definition in the reports of queues, topics and subscriptions.
const (
	Missing = "missing" // the destination does not have it yet
	Created = "created"
	Exists  = "exists"  // the destination already had it
	Skipped = "skipped" // see the field Error
)

// Report is the state of an import. cmq import sqs -o json prints it.
type Report struct {
	Queues        []QueueReport        `json:"queues"` // dead-letter queues precede their source queues
	Topics        []TopicReport        `json:"topics,omitempty"`
	Subscriptions []SubscriptionReport `json:"subscriptions,omitempty"`
	LeftBehind    []LeftBehind         `json:"leftBehind,omitempty"`
	Warnings      []string             `json:"warnings,omitempty"` // risks that do not make the import incomplete
}

// Problems describes each queue, topic and subscription that has an Error.
func (r *Report) Problems() (problems []string) {
	add := func(subject, text string) {
		if text != "" {
			problems = append(problems, subject+": "+text)
		}
	}
	for _, q := range r.Queues {
		add(q.Name, q.Error)
	}
	for _, t := range r.Topics {
		add("topic "+t.Name, t.Error)
	}
	for _, s := range r.Subscriptions {
		add("subscription "+s.Name(), s.Error)
	}
	return problems
}

// TopicReport is the state of one topic in an import.
type TopicReport struct {
	Name       string `json:"name"`
	Definition string `json:"definition"`
	Error      string `json:"error,omitempty"`
}

// SubscriptionReport is the state of one subscription in an import.
type SubscriptionReport struct {
	Topic      string `json:"topic"`
	Protocol   string `json:"protocol"`
	Endpoint   string `json:"endpoint"` // the name of a queue, or an address without its credentials and query
	Definition string `json:"definition"`
	Error      string `json:"error,omitempty"`
}

// Name names the subscription in messages.
func (s SubscriptionReport) Name() string { return s.Topic + " -> " + s.Endpoint }

// LeftBehind is an object of the source, or a part of one, that cmq does not get. It does not make an import incomplete.
type LeftBehind struct {
	Kind   string `json:"kind"` // queue, topic or subscription
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

func (p *Plan) leave(kind, name, reason string) {
	p.left = append(p.left, LeftBehind{kind, name, reason})
}

// QueueReport is the state of one queue in an import.
type QueueReport struct {
	Name       string `json:"name"`
	Definition string `json:"definition"`
	// Drain is false with DefinitionsOnly, and for a dead-letter queue that is included only because a selected queue needs it.
	Drain      bool   `json:"drain"`
	Moved      int64  `json:"moved"`      // acknowledged by the destination and deleted at the source
	Failed     int64  `json:"failed"`     // received but not moved
	Duplicated int64  `json:"duplicated"` // the part of Failed that the destination has acknowledged, but the source has not deleted
	Remaining  Counts `json:"remaining"`  // at the source, when it was last asked
	Error      string `json:"error,omitempty"`

	Retrying  bool  `json:"-"` // with Config.Follow: the drain waits for a failure to pass
	Recovered int64 `json:"-"` // with Config.Follow: the part of Moved that was once counted in Failed
}

// Counts are the approximate numbers of messages in a queue.
type Counts struct {
	Ready    int64 `json:"ready"`
	InFlight int64 `json:"inFlight"`
	Delayed  int64 `json:"delayed"`
}

// Total returns the number of messages in all states.
func (c Counts) Total() int64 { return c.Ready + c.InFlight + c.Delayed }

// parseCounts reads the counters among a queue's attributes. A missing counter is an error, because 0 would mean that the queue is empty.
func parseCounts(attributes map[string]string) (Counts, error) {
	var n [3]int64
	for i, suffix := range []string{"", "NotVisible", "Delayed"} {
		name := "ApproximateNumberOfMessages" + suffix
		count, err := strconv.ParseInt(attributes[name], 10, 64)
		if err != nil {
			return Counts{}, fmt.Errorf("the source returns no valid %s", name)
		}
		n[i] = count
	}
	return Counts{n[0], n[1], n[2]}, nil
}

// Report returns the current state. It may be called while Move runs.
func (p *Plan) Report() Report {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := Report{Queues: []QueueReport{}, LeftBehind: slices.Clone(p.left)}
	leave := func(kind, name string, notes ...string) {
		for _, note := range notes {
			r.LeftBehind = append(r.LeftBehind, LeftBehind{kind, name, note})
		}
	}
	for _, q := range p.queues {
		r.Queues = append(r.Queues, q.QueueReport)
		leave("queue", q.Name, q.notes...)
		if warning := q.receiveCountWarning(); warning != "" {
			r.Warnings = append(r.Warnings, warning)
		}
		if q.lostSources > 0 {
			leave("queue", q.Name, fmt.Sprintf("%d dead letter(s) do not know their source queue, so their redrive needs a destination. cmq must have "+
				"that queue, and the key must be allowed to send to it", q.lostSources))
		}
	}
	for _, t := range p.topics {
		r.Topics = append(r.Topics, t.TopicReport)
		leave("topic", t.Name, t.notes...)
		for _, s := range t.subscriptions {
			r.Subscriptions = append(r.Subscriptions, s.SubscriptionReport)
			leave("subscription", s.Name(), s.notes...)
		}
	}
	return r
}

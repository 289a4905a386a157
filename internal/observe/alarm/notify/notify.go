// Package notify defines the notifications about alarms. Package monitor decides what to send, when to send it, and
// how to retry. It passes each Notification to a Sender, which package alarmpush implements.
package notify

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Sender delivers notifications to channels.
type Sender interface {
	// Send makes one attempt. It returns nil if the receiver accepted the whole notification, and otherwise a *Failure.
	Send(ctx context.Context, to *Destination, n *Notification) error
	// Close closes the idle connections.
	Close()
}

// Destination is a channel with its secrets decrypted.
type Destination struct {
	Kind            api.ChannelKind
	Address, Secret string
	OfAccount       bool // an account has chosen the address, not an operator
}

// Notification is one message to one channel.
type Notification struct {
	ID      string // stays the same across retries
	Cluster string
	Channel string
	Events  []*api.AlarmEvent // oldest first
	Advice  map[string]string // by rule
	Lost    int               // events that the channel refused, or that expired before it was reachable
	Firing  bool              // the channel has an active alarm, in this notification or not, or a later notification is due
	Test    bool

	Progress Progress // maintained by the Sender
}

// Undelivered returns the number of events, including lost ones, that have not been reported to the receiver yet.
func (n *Notification) Undelivered() int { return len(n.Events) + n.Lost - n.Progress.delivered }

// Progress records what earlier attempts delivered, so that a rate-limited receiver does not get the first parts of a
// notification repeatedly.
type Progress struct {
	parts     map[string]Outcome // by id
	delivered int                // events in accepted parts, including those reported as lost
}

// Outcome is what happened to one part of a notification. It is zero for a part that still has to be sent.
type Outcome int

// The outcomes of a part.
const (
	Accepted Outcome = iota + 1
	Halved           // the part was too large, and two parts replace it
)

// Outcome returns the recorded outcome of the part with this id.
func (p *Progress) Outcome(id string) Outcome { return p.parts[id] }

// Record stores the outcome of a part that reports the given number of events.
func (p *Progress) Record(id string, events int, o Outcome) {
	if p.parts == nil {
		p.parts = map[string]Outcome{}
	}
	p.parts[id] = o
	if o == Accepted {
		p.delivered += events
	}
}

// Failure describes why a notification was not delivered.
type Failure struct {
	Text       string        // without the channel's secrets
	Refused    bool          // the receiver rejects this notification but may accept others
	RetryAfter time.Duration // the delay that the receiver asked for
}

func (f *Failure) Error() string { return f.Text }

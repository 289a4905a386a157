package push

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/delivery/pacing"
)

// Target delivers messages over one protocol. Deliver is called concurrently. It returns nil if the endpoint has accepted the
// message, and a *Failure otherwise. It must return within a reasonable time, and early when ctx ends.
type Target interface {
	Deliver(ctx context.Context, d *Delivery) error
}

// Delivery is one attempt to deliver one message to the endpoint of one subscription. The Target must not modify the topic,
// subscription or message.
type Delivery struct {
	Request      uint64 // random id of the attempt
	Topic        *api.Topic
	Subscription *api.Subscription
	Message      *api.Message // as received from the subscription's shard, but with the Body that the endpoint gets
	// SNS is set if the subscription has a format of SNS. For a confirmation, Message has only a Body and the time Enqueued.
	SNS    *notification.Content
	Record *Record // filled in by the target; nil: not wanted
	Status int     // the HTTP status, filled in by targets whose endpoints use HTTP
	Extra  bool    // see scheduler.Attempt
}

// Tags returns the tags that the message was published with.
func (d *Delivery) Tags() []string {
	if d.Message.Publication == nil {
		return nil
	}
	return d.Message.Publication.Tags
}

// GroupID returns the group id that the message was published with, or "". It consists of printable ASCII characters.
func (d *Delivery) GroupID() string { return d.Message.Attributes.Keys().GroupID }

// Reason is the cause of a failed attempt in one word. It may be shown to the subscription's owner.
type Reason string

// The reasons. Refused and Unreachable give no details, because the subscriber must not learn what a name resolves to in the
// server's network, or what responds there.
const (
	Invalid     Reason = "invalid"     // the endpoint has the wrong form for its protocol
	Refused     Reason = "refused"     // deliveries to this address are not allowed here
	Unresolved  Reason = "unresolved"  // the host name does not resolve
	Unreachable Reason = "unreachable" // the connection failed or broke
	Certificate Reason = "certificate" // the endpoint's certificate could not be verified
	TimedOut    Reason = "time-out"    // no response in time
	Answered    Reason = "status"      // the response has a status other than 2xx
	Unconfirmed Reason = "unconfirmed" // the endpoint has not confirmed its SNS subscription
	Unsigned    Reason = "unsigned"    // the node could not sign the SNS envelope

	Unconfigured Reason = "unconfigured" // the node has no mail server or SMS gateway
)

// Failure describes a failed attempt.
type Failure struct {
	Reason Reason
	Status int           // the HTTP status; 0: none
	Final  bool          // the failure is permanent, so no retry can succeed
	After  time.Duration // the delay that the endpoint requested before a retry; 0: none
	Err    error         // details for the operator; may be nil
	// OfRelay is set if the operator's mail server or SMS gateway cannot be used at all, whatever the message and its recipient.
	OfRelay bool
	// NoConnection is set if the attempt failed before the endpoint could see the message.
	NoConnection bool

	// Response is api.PushAttempt.Response. It may quote the message, so it must not be logged.
	Response string
	// ResponseWithheld is set if the response had a body, but came from an address that subscribers may not read.
	ResponseWithheld bool
}

// isBlocked reports whether only the cluster's operator can remove the cause, so that the message must not lose an attempt.
func (f *Failure) isBlocked() bool {
	return f.OfRelay || f.Reason == Refused || f.Reason == Unconfigured || f.Reason == Unsigned
}

// Cause returns what the failure says about the endpoint.
func (f *Failure) Cause() pacing.Result {
	if f.NoConnection || f.isBlocked() || (f.Reason == Invalid && !f.Final) {
		return pacing.Unavailable
	}
	if f.Final {
		return pacing.Rejected
	}
	return pacing.OfStatus(f.Status)
}

// Error returns the text for the operator. It may contain addresses, but no secrets.
func (f *Failure) Error() string {
	if f.Err != nil {
		return f.Public() + ": " + f.Err.Error()
	}
	return f.Public()
}

// Unwrap returns the underlying error.
func (f *Failure) Unwrap() error { return f.Err }

// Public returns the text for the subscription's owner.
func (f *Failure) Public() string {
	if f.Status != 0 {
		return string(f.Reason) + " " + strconv.Itoa(f.Status)
	}
	return string(f.Reason)
}

// failureOf converts any error to a *Failure.
func failureOf(err error) *Failure {
	if f, ok := errors.AsType[*Failure](err); ok {
		return f
	}
	return &Failure{Reason: Unreachable, Err: err}
}

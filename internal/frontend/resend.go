package frontend

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/notification"
)

// Resend asks to send a copy of a dead letter, which may be edited, to the dead letter's source.
type Resend struct {
	ID      api.MsgID
	From    *api.Position // the dead letter's position, which saves a search; may be nil
	Body    []byte        // nil: unchanged
	Headers *[]byte       // a result of api.ReadHeaders; nil: unchanged
	Keep    bool          // do not delete the dead letter
}

// Resent is the result of a Resend.
type Resent struct {
	ID      api.MsgID         // of the copy
	To      api.TraceLocation // see Backend.SourceName
	Deleted bool              // the dead letter was deleted
}

var (
	errNoSuchMessage = api.ErrUnsupported("the queue has no message with this id; the dead letter may have been resent, redriven or deleted")
	errNotDeadLetter = api.ErrUnsupported("the message is not a dead letter, so it has no source to be sent to")
	errNotReady      = api.ErrUnsupported("the dead letter is in flight, so it cannot be deleted; wait until it is ready, or keep the original")
	errSourceDeleted = api.ErrUnsupported("the source of the dead letter, or the queue of its subscription, has been deleted; move the message to another queue instead")
	errSharedResend  = api.ErrDenied("the queue belongs to another account, and only that account can resend its dead letters")
)

// Resend sends the copy, and then deletes the dead letter. So a failure between the two steps loses no message. The traces of both messages
// name each other. It can fail like a Send, and with ErrUpgradePending.
func (b *Backend) Resend(ctx context.Context, t Target, r Resend) (Resent, error) {
	to := b.unguardedFor(&t)
	switch {
	case t.isForeign():
		return Resent{}, errSharedResend
	case to.SharedLevel() < api.FeatureDeadLetterTools:
		return Resent{}, api.ErrUpgradePending
	case !r.Keep:
		if denied := b.denied(t.caller, DeleteMessage, t.name, ""); denied != nil {
			return Resent{}, denied
		}
	}
	q, err := to.FindQueue(ctx, t.owner, t.name) // also brings the metadata up to date for the lookup of the source
	if err != nil {
		return Resent{}, err
	}
	m, at, err := b.findDeadLetter(ctx, t, &r)
	if err != nil {
		return Resent{}, err
	}
	source := b.sourceOf(&t, m.Source.Queue)
	if err := b.checkReturn(&t, source); err != nil {
		return Resent{}, err
	}
	if r.Body != nil {
		m.Body = r.Body
	}
	if r.Headers != nil {
		m.Headers = api.WithHeaders(m.Headers, *r.Headers)
	}
	reply, err := b.sendCopy(ctx, t, source, m)
	if err != nil {
		return Resent{}, err
	}
	result := Resent{ID: reply.IDs[0], To: b.SourceName(t, m.Source.Queue)}
	if !r.Keep {
		discard := &api.Discard{Spans: []api.Span{{Lane: at.Lane, Seq: at.Seq, N: 1}}}
		reply, err = to.Follow(ctx, api.Request{Shard: q.ID.Shard(at.Ordinal), Call: discard, By: t.caller.traceCaller().WithRelated(result.ID)})
		result.Deleted = err == nil && slices.Contains(reply.Numbers, 1) // an error would make the client send another copy
	}
	return result, nil
}

// findDeadLetter returns the dead letter to resend, and its position.
func (b *Backend) findDeadLetter(ctx context.Context, t Target, r *Resend) (*api.Message, api.Position, error) {
	for look := (api.Peek{Max: 1, ID: r.ID, From: r.From}); ; {
		messages, page, err := b.peek(ctx, t, look)
		if err != nil {
			return nil, api.Position{}, err
		}
		look.From = page.Next
		if len(messages) > 0 {
			switch found := page.Messages[0]; {
			case !found.State.Remains(): // a message that was dead-lettered twice has a later position too
				look.From = &api.Position{Ordinal: found.At.Ordinal, Lane: found.At.Lane, Seq: found.At.Seq + 1}
			case messages[0].Source == nil:
				return nil, found.At, errNotDeadLetter
			case found.State == api.StateLocked && !r.Keep:
				return nil, found.At, errNotReady
			default:
				return &messages[0], found.At, nil
			}
		}
		if look.From == nil {
			return nil, api.Position{}, errNoSuchMessage
		}
	}
}

// sendCopy sends m, a dead letter with its edits, to its source. The dead letter of a subscription that forwards to a queue goes to that
// queue, because it is already in the form for that queue.
func (b *Backend) sendCopy(ctx context.Context, t Target, source api.TraceLocation, m *api.Message) (*api.Reply, error) {
	by, queue := t.caller.traceCaller().WithRelated(m.ID), source.Queue
	for _, s := range b.unguarded.KnownSubscriptions(t.owner) {
		switch {
		case s.Subscription.ID.Shard() != source.Shard:
		case s.Subscription.Protocol == api.ProtocolQueue:
			queue = s.Subscription.Endpoint
		default:
			return b.sendToEndpoint(ctx, t, by, s, m)
		}
	}
	q := b.unguarded.KnownQueue(t.owner, queue)
	switch {
	case q == nil:
		return nil, errSourceDeleted
	case t.caller.Plaintext && q.Attributes.SQS.RequireTLS:
		return nil, errQueueNeedsTLS
	}
	keys := api.KeysOf(m.Headers)
	keys.DedupID = "" // the queue would discard the copy as a duplicate of the original
	if q.Attributes.Dedup.Window > 0 {
		keys.DedupID = rand.Text()
	}
	if q.Attributes.CheckMessage(keys, 0) != nil {
		keys.Priority = api.PriorityNormal
	}
	send := sendOf(m.Body, api.WithKeys(m.Headers, keys))
	return api.Await(ctx, func(done func(*api.Reply, error)) api.Pending {
		return b.unguarded.Start(by, t.owner, q.Name, send, done)
	})
}

// sendToEndpoint stores a message in the shard of one subscription, so that the topic's other subscriptions do not get it.
func (b *Backend) sendToEndpoint(ctx context.Context, t Target, by api.Caller, s api.AgentSubscription, m *api.Message) (*api.Reply, error) {
	body, headers := m.Body, m.Headers
	if s.Subscription.Format.OfSNS() {
		body, headers = notification.Unwrap(m.ID, body, headers)
	}
	switch {
	case len(body) == 0:
		return nil, api.ErrBodyEmpty
	case len(body) > s.Topic.MaxMsgSize:
		return nil, &api.SizeError{Size: len(body), Limit: s.Topic.MaxMsgSize, Destination: "topic " + s.Topic.Name}
	case t.caller.Plaintext && s.Topic.SNS.RequireTLS:
		return nil, errTopicNeedsTLS
	}
	keys := api.KeysOf(headers)
	keys.DedupID = "" // the shard does not deduplicate, so the router must not retry the send
	return b.unguarded.Follow(ctx, api.Request{Shard: s.Subscription.ID.Shard(), Call: sendOf(body, api.WithKeys(headers, keys)), By: by})
}

func sendOf(body, headers []byte) *api.Send {
	return &api.Send{Bodies: [][]byte{body}, Headers: api.HeadersOf([]api.Message{{Headers: headers}})}
}

package notification

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// Config configures a Builder.
type Config struct {
	// SigningKey returns the cluster's key, decrypted.
	SigningKey func(ctx context.Context) (*api.SigningKey, error)
	// IDSalts returns the current salts of message ids. If it is nil, ids have no salt.
	IDSalts func() api.IDSalts
	// PublicURL is the scheme and host with which links begin. If it is empty, they begin with the subscription's BaseURL.
	PublicURL string
	// UnsignedForQueues omits the signature from the envelopes of subscriptions that deliver to queues.
	UnsignedForQueues bool
	// Clock measures BacklogSigning. If it is nil, the real clock is used.
	Clock clock.Clock
}

// Builder creates the Formatter for each subscription. All Formatters of a Builder share one cache of signatures. It is safe for
// concurrent use.
type Builder struct {
	cfg     Config
	signer  atomic.Pointer[signer] // for the key that was used last
	backlog backlogMeter
}

// NewBuilder returns a Builder. It asks for the key only when an envelope needs a signature.
func NewBuilder(cfg Config) *Builder {
	cfg.PublicURL = strings.TrimSuffix(cfg.PublicURL, "/")
	if cfg.IDSalts == nil {
		cfg.IDSalts = func() api.IDSalts { return nil }
	}
	return &Builder{cfg: cfg, backlog: backlogMeter{clock: clock.OrReal(cfg.Clock)}}
}

// Formatter builds the content for one subscription that has a format of SNS. Its methods do no I/O.
type Formatter struct {
	topic  *api.Topic
	sub    *api.Subscription
	salts  func() api.IDSalts
	base   string  // begins the links
	signer *signer // nil: the subscription gets no signatures

	certificateBase string // begins SigningCertURL; empty without a signer
}

// For returns the Formatter for a subscription of the topic t. It fails if the subscription needs the key and the key is unavailable.
func (b *Builder) For(ctx context.Context, t *api.Topic, s *api.Subscription) (*Formatter, error) {
	f := &Formatter{topic: t, sub: s, salts: b.cfg.IDSalts, base: cmp.Or(b.cfg.PublicURL, s.SNS.BaseURL)}
	if !b.signs(t, s) {
		return f, nil
	}
	f.certificateBase = certificateBase(&s.SNS, f.base)
	var err error
	f.signer, err = b.currentSigner(ctx)
	if err != nil {
		return nil, fmt.Errorf("the key for signing SNS messages is not available: %w", err)
	}
	return f, nil
}

// signs reports whether the subscription gets signed envelopes in its present state.
func (b *Builder) signs(t *api.Topic, s *api.Subscription) bool {
	switch {
	case s.SNS.Confirmation.State != api.Confirmed:
		return true // a confirmation is never raw
	case s.Format != api.FormatSNS, t.Groups.FIFO:
		return false
	}
	return s.Protocol != api.ProtocolQueue || !b.cfg.UnsignedForQueues
}

// currentSigner returns the signer for the cluster's key. The key can be replaced, for example when two sites are linked.
func (b *Builder) currentSigner(ctx context.Context) (*signer, error) {
	key, err := b.cfg.SigningKey(ctx)
	if err != nil {
		return nil, err
	}
	for {
		known := b.signer.Load()
		if known != nil && known.certificate == key.Certificate {
			return known, nil
		}
		created, err := newSigner(key, &b.backlog)
		if err != nil {
			return nil, err
		}
		b.signer.CompareAndSwap(known, created)
	}
}

// Content is what a subscriber gets for a published message or for a confirmation.
type Content struct {
	Type      Type
	MessageID string
	Subject   string // may be empty
	Body      []byte // the envelope, or the text of a raw delivery
	TextSize  int    // the bytes of the published text
	Link      string // the UnsubscribeURL of a Notification, and otherwise the SubscribeURL
}

// Notification returns the content for a published message.
func (f *Formatter) Notification(m *api.Message) (*Content, error) {
	attributes := m.Attributes.Unpack()
	text := Text(f.sub, m)
	c := &Content{
		Type: Notification, MessageID: m.ID.TopicUUID(f.salts().Of(m.ID)), Subject: attributes.Subject,
		Body: text, TextSize: len(text), Link: unsubscribeURL(f.base, &f.sub.SNS),
	}
	if f.sub.Format == api.FormatSNSRaw {
		return c, nil
	}
	e := envelope{Type: c.Type, MessageID: c.MessageID, TopicARN: f.sub.SNS.TopicARN, Timestamp: timestamp(m.Enqueued), UnsubscribeURL: c.Link}
	if attributes.Sequence != 0 {
		e.SequenceNumber = SequenceNumber(attributes.Sequence)
	}
	e.setMessage(c.Body, &attributes)
	return f.finish(c, &e, m.Enqueued)
}

// Confirmation returns the content for a subscription whose state is not api.Confirmed. It is the same for every attempt, on every node.
func (f *Formatter) Confirmation() (*Content, error) {
	sns := &f.sub.SNS
	e := envelope{
		Type: SubscriptionConfirmation, MessageID: confirmationID(&sns.Confirmation), Token: sns.Confirmation.Token, TopicARN: sns.TopicARN,
		SubscribeURL: subscribeURL(f.base, sns), Timestamp: timestamp(time.UnixMilli(sns.Confirmation.Since)),
		Message: "You have chosen to subscribe to the topic " + sns.TopicARN +
			".\nTo confirm the subscription, visit the SubscribeURL included in this message.",
	}
	if sns.Confirmation.State == api.Unsubscribed {
		e.Type = UnsubscribeConfirmation
		e.Message = "You have chosen to deactivate subscription " + sns.ARN() +
			".\nTo cancel this operation and restore the subscription, visit the SubscribeURL included in this message."
	}
	return f.finish(&Content{Type: e.Type, MessageID: e.MessageID, Link: e.SubscribeURL}, &e, time.Time{})
}

// finish signs the envelope, and makes it the body of c. published is zero for a confirmation.
func (f *Formatter) finish(c *Content, e *envelope, published time.Time) (*Content, error) {
	if f.signer != nil {
		if err := f.signer.sign(e, published, f.certificateBase, f.topic.SNS.SignWithSHA256); err != nil {
			return nil, fmt.Errorf("an SNS message cannot be signed: %w", err)
		}
	}
	c.Body = e.encode()
	return c, nil
}

// confirmationID returns the MessageId of a confirmation. It is a hash, so that it does not reveal the token.
func confirmationID(c *api.Confirmation) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", c.Token, c.Since))
	return api.FormatUUID(binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:]))
}

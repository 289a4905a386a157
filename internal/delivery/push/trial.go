package push

import (
	"context"
	"math/rand/v2"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// Record describes a delivery for the subscription's owner. It must not contain credentials or the operator's details, such as the
// address of a mail server.
type Record struct {
	Sent   string // the request as text; empty: nothing was sent
	Status int    // the HTTP status; 0: there was no response
}

// Trial sends a test message, so that a subscriber sees at once whether the endpoint accepts deliveries. The message is not stored,
// counted or retried. Trial ignores the circuit breaker, the rate limit and whether the subscription is paused.
func (d *Dispatcher) Trial(ctx context.Context, o Outlet, body []byte) *api.DeliveryTestResult {
	var r Record
	begin := clock.Instant(d.cfg.Clock)
	f := d.test(ctx, o, body, &r)
	t := &api.DeliveryTestResult{Accepted: f == nil, Sent: r.Sent, Status: r.Status, Took: clock.Since(d.cfg.Clock, begin)}
	if f != nil {
		t.Reason, t.Advice = string(f.Reason), f.advice()
		t.Response, t.ResponseWithheld = f.Response, f.ResponseWithheld
		if p := o.Subscription.Protocol; f.Reason != Invalid && f.Reason != Unconfirmed && f.Reason != Unconfigured && (p == api.ProtocolMail || p == api.ProtocolSMS) {
			t.Advice = "The node could not pass the message to the mail server or SMS gateway. Ask the operator: the node logs the reason at level debug."
		}
	}
	return t
}

// trialUUID replaces the secret UUID of an SNS subscription in a test message, because the caller is shown the request.
const trialUUID = "00000000-0000-0000-0000-000000000000"

// test delivers the test message. It returns nil if the endpoint accepted it.
func (d *Dispatcher) test(ctx context.Context, o Outlet, body []byte, r *Record) *Failure {
	s := *o.Subscription
	if !confirmed(&s) {
		return &Failure{Reason: Unconfirmed}
	}
	s.SNS.UUID = trialUUID
	m := &api.Message{ID: api.MsgID(1 + rand.Uint64N(1<<53-1)), Body: body, Enqueued: d.cfg.Clock.Now(), DequeueCount: 1, Publication: &api.Publication{}}
	err := d.send(ctx, &Delivery{Topic: o.Topic, Subscription: &s, Message: m, Record: r})
	if err != nil {
		return failureOf(err)
	}
	return nil
}

// advice tells the subscription's owner what to do about the failure.
func (f *Failure) advice() string {
	switch f.Reason {
	case Invalid:
		return "The endpoint is not valid for this protocol. Check its spelling. To correct a URL, run: cmq subscription set TOPIC NAME --url URL"
	case Refused:
		return "Deliveries to this address are not allowed: it is in a private or reserved range, or belongs to the cluster itself. Use a public address, or ask the operator to list it in push.allow. For local development, cmq dev --any-aws-key allows private networks."
	case Unresolved:
		return "The host name cannot be resolved. Check its spelling and its DNS records."
	case Unreachable:
		return "The connection failed, or broke before a response arrived. Check that the endpoint listens on this port, that firewalls allow the connection, and that the URL begins with https if the endpoint uses TLS, and with http if it does not."
	case Certificate:
		return "The endpoint's certificate is not trusted: it has expired, is for another host name, or is signed by an unknown authority. Renew it, serve its whole chain, or set the subscription's ca."
	case Unconfirmed:
		return "The endpoint has not confirmed the subscription. It must visit the SubscribeURL of its confirmation message. Subscribe again to resend that message."
	case Unconfigured:
		return "The node has no mail server or SMS gateway for this protocol. Ask the operator to configure one on every node."
	case Unsigned:
		return "The node could not sign the message. Ask the operator: the node needs the cluster's signing key."
	case TimedOut:
		return "The endpoint did not respond within 15 s. It should store the message, respond with 200 immediately, and process the message afterwards."
	}
	return adviceOn(f.Status)
}

// adviceOn returns the advice for an HTTP status.
func adviceOn(status int) string {
	switch {
	case status >= 300 && status < 400:
		return "Redirects are not followed. Give the subscription the URL that the redirect points to."
	case status == 401 || status == 403:
		return "The endpoint rejected the credentials. Set the push header that it expects, such as Authorization, put the user name and password into the URL (http://USER:PASSWORD@HOST/), or let the endpoint verify the pushSecret signature."
	case status == 404 || status == 410:
		return "The endpoint has no handler at this path. Check the path of the URL."
	case status == 405:
		return "The endpoint does not accept POST, which all deliveries use."
	case status == 413:
		return "The endpoint does not accept a body of this size. Raise its limit, or lower maxMsgSize of the topic."
	case status == 415:
		return "The endpoint does not accept this content type. Set the subscription's push header Content-Type, change its notifyContentFormat, or let the endpoint accept the type."
	case status == 429 || status == 503:
		return "The endpoint is overloaded. Lower rateLimit or concurrency of the subscription. Deliveries honor the Retry-After header."
	}
	return "The endpoint must respond with a 2xx status. Check the endpoint's own log for the cause."
}

package sns

import (
	"errors"
	"regexp"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// protocol says how cmq delivers with a protocol of SNS.
type protocol struct {
	native    api.Protocol
	format    api.Format // unless RawMessageDelivery is set
	strategy  api.Strategy
	confirmed bool   // the endpoint must confirm the subscription
	endpoint  string // describes a valid endpoint
}

var protocols = map[string]protocol{
	"sqs":        {api.ProtocolQueue, api.FormatSNS, api.ExponentialRetry, false, ""},
	"http":       {api.ProtocolHTTP, api.FormatSNS, api.BackoffRetry, true, "a URL that begins with http://"},
	"https":      {api.ProtocolHTTP, api.FormatSNS, api.BackoffRetry, true, "a URL that begins with https://"},
	"email":      {api.ProtocolMail, api.FormatSNSRaw, api.ExponentialRetry, true, "an email address"},
	"email-json": {api.ProtocolMail, api.FormatSNS, api.ExponentialRetry, true, "an email address"},
	"sms":        {api.ProtocolSMS, api.FormatSNSRaw, api.ExponentialRetry, false, "a phone number"},
}

// refusedProtocols names the features behind the other protocols of SNS.
var refusedProtocols = map[string]string{"application": "mobile push", "lambda": "AWS Lambda", "firehose": "Amazon Data Firehose"}

// endpointAttribute keeps the ARN of a subscribed queue, or a phone number with separators, in api.SNSSubscription.Stored. Tools expect to
// read back what they have given.
const endpointAttribute = "Endpoint"

// separatedNumber matches a phone number that may have one hyphen, period or slash between two digits.
var separatedNumber = regexp.MustCompile(`^\+?[0-9]([-./]?[0-9]){2,14}$`)

// withoutSeparators returns a phone number as gateways expect it. Any other text is unchanged.
func withoutSeparators(number string) string {
	if !separatedNumber.MatchString(number) {
		return number
	}
	return strings.NewReplacer("-", "", ".", "", "/", "").Replace(number)
}

// endpointOfRequest identifies the endpoint in a Subscribe request.
func endpointOfRequest(protocol, endpoint string) frontend.Endpoint {
	if _, queue, isARN := api.ParseARN(endpoint, "sqs"); isARN {
		endpoint = api.FoldName(queue)
	}
	if protocol == "sms" {
		endpoint = withoutSeparators(endpoint)
	}
	return frontend.Endpoint{Text: protocol + " " + endpoint, IsOf: func(s *api.Subscription) bool {
		return protocolOf(s) == protocol && (s.Endpoint == endpoint || s.Protocol == api.ProtocolQueue && api.FoldName(s.QueueName()) == endpoint)
	}}
}

// readEndpoint validates the protocol and the endpoint of Subscribe. It returns a subscription that has them, and the default attributes.
// exists says that the topic has this subscription already, so that its address need not be allowed.
func (c call) readEndpoint(name, endpoint string, exists bool) (*api.Subscription, error) {
	p, known := protocols[name]
	switch {
	case refusedProtocols[name] != "":
		return nil, invalid("Protocol", "cmq does not support %s. Subscribe a queue or an HTTP endpoint instead.", refusedProtocols[name])
	case !known:
		return nil, invalid("Protocol", "The protocol %s is unknown. The protocols are sqs, http, https, email, email-json and sms.", awswire.Quote(name))
	}
	s := &api.Subscription{Protocol: p.native, Endpoint: endpoint, Format: p.format, Strategy: p.strategy}
	if p.native == api.ProtocolQueue {
		var err error
		s.Endpoint, err = c.parseQueueARN("Endpoint", endpoint)
		return s, err
	}
	if p.native == api.ProtocolSMS {
		s.Endpoint = withoutSeparators(endpoint)
	}
	isURL := p.native == api.ProtocolHTTP
	switch {
	case isURL && api.IsMasked(endpoint):
		return nil, invalid("Endpoint", "The URL has %s in the place of a credential. Give the whole URL.", api.Mask)
	case frontend.CheckEndpoint(c.Limits(), p.native, s.Endpoint) != nil, !awswire.ValidText(endpoint), isURL && !strings.HasPrefix(endpoint, name+"://"):
		return nil, invalid("Endpoint", "For the protocol %s, the endpoint must be %s, with at most %d bytes.", name, p.endpoint, c.Limits().EndpointLength)
	case !isURL, exists:
		return s, nil
	}
	err := c.config.CheckURL(endpoint)
	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Is(api.ErrEndpointFormat) {
		return nil, authorizationError.With("Use another URL. No setting allows this one (%s).", refusal.Text)
	}
	if err != nil { // the reason would reveal details of the server's network
		return nil, authorizationError.With("This cluster does not deliver to the address of the endpoint. Its operator can allow the address with the setting push.allow. " +
			"For local development, cmq dev --any-aws-key allows private networks.")
	}
	return s, nil
}

// protocolOf returns the protocol of any subscription, as SNS clients see it.
func protocolOf(s *api.Subscription) string {
	switch {
	case s.Protocol == api.ProtocolQueue:
		return "sqs"
	case s.Protocol == api.ProtocolMail && s.Format == api.FormatSNS:
		return "email-json"
	case s.Protocol == api.ProtocolMail:
		return "email"
	case s.Protocol == api.ProtocolSMS:
		return "sms"
	case strings.HasPrefix(strings.ToLower(s.Endpoint), "https:"):
		return "https"
	}
	return "http"
}

// endpointOf returns the endpoint of a subscription that the Backend has returned, as SNS clients see it.
func (c call) endpointOf(s *api.Subscription) string {
	switch given := s.SNS.Stored.Map()[endpointAttribute]; {
	case s.Protocol == api.ProtocolSMS && withoutSeparators(given) == s.Endpoint:
		return given
	case s.Protocol != api.ProtocolQueue || !api.ValidQueueName(s.QueueName()): // the Backend may have masked the name
		return s.Endpoint
	case given != "":
		return given
	}
	return c.ARN("sqs", c.AWSNumber(s.Account()), s.QueueName())
}

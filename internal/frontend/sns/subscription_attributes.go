package sns

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// The attributes of a subscription that can be set, beside deliveryAttribute.
const (
	rawAttribute     = "RawMessageDelivery"
	filterAttribute  = "FilterPolicy"
	scopeAttribute   = "FilterPolicyScope"
	redriveAttribute = "RedrivePolicy"

	certificateHostAttribute = notification.CertificateHostAttribute
)

// subscriptionChange is the validated form of the attributes in a request.
type subscriptionChange struct {
	api.SubscriptionSettings                   // without SNS.Stored
	values                   map[string]string // as GetSubscriptionAttributes would show them
	stored                   map[string]string // the values that are kept as text
}

// readSubscriptionAttributes validates the attributes for the subscription s. The metadata validates the filter policy, because the
// rules depend on its scope.
func (c call) readSubscriptionAttributes(given map[string]string, s *api.Subscription) (*subscriptionChange, error) {
	change := &subscriptionChange{values: make(map[string]string), stored: make(map[string]string)}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		value := given[name]
		var err error
		switch name {
		case rawAttribute:
			value = lowerWord(value)
			change.Format, err = readRawDelivery(value, s)
		case filterAttribute:
			value = withoutEmptyObject(value)
			change.FilterPolicy, err = &value, checkText(name, value, api.MaxFilterPolicyBytes)
			if err == nil && !c.Reserve(filterpolicy.MemoryFor(len(value))) { // the Backend parses it
				err = frontend.ErrNoRequestMemory
			}
		case scopeAttribute:
			change.FilterOnBody, err = new(value == "MessageBody"), oneOf(name, value, "MessageAttributes", "MessageBody")
		case redriveAttribute:
			value = withoutEmptyObject(value)
			change.stored[name] = value
			change.DeadLetter, err = c.readRedrivePolicy(value)
		case deliveryAttribute:
			change.stored[name] = value
			change.SNS.Delivery, err = readSubscriptionDeliveryPolicy(value, s)
			if err == nil {
				value = WithSubscriptionDefaults(value)
			}
		case certificateHostAttribute:
			change.stored[name] = value
			err = checkCertificateHost(value, s)
		case replayAttribute:
			value = withoutEmptyObject(value)
			change.stored[name] = value
			change.ReplayFrom, err = parseReplayPolicy(value)
		case "SubscriptionRoleArn":
			err = invalid(name, "cmq does not support Amazon Data Firehose.")
		default:
			err = invalid("AttributeName", "A subscription has no attribute %s that can be set.", awswire.Quote(name))
		}
		if err != nil {
			return nil, err
		}
		change.values[name] = value
	}
	return change, nil
}

// withoutEmptyObject returns "" for an empty JSON object, with which clients remove a policy.
func withoutEmptyObject(text string) string {
	inner, opened := strings.CutPrefix(strings.TrimSpace(text), "{")
	if opened && strings.TrimSpace(inner) == "}" {
		return ""
	}
	return text
}

// isRaw returns the attribute RawMessageDelivery. As in SNS, it is false for mail and SMS, whose protocol decides the format.
func isRaw(s *api.Subscription) bool {
	return s.Protocol != api.ProtocolMail && s.Protocol != api.ProtocolSMS && s.Format != api.FormatSNS && s.Format != api.FormatJSON
}

// readRawDelivery returns the new format of s, or nil if it does not change.
func readRawDelivery(text string, s *api.Subscription) (*api.Format, error) {
	raw, err := readBool(rawAttribute, text)
	switch {
	case err != nil || raw == isRaw(s):
		return nil, err
	case !s.Format.OfSNS():
		return nil, errCreatedByCMQ(rawAttribute)
	case s.Protocol != api.ProtocolQueue && s.Protocol != api.ProtocolHTTP:
		return nil, invalid(rawAttribute, "The protocol %s does not support raw message delivery.", protocolOf(s))
	case raw:
		return new(api.FormatSNSRaw), nil
	}
	return new(api.FormatSNS), nil
}

func errCreatedByCMQ(attribute string) error {
	return invalid(attribute, "A CMQ client has created the subscription, so it has CMQ's formats and retries. Change them with: cmq subscription set")
}

func readSubscriptionDeliveryPolicy(text string, s *api.Subscription) (*api.DeliveryPolicy, error) {
	if !s.Format.OfSNS() {
		return nil, errCreatedByCMQ(deliveryAttribute)
	}
	policy, err := parseSubscriptionDeliveryPolicy(text)
	return &policy, err
}

func checkCertificateHost(text string, s *api.Subscription) error {
	if !s.Format.OfSNS() {
		return errCreatedByCMQ(certificateHostAttribute)
	}
	if text != "" && !notification.ValidCertificateHost(text) {
		return invalid(certificateHostAttribute, "The value must be a host name, such as sns.us-east-1.amazonaws.com.")
	}
	return nil
}

type redrivePolicy struct {
	Target string `json:"deadLetterTargetArn"`
}

// readRedrivePolicy returns the name of the dead-letter queue, which is empty if text is.
func (c call) readRedrivePolicy(text string) (*string, error) {
	if text == "" {
		return &text, nil
	}
	var policy redrivePolicy
	if len(text) > maxValueBytes || !awscall.DecodeStrictly(text, &policy) {
		return nil, invalid(redriveAttribute, "The value must be a JSON object whose only member is deadLetterTargetArn.")
	}
	name, err := c.parseQueueARN(redriveAttribute, policy.Target)
	return &name, err
}

// showRedrivePolicy returns the text that the client has given, unless a CMQ client has chosen another dead-letter queue since then.
func (c call) showRedrivePolicy(s *api.Subscription) string {
	name := cmp.Or(s.Push.DeadLetterName, s.Push.AwaitedDeadLetter)
	if name == "" {
		return ""
	}
	var policy redrivePolicy
	if given := s.SNS.Stored.Map()[redriveAttribute]; awscall.DecodeStrictly(given, &policy) && strings.HasSuffix(policy.Target, ":"+name) {
		return given
	}
	return string(api.Payload(redrivePolicy{c.ARN("sqs", c.AWSNumber(s.Account()), name)}))
}

func scopeOf(s *api.Subscription) string {
	if s.Policy.OnBody {
		return "MessageBody"
	}
	return "MessageAttributes"
}

// subscriptionAttributes returns the attributes of a subscription that the Backend has returned.
func (c call) subscriptionAttributes(t *topic, s *api.Subscription) map[string]string {
	owner, confirmation := c.AWSNumber(s.Account()), s.SNS.Confirmation
	stored := s.SNS.Stored.Map()
	all := map[string]string{
		filterAttribute: s.Policy.Text, redriveAttribute: c.showRedrivePolicy(s),
		deliveryAttribute: stored[deliveryAttribute], certificateHostAttribute: stored[certificateHostAttribute],
		replayAttribute: stored[replayAttribute],
	}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	maps.Copy(all, map[string]string{
		"SubscriptionArn": c.subscriptionARN(t.address, s), "TopicArn": c.topicARNOf(t.address, s), "Owner": owner,
		"Protocol": protocolOf(s), endpointAttribute: c.endpointOf(s), rawAttribute: strconv.FormatBool(isRaw(s)),
		"SubscriptionPrincipal":        cmp.Or(s.SNS.Principal, "arn:aws:iam::"+owner+":root"),
		"PendingConfirmation":          strconv.FormatBool(confirmation.State != api.Confirmed),
		"ConfirmationWasAuthenticated": strconv.FormatBool(frontend.NeedsSignedUnsubscribe(s)),
	})
	if s.Policy.Text != "" {
		all[scopeAttribute] = scopeOf(s)
	}
	if s.Protocol == api.ProtocolHTTP && s.Format.OfSNS() {
		all["EffectiveDeliveryPolicy"] = string(api.Payload(showDeliveryPolicy(s.EffectiveDeliveryPolicy(t.Topic))))
	}
	return all
}

// activeSubscriptionAt is like subscriptionAt, but treats a subscription that its endpoint has ended as deleted.
func (c call) activeSubscriptionAt(ctx context.Context, arn string) (*topic, *api.Subscription, error) {
	t, s, err := c.subscriptionAt(ctx, arn)
	if err == nil && s.SNS.Confirmation.State == api.Unsubscribed {
		err = api.ErrSubscriptionNotExist
	}
	return t, s, err
}

func (c call) getSubscriptionAttributes(ctx context.Context, in *subscriptionInput) error {
	t, s, err := c.activeSubscriptionAt(ctx, in.SubscriptionARN)
	if err != nil {
		return err
	}
	all := c.subscriptionAttributes(t, s)
	if all[replayAttribute] != "" { // other subscriptions are shown even while the topic's set is unavailable
		latest, err := c.latestReplay(ctx, t)
		if err != nil {
			return err
		}
		all["ReplayStatus"] = showReplayStatus(latest)
		if latest != nil && !latest.HistoryBegins.IsZero() {
			all["CmqReplayHistoryBeginTime"] = latest.HistoryBegins.UTC().Format(timeLayout)
		}
	}
	c.Result = &attributesResult{all}
	return nil
}

type setSubscriptionAttributesInput struct {
	subscriptionInput
	attributeInput
}

func (c call) setSubscriptionAttributes(ctx context.Context, in *setSubscriptionAttributesInput) error {
	t, s, err := c.activeSubscriptionAt(ctx, in.SubscriptionARN)
	if err != nil {
		return err
	}
	change, err := c.readSubscriptionAttributes(map[string]string{in.AttributeName: in.AttributeValue}, s)
	if err != nil {
		return err
	}
	if in.AttributeName == replayAttribute {
		if err := c.setReplayPolicy(ctx, t, s, change.ReplayFrom); err != nil {
			return err
		}
		change.ReplayFrom = nil // only a new subscription has this setting
	}
	if s.Format.OfSNS() {
		change.SNS.Stored = awscall.ChangeOfAttributes(change.stored)
	}
	change.If = &api.SubscriptionCondition{ID: s.ID}
	return c.Backend().SetSubscriptionAttributes(ctx, t.target, change.SubscriptionSettings)
}

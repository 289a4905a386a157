package sqsimport

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/cli/sqsclient"
	"github.com/opencmq/cmq/internal/frontend/sns"
)

const (
	tagsName         = "Tags" // stands for the tags in a list of attributes
	policyAttribute  = "Policy"
	redriveAttribute = "RedrivePolicy"
	sizeAttribute    = "MaximumMessageSize"
	archiveAttribute = "ArchivePolicy"

	skipAdvice = "to import it without an attribute, use --skip-attribute NAME"
)

// kind lists the attributes of queues, of topics or of subscriptions. An attribute that is in no list is reported as left behind.
type kind struct {
	name      string
	fifo      string   // the attribute that chooses the type; it cannot be skipped
	effective []string // must be equal on both sides
	stored    []string // do not change what consumers get, so they are copied only if that is possible
	readOnly  []string
}

var (
	queueKind = kind{
		name: "queue", fifo: "FifoQueue",
		effective: []string{
			"ContentBasedDeduplication", "DeduplicationScope", "DelaySeconds", sizeAttribute, "MessageRetentionPeriod", policyAttribute,
			"ReceiveMessageWaitTimeSeconds", "RedriveAllowPolicy", redriveAttribute, "VisibilityTimeout",
		},
		stored: []string{"FifoThroughputLimit", "KmsDataKeyReusePeriodSeconds", "KmsMasterKeyId", "SqsManagedSseEnabled"},
		readOnly: []string{
			"QueueArn", createdAttribute, modifiedAttribute,
			"ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible", "ApproximateNumberOfMessagesDelayed",
		},
	}
	topicKind = kind{
		name: "topic", fifo: "FifoTopic",
		effective: []string{"ContentBasedDeduplication", "DeliveryPolicy", "FifoThroughputScope", sizeAttribute, policyAttribute, "SignatureVersion"},
		stored:    append(feedbackAttributes(), archiveAttribute, "DisplayName", "KmsMasterKeyId", "TracingConfig"),
		readOnly: []string{
			"TopicArn", "Owner", "EffectiveDeliveryPolicy", "BeginningArchiveTime", "SubscriptionsConfirmed", "SubscriptionsPending", "SubscriptionsDeleted",
		},
	}
	subscriptionKind = kind{
		name:      "subscription",
		effective: []string{"DeliveryPolicy", "FilterPolicy", "FilterPolicyScope", "RawMessageDelivery", redriveAttribute},
		readOnly: []string{
			"SubscriptionArn", "TopicArn", "Owner", "Protocol", "Endpoint", "SubscriptionPrincipal", "PendingConfirmation",
			"ConfirmationWasAuthenticated", "EffectiveDeliveryPolicy", "ReplayStatus", "CmqReplayHistoryBeginTime",
		},
	}
)

func feedbackAttributes() (names []string) {
	for _, protocol := range []string{"Application", "Firehose", "HTTP", "Lambda", "SQS"} {
		names = append(names, protocol+"SuccessFeedbackRoleArn", protocol+"FailureFeedbackRoleArn", protocol+"SuccessFeedbackSampleRate")
	}
	return names
}

// defaults has the values that apply while an attribute is not set.
var defaults = map[string]string{
	"ContentBasedDeduplication": "false", "FifoThroughputScope": "Topic", "FilterPolicy": "{}", "FilterPolicyScope": "MessageAttributes",
	"RawMessageDelivery": "false", "RedriveAllowPolicy": `{"redrivePermission":"allowAll"}`, "SignatureVersion": "1", "SqsManagedSseEnabled": "false",
}

// Skippable lists the values that Config.Skip may have.
func Skippable() []string {
	all := slices.Concat(queueKind.effective, queueKind.stored, topicKind.effective, topicKind.stored, subscriptionKind.effective, []string{tagsName})
	slices.Sort(all)
	return slices.Compact(all)
}

// definition describes a queue, a topic or a subscription as the destination should have it.
type definition struct {
	kind             *kind
	attributes, tags map[string]string
	deadLetterQueue  string // the name of the queue in RedrivePolicy, if any
	requiresTLS      bool
	notes            []string // what is left behind
}

func (d *definition) fifo() bool { return d.attributes[d.kind.fifo] != "" }

func (d *definition) notef(format string, args ...any) {
	d.notes = append(d.notes, fmt.Sprintf(format, args...))
}

type redrivePolicy struct {
	Target   string      `json:"deadLetterTargetArn"`
	Receives json.Number `json:"maxReceiveCount,omitempty"` // accepts a number or a string, and is written as a number
}

// splitARN splits the ARN of a queue or a topic before its name.
func splitARN(arn string) (prefix, name string) {
	i := strings.LastIndexByte(arn, ':') + 1
	return arn[:i], arn[i:]
}

// queuePrefix and topicPrefix convert between the two prefixes of the ARNs of one account and region.
func queuePrefix(prefix string) string { return strings.Replace(prefix, ":sns:", ":sqs:", 1) }
func topicPrefix(prefix string) string { return strings.Replace(prefix, ":sqs:", ":sns:", 1) }

// translate returns the definition for these attributes of the source. arn is that of the queue or topic. In policies, the ARNs of the
// account's queues and topics are replaced with those at the destination.
func (p *Plan) translate(k *kind, arn string, source map[string]string) (definition, error) {
	d := definition{kind: k, attributes: make(map[string]string)}
	prefix, _ := splitARN(arn)
	if prefix == "" {
		return d, fmt.Errorf("the source returns the invalid ARN %q", arn)
	}
	arns := strings.NewReplacer(`"`+queuePrefix(prefix), `"`+p.arnPrefix, `"`+topicPrefix(prefix), `"`+topicPrefix(p.arnPrefix))
	for _, name := range slices.Sorted(maps.Keys(source)) {
		switch value := source[name]; {
		case value == "" || slices.Contains(k.readOnly, name) || slices.Contains(p.config.Skip, name):
		case name == k.fifo:
			if value == "true" {
				d.attributes[name] = value
			}
		case name == policyAttribute || strings.HasPrefix(name, "Redrive"):
			d.attributes[name] = arns.Replace(value)
		case name == archiveAttribute:
			d.readArchivePolicy(value)
		case name == "ReplayPolicy" && value != "{}":
			d.notef("its ReplayPolicy is not copied, because an import starts no replay")
		case slices.Contains(k.effective, name) || slices.Contains(k.stored, name):
			d.attributes[name] = value
		case value != "{}":
			d.notef("cmq has no attribute %s", name)
		}
	}
	if d.attributes["KmsMasterKeyId"] != "" {
		delete(d.attributes, "SqsManagedSseEnabled") // a request may name only one kind of encryption
	}
	if others := otherUsers(source[policyAttribute], prefix); len(others) > 0 {
		d.notef("its Policy names %s, whose requests still go to the source", strings.Join(others, ", "))
	}
	var err error
	d.requiresTLS, err = p.requiresTLS(k, d.attributes[policyAttribute])
	if err != nil {
		return d, fmt.Errorf("cmq would refuse its Policy: %w (%s)", err, skipAdvice)
	}
	return d, d.readRedrivePolicy(p.arnPrefix)
}

func (d *definition) readArchivePolicy(text string) {
	switch window, err := sns.ParseArchivePolicy(text); {
	case err != nil:
		d.notef("its ArchivePolicy %s and its archived messages are not copied; cmq keeps messages for up to 15 days, "+
			"with: cmq topic set NAME --rewind 15d", text)
	case window > 0:
		d.attributes[archiveAttribute] = text
		d.notef("its archived messages are not copied, so a replay in cmq has only what is published to cmq")
	}
}

func (d *definition) readRedrivePolicy(arnPrefix string) error {
	text := d.attributes[redriveAttribute]
	if text == "" {
		return nil
	}
	var policy redrivePolicy
	if json.Unmarshal([]byte(text), &policy) != nil || !strings.HasPrefix(policy.Target, arnPrefix) {
		return fmt.Errorf("RedrivePolicy does not name a queue of the same account and region: %q", text)
	}
	_, d.deadLetterQueue = splitARN(policy.Target)
	normalized, err := json.Marshal(policy)
	d.attributes[redriveAttribute] = string(normalized)
	return err
}

var (
	denyStatement = regexp.MustCompile(`"Effect"\s*:\s*"Deny"`)
	// serviceOrARN matches a service principal, or an ARN with its service and account.
	serviceOrARN = regexp.MustCompile(`"([a-z0-9.-]+\.amazonaws\.com|arn:[^:"]*:([^:"]*):[^:"]*:([^:"]*):[^"]*)"`)
)

// requiresTLS reports whether a policy denies requests without TLS. It fails if the policy has a Deny statement that cmq would refuse.
func (p *Plan) requiresTLS(k *kind, policy string) (bool, error) {
	switch {
	case !denyStatement.MatchString(policy):
		return false, nil
	case k == &topicKind:
		return p.config.CheckTopicPolicy(policy)
	}
	return p.config.CheckQueuePolicy(policy)
}

// otherUsers lists what a policy names beside the users, queues and topics of the own account: other accounts, and services such as S3.
func otherUsers(policy, ownPrefix string) (others []string) {
	for _, match := range serviceOrARN.FindAllStringSubmatch(policy, -1) {
		name, service, account := match[1], match[2], match[3]
		own := strings.HasPrefix(name, queuePrefix(ownPrefix)) || strings.HasPrefix(name, topicPrefix(ownPrefix)) ||
			service == "iam" && strings.HasSuffix(ownPrefix, ":"+account+":")
		if !own && name != "sns.amazonaws.com" && !slices.Contains(others, name) {
			others = append(others, name)
		}
	}
	return others
}

// readTags takes the result of listing the tags at the source, and keeps the tags that a user can set.
func (d *definition) readTags(tags map[string]string, err error) error {
	if stopsImport(err) {
		return err
	}
	if err != nil {
		d.notef("its tags cannot be read: %v", err)
	}
	d.tags = maps.Clone(tags)
	maps.DeleteFunc(d.tags, func(key, _ string) bool { return strings.HasPrefix(strings.ToLower(key), "aws:") })
	if len(d.tags) < len(tags) {
		d.notef("tags that begin with aws: belong to AWS, and are not copied")
	}
	return nil
}

// hasEffect reports whether cmq behaves differently without an attribute of d.
func (d *definition) hasEffect(name string) bool {
	return !slices.Contains(d.kind.stored, name) && (name != policyAttribute || d.requiresTLS)
}

// compare returns an error if the destination's object, with these attributes and tags, behaves differently. It notes other differences.
// A relay accepts every value, because it restarts long after the objects have begun to be managed in cmq.
func (p *Plan) compare(d *definition, attributes, tags map[string]string) error {
	if d.fifo() != (attributes[d.kind.fifo] == "true") {
		return fmt.Errorf("cmq already has this %s, but only one of the two %[1]ss is a FIFO %[1]s; delete the %[1]s in cmq", d.kind.name)
	}
	names := slices.Sorted(maps.Keys(d.attributes))
	if d.kind == &subscriptionKind { // an additional filter would drop messages
		names = slices.DeleteFunc(slices.Clone(d.kind.effective), func(name string) bool { return slices.Contains(p.config.Skip, name) })
	}
	hasTLS, _ := p.requiresTLS(d.kind, attributes[policyAttribute])
	var conflicts []string
	for _, name := range names {
		switch want, have := d.attributes[name], attributes[name]; {
		case d.kind.equalValues(name, want, have):
		case have == "" && (name == archiveAttribute || !d.hasEffect(name)):
			d.notef("in cmq, it has no %s", name)
		case name == archiveAttribute:
			d.notef("cmq keeps its own %s", name)
		case !d.hasEffect(name) || name == policyAttribute && hasTLS:
			d.notef("cmq keeps its own %s; the difference has no effect", name)
		case p.config.Follow:
			d.notef("cmq keeps its own %s", name)
		default:
			conflicts = append(conflicts, fmt.Sprintf("%s is %s instead of %s", name, cmp.Or(have, "not set"), cmp.Or(want, "not set")))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(d.tags)) {
		if have, ok := tags[key]; !ok || have != d.tags[key] {
			d.notef("in cmq, its tag %q is missing or has another value", key)
		}
	}
	if len(conflicts) > 0 {
		return fmt.Errorf("cmq already has this %s, but %s; change the %[1]s, or keep its value with --skip-attribute NAME",
			d.kind.name, strings.Join(conflicts, ", and "))
	}
	return nil
}

// equalValues compares two values of an attribute. In a policy, white space and the order of members do not matter.
func (k *kind) equalValues(name, want, have string) bool {
	want, have = cmp.Or(want, defaults[name]), cmp.Or(have, defaults[name])
	if want == have {
		return true
	}
	if name == archiveAttribute { // the days may be a number or a string
		wanted, _ := sns.ParseArchivePolicy(want)
		window, _ := sns.ParseArchivePolicy(have)
		return wanted == window
	}
	if name == "DeliveryPolicy" && k == &topicKind {
		have = sns.WithTopicDefaults(have)
	} else if name == "DeliveryPolicy" {
		have = sns.WithSubscriptionDefaults(have)
	}
	var x, y any
	switch {
	case json.Unmarshal([]byte(want), &x) != nil || json.Unmarshal([]byte(have), &y) != nil:
		return false
	case name == "DeliveryPolicy": // the source may return it with or without the defaults of the missing members
		return isPartOf(x, y)
	}
	return reflect.DeepEqual(x, y)
}

// isPartOf reports whether two JSON values are equal, except for members that part lacks or has as null.
func isPartOf(part, whole any) bool {
	members, isObject := part.(map[string]any)
	if !isObject {
		return part == nil || reflect.DeepEqual(part, whole)
	}
	all, _ := whole.(map[string]any)
	for name, member := range members {
		if !isPartOf(member, all[name]) {
			return false
		}
	}
	return true
}

// create calls request with the attributes and tags. If cmq refuses them, it tries again without the KMS key,
// which a cluster without storage keys refuses. Then it omits all attributes that have no effect, and then the tags.
func (d *definition) create(request func(attributes, tags map[string]string) error) error {
	refusal := request(d.attributes, d.tags)
	if !sqsclient.MayConcernAttribute(refusal) {
		return refusal
	}
	if d.attributes["KmsMasterKeyId"] != "" {
		withoutKey := maps.Clone(d.attributes)
		delete(withoutKey, "KmsMasterKeyId")
		delete(withoutKey, "KmsDataKeyReusePeriodSeconds")
		err := request(withoutKey, d.tags)
		if err == nil {
			d.notef("it was created without KmsMasterKeyId, because of: %v", refusal)
		}
		if !sqsclient.MayConcernAttribute(err) {
			return err
		}
	}
	needed := maps.Clone(d.attributes)
	var omitted []string
	for _, name := range slices.Sorted(maps.Keys(needed)) {
		if !d.hasEffect(name) {
			delete(needed, name)
			omitted = append(omitted, name)
		}
	}
	err := refusal
	if len(omitted) > 0 {
		err = request(needed, d.tags)
	}
	if sqsclient.MayConcernAttribute(err) && len(d.tags) > 0 {
		omitted = append(omitted, tagsName)
		err = request(needed, nil)
	}
	switch {
	case sqsclient.MayConcernAttribute(err):
		return fmt.Errorf("%w (%s)", err, skipAdvice)
	case err == nil:
		d.notef("it was created without %s, because of: %v", strings.Join(omitted, ", "), refusal)
	}
	return err
}

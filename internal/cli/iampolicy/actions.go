package iampolicy

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// service describes how the IAM actions of SQS or SNS relate to cmq's permissions.
type service struct {
	name        string // in IAM
	prefix      string // of cmq's actions
	resource    string // a resource of cmq, without the name
	create, tag string // to create a resource with tags, AWS requires both actions
	permissions []permission
}

// permission is a group of cmq's actions. Its fields are lists of names, separated by spaces.
type permission struct {
	actions string
	calls   string // the IAM actions whose requests need it; without any, it is only ever denied
	covers  string // further IAM actions whose effect it has in CMQ's protocols and the console
}

var services = []*service{
	{"sqs", "cmqqueue:", "qcs::tdmq:::queue/", "CreateQueue", "TagQueue", []permission{
		{"SendMessage BatchSendMessage", "SendMessage", ""},
		{"ReceiveMessage BatchReceiveMessage", "ReceiveMessage", ""},
		{"DeleteMessage BatchDeleteMessage", "DeleteMessage", ""},
		{"ChangeMessageVisibility BatchChangeMessageVisibility", "ChangeMessageVisibility", ""},
		{"QueryQueueRoute", "GetQueueUrl", ""},
		{"ListQueue", "ListQueues", "GetQueueAttributes ListQueueTags"},
		{"GetQueueAttributes", "GetQueueAttributes ListQueueTags", ""},
		{"ListDeadLetterSourceQueues", "ListDeadLetterSourceQueues", ""},
		{"CreateQueue", "CreateQueue", ""},
		{"SetQueueAttributes", "SetQueueAttributes TagQueue UntagQueue AddPermission RemovePermission", ""},
		{"UnbindDeadLetterQueue", "SetQueueAttributes", ""},
		{"ClearQueue", "PurgeQueue", ""},
		{"DeleteQueue", "DeleteQueue", ""},
		{"StartJob", "StartMessageMoveTask", "PurgeQueue"},
		{"SetJobState", "CancelMessageMoveTask", "StartMessageMoveTask PurgeQueue"},
		{"ListJob", "ListMessageMoveTasks", ""},
		{"PeekMessage", "", "ReceiveMessage"},
		{"DeadLetterMessage", "", "DeleteMessage"},
		{"SetMessageDelay", "", "ChangeMessageVisibility"},
		{"SetMessageState", "", "StartMessageMoveTask"},
		{"ListQueueLoad GetQueueHistory", "", "GetQueueAttributes"},
	}},
	{"sns", "cmqtopic:", "qcs::tdmq:::topic/", "CreateTopic", "TagResource", []permission{
		{"PublishMessage BatchPublishMessage", "Publish", ""},
		{"ListTopic", "ListTopics", "GetTopicAttributes ListTagsForResource"},
		{"GetTopicAttributes", "GetTopicAttributes ListTagsForResource", ""},
		{"CreateTopic", "CreateTopic", ""},
		{"SetTopicAttributes", "SetTopicAttributes TagResource UntagResource AddPermission RemovePermission", ""},
		{"DeleteTopic", "DeleteTopic", ""},
		{"Subscribe", "Subscribe", ""},
		{"Unsubscribe", "Unsubscribe", ""},
		{"ListSubscriptionByTopic", "ListSubscriptions ListSubscriptionsByTopic", "GetSubscriptionAttributes"},
		{"GetSubscriptionAttributes", "GetSubscriptionAttributes", ""},
		{"SetSubscriptionAttributes ClearSubscriptionFilterTags", "SetSubscriptionAttributes", ""},
		{"TestSubscription", "", "Publish"},
	}},
}

// accountWide lists the actions that AWS checks against the account, and not against a queue or topic.
var accountWide = []string{"ListQueues", "ListTopics", "ListSubscriptions"}

// prerequisites lists for an action the other actions that AWS requires on the same queue, and cmq does not.
var prerequisites = map[string][]string{
	"StartMessageMoveTask":  {"ReceiveMessage", "DeleteMessage", "GetQueueAttributes"},
	"CancelMessageMoveTask": {"ReceiveMessage", "DeleteMessage", "GetQueueAttributes"},
	"ListMessageMoveTasks":  {"GetQueueAttributes"},
}

// stepOf maps a permission to an IAM action during which cmq checks it too, and AWS does not: a repeated creation compares
// the attributes, and deleting a topic deletes its subscriptions.
var stepOf = map[string]string{
	"GetQueueAttributes": "CreateQueue", "GetTopicAttributes": "CreateTopic", "GetSubscriptionAttributes": "Subscribe",
	"Unsubscribe": "DeleteTopic",
}

var actionSyntax = regexp.MustCompile(`^(\*|[\w*?-]+:[\w*?-]+)$`)

// actions returns the IAM actions of the service that cmq implements.
func (v *service) actions() (all []string) {
	for _, p := range v.permissions {
		all = union(all, strings.Fields(p.calls))
	}
	return all
}

// matching returns the actions that match one of the patterns.
func (v *service) matching(patterns ...string) []string {
	return slices.DeleteFunc(v.actions(), func(action string) bool {
		return !slices.ContainsFunc(patterns, func(p string) bool { return matchesAction(p, v.name+":"+action) })
	})
}

// actionsOf returns the actions of the service to which the statement applies.
func (s *statement) actionsOf(v *service) []string {
	if s.notAction {
		return without(v.actions(), v.matching(s.actions...))
	}
	return v.matching(s.actions...)
}

func matchesAction(pattern, action string) bool {
	return matches(strings.ToLower(pattern), strings.ToLower(action))
}

// matches applies the wildcards * and ?. Callers have checked that the pattern has no other special characters.
func matches(pattern, text string) bool {
	ok, _ := path.Match(pattern, text)
	return ok
}

func without(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) })
}

func union(a, b []string) []string { return slices.Concat(a, without(b, a)) }

func intersection(a, b []string) []string { return without(a, without(a, b)) }

func prefixed(prefix string, names []string) (all []string) {
	for _, name := range names {
		all = append(all, prefix+name)
	}
	return all
}

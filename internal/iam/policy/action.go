package policy

import (
	"fmt"
	"strings"

	"github.com/opencmq/cmq/internal/base/nearest"
)

// Action is one permission: an action of the API, as an index into actionTable. The zero value is no action.
type Action uint8

// Kind is the type of resource that an action applies to. Kinds are bits and can be combined.
type Kind uint8

const (
	Queue Kind = 1 << iota
	Topic
	Subscription // a permission on a topic also covers all its subscriptions
)

// Class groups actions by purpose. Presets are defined in terms of classes.
type Class uint8

const (
	View    Class = iota // reading settings and counts, but no messages
	Send                 // adding messages to a queue or topic
	Receive              // reading and settling messages
	Manage               // changing the resource itself

	// Credentials is reading the credentials of subscriptions, which agents need. No wildcard allows it: a statement must name the action.
	Credentials
)

// actionInfo describes one action of the API and its names in policies.
type actionInfo struct {
	name  string // of API 2.0, for the services cmqqueue, cmqtopic and tdmq
	cloud string // of API 3.0, for the service tdmq; "" if it has none
	kind  Kind
	class Class
}

// actionTable lists the actions that have their own permission; withoutPermission lists the others. It must have fewer than 64
// entries, so that an actionSet fits in a uint64.
var actionTable = [...]actionInfo{
	0:  {},
	1:  {"CreateQueue", "CreateCmqQueue", Queue, Manage},
	2:  {"ListQueue", "DescribeCmqQueues", Queue, View},
	3:  {"GetQueueAttributes", "DescribeCmqQueueDetail", Queue, View},
	4:  {"SetQueueAttributes", "ModifyCmqQueueAttribute", Queue, Manage},
	5:  {"DeleteQueue", "DeleteCmqQueue", Queue, Manage},
	6:  {"RewindQueue", "RewindCmqQueue", Queue, Manage},
	7:  {"ClearQueue", "ClearCmqQueue", Queue, Manage},
	8:  {"ListDeadLetterSourceQueues", "DescribeCmqDeadLetterSourceQueues", Queue, View},
	9:  {"UnbindDeadLetterQueue", "UnbindCmqDeadLetter", Queue, Manage},
	10: {"QueryQueueRoute", "", Queue, View},
	11: {"SendMessage", "SendCmqMsg", Queue, Send},
	12: {"BatchSendMessage", "", Queue, Send},
	13: {"ReceiveMessage", "", Queue, Receive},
	14: {"BatchReceiveMessage", "", Queue, Receive},
	15: {"DeleteMessage", "", Queue, Receive},
	16: {"BatchDeleteMessage", "", Queue, Receive},
	17: {"ChangeMessageVisibility", "", Queue, Receive},
	18: {"BatchChangeMessageVisibility", "", Queue, Receive},
	19: {"DeadLetterMessage", "", Queue, Receive},
	20: {"BatchDeadLetterMessage", "", Queue, Receive},
	21: {"ListPreparedMessages", "", Queue, Send},
	22: {"PeekMessage", "", Queue, Receive},
	23: {"StartJob", "", Queue, Manage},
	24: {"SetJobState", "", Queue, Manage},
	25: {"ListJob", "", Queue, View},
	26: {"ListQueueLoad", "", Queue, View},
	27: {"ConfirmTransaction", "", Queue, Send},
	28: {"CreateTopic", "CreateCmqTopic", Topic, Manage},
	29: {"ListTopic", "DescribeCmqTopics", Topic, View},
	30: {"GetTopicAttributes", "DescribeCmqTopicDetail", Topic, View},
	31: {"SetTopicAttributes", "ModifyCmqTopicAttribute", Topic, Manage},
	32: {"DeleteTopic", "DeleteCmqTopic", Topic, Manage},
	33: {"QueryTopicRoute", "", Topic, View},
	34: {"PublishMessage", "PublishCmqMsg", Topic, Send},
	35: {"BatchPublishMessage", "", Topic, Send},
	36: {"Subscribe", "CreateCmqSubscribe", Subscription, Manage},
	37: {"ListSubscriptionByTopic", "DescribeCmqSubscriptionDetail", Subscription, View},
	38: {"GetSubscriptionAttributes", "DescribeCmqSubscriptionDetail", Subscription, View},
	39: {"SetSubscriptionAttributes", "ModifyCmqSubscriptionAttribute", Subscription, Manage},
	40: {"ClearSubscriptionFilterTags", "ClearCmqSubscriptionFilterTags", Subscription, Manage},
	41: {"Unsubscribe", "DeleteCmqSubscribe", Subscription, Manage},
	42: {"TestSubscription", "", Subscription, Manage},
	43: {"ListSubscriptionByAgent", "", Subscription, Credentials},
	44: {"ReceiveSubscriptionMessage", "", Subscription, Receive},
	45: {"DeleteSubscriptionMessage", "", Subscription, Receive},
	46: {"ChangeSubscriptionMessageVisibility", "", Subscription, Receive},
	47: {"GetQueueHistory", "", Queue, View},
	48: {"GetSubscriptionHistory", "", Subscription, View},
	49: {"ListAlarm", "", Queue, View},
	50: {"TraceMessage", "", Queue, View},
	51: {"SetMessageState", "", Queue, Manage},
	52: {"SetMessageDelay", "", Queue, Manage},
	53: {"SetSubscriptionMessageState", "", Subscription, Manage},
	54: {"RewindTopic", "", Topic, Manage}, // its name must not match a pattern for the actions on subscriptions, such as *Subscri*
}

// withoutPermission lists the actions that a policy cannot name, with the reason.
var withoutPermission = map[string]string{
	"ListDeadLetterGroups":    "shows parts of messages, and needs the permission PeekMessage",
	"ResendMessage":           "needs the permissions PeekMessage, DeleteMessage, and SendMessage or PublishMessage for the source",
	"ListEndpoint":            "needs no permission: every access key may list the addresses of the cluster",
	"ListMessageGroups":       "shows parts of messages, and needs the permission PeekMessage",
	"OpenSession":             "is a part of sending, and needs the permission SendMessage or PublishMessage",
	"PeekSubscriptionMessage": "needs the permission SetSubscriptionMessageState",
	"RewindSubscription":      "needs the permissions RewindTopic and SetSubscriptionAttributes",
	"TestFilterPolicy":        "needs no permission: it uses only the data in the request",

	"ListSubscriptionDelivery": "needs the permission GetSubscriptionAttributes",
}

// ActionNamed finds an action by its name in API 2.0 or 3.0, ignoring case. It returns 0 if no action with this name has a
// permission.
func ActionNamed(name string) Action {
	for i := 1; i < len(actionTable); i++ {
		if strings.EqualFold(actionTable[i].name, name) || name != "" && strings.EqualFold(actionTable[i].cloud, name) {
			return Action(i)
		}
	}
	return 0
}

// ExplainUnknownAction returns a message that explains why ActionNamed did not find the name.
func ExplainUnknownAction(name string) string {
	if why := withoutPermission[name]; why != "" {
		return name + " " + why
	}
	names := make([]string, len(actionTable)-1)
	for i := range names {
		names[i] = actionTable[i+1].name
	}
	return fmt.Sprintf("there is no action %s%s", quote(name), nearest.Hint(name, names))
}

func (a Action) String() string { return actionTable[a].name }

// Kind returns the type of resource that the action applies to.
func (a Action) Kind() Kind { return actionTable[a].kind }

// Class returns the action's class.
func (a Action) Class() Class { return actionTable[a].class }

// Qualified returns the action's name in a policy, with its service: "cmqqueue:SendMessage".
func (a Action) Qualified() string {
	if actionTable[a].kind&Queue == 0 {
		return "cmqtopic:" + actionTable[a].name
	}
	return "cmqqueue:" + actionTable[a].name
}

// actionSet is a set of actions, with one bit for each.
type actionSet uint64

func setOf(a Action) actionSet { return 1 << a }

func (s actionSet) has(a Action) bool { return s&setOf(a) != 0 }

// deniedWith lists for an action the other forms of the same operation. A statement that denies the action denies these too.
var deniedWith = map[string][]string{
	"SendMessage":             {"BatchSendMessage", "ConfirmTransaction"},
	"ReceiveMessage":          {"BatchReceiveMessage"},
	"DeleteMessage":           {"BatchDeleteMessage"},
	"ChangeMessageVisibility": {"BatchChangeMessageVisibility"},
	"DeadLetterMessage":       {"BatchDeadLetterMessage"},
	"PublishMessage":          {"BatchPublishMessage"},
}

// withOtherForms adds the actions of deniedWith.
func (s actionSet) withOtherForms() actionSet {
	for a := Action(1); int(a) < len(actionTable); a++ {
		if !s.has(a) {
			continue
		}
		for _, form := range deniedWith[actionTable[a].name] {
			s |= setOf(ActionNamed(form))
		}
	}
	return s
}

// withoutCredentials removes the actions of the class Credentials.
func (s actionSet) withoutCredentials() actionSet {
	for a := Action(1); int(a) < len(actionTable); a++ {
		if actionTable[a].class == Credentials {
			s &^= setOf(a)
		}
	}
	return s
}

// services lists the Tencent Cloud services whose actions cmq implements, with the kinds of their resources.
var services = []struct {
	name string
	kind Kind
}{{"cmqqueue", Queue}, {"cmqtopic", Topic | Subscription}, {"tdmq", Queue | Topic | Subscription}}

// matchActions returns the actions of a service whose name matches the lower-case pattern, and all action names of that service.
func matchActions(service, pattern string) (found actionSet, names []string) {
	for _, s := range services {
		for i := 1; i < len(actionTable) && s.name == service; i++ {
			if actionTable[i].kind&s.kind == 0 {
				continue
			}
			for _, name := range []string{actionTable[i].name, actionTable[i].cloud} {
				if name == "" || name == actionTable[i].cloud && service != "tdmq" {
					continue
				}
				names = append(names, name)
				if glob(pattern, name) {
					found |= setOf(Action(i))
				}
			}
		}
	}
	return found, names
}

// actionsOn returns all actions that apply to resources of the given kinds.
func actionsOn(kind Kind) (all actionSet) {
	for i := 1; i < len(actionTable); i++ {
		if actionTable[i].kind&kind != 0 {
			all |= setOf(Action(i))
		}
	}
	return all
}

const allActions = actionSet(1<<len(actionTable) - 2)

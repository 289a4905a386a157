package policy

import (
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// Resource is a queue, topic or subscription that an action applies to or shows. It has no account field, because names are looked
// up in the caller's account.
type Resource struct {
	Kind         Kind
	Name         string // of the queue or topic
	Subscription string // empty unless the action concerns a subscription of the topic
	Creator      string // the user that created the queue or topic; the caller if it does not exist yet
}

// callerVariable stands for the number of the calling user in a resource pattern.
const callerVariable = "${uin}"

// pattern is a resource of a statement: a set of queues, topics or subscriptions.
type pattern struct {
	kind         Kind
	actions      actionSet // the actions that apply to such resources
	creator      string    // a user's number, or callerVariable; "" matches any creator
	name         string    // for glob
	subscription string    // for glob; "" matches the topic itself and all its subscriptions
}

func (p *pattern) covers(r *Resource, user string) bool {
	if p.kind&r.Kind == 0 || !glob(p.name, r.Name) || p.subscription != "" && (r.Subscription == "" || !glob(p.subscription, r.Subscription)) {
		return false
	}
	return p.creator == "" || p.creator == r.Creator || p.creator == callerVariable && user == r.Creator
}

// segments shows the syntax of a resource in error messages.
const segments = "qcs::SERVICE:REGION:ACCOUNT:RESOURCE"

// resource parses one resource of a statement. The result has no actions if the resource was refused, or belongs to a service that
// cmq does not have.
func (p *parser) resource(n *node) (found pattern) {
	if n.text == "*" {
		return pattern{kind: Queue | Topic | Subscription, actions: allActions, name: "*"}
	}
	if strings.HasPrefix(n.text, "arn:aws") {
		p.refuseAWS(n.at)
		return found
	}
	parts := strings.Split(n.text, ":")
	if len(parts) != 6 || parts[0] != "qcs" {
		p.refuse(n.at, badSegments, "%s has %d parts between colons; a resource must be \"*\", or have six parts: %s", quote(n.text), len(parts), segments)
		return found
	}
	project, service, region, account := parts[1], parts[2], parts[3], parts[4]
	if !p.checkService(n, service, badSegments, "resources are "+segments) {
		return found
	}
	if !p.isOwnAccount(account) {
		p.refuse(n.at, badAccount, "%s belongs to %s, and this policy to account %s: leave the account empty, as in qcs::%s::%s", quote(n.text), account, p.options.Account, service, ":"+parts[5])
		return found
	}
	found, help, known := parseResourcePath(service, parts[5])
	switch {
	case help == "":
		p.known = true
		if project != "" {
			p.note("projects are ignored: %s applies to all projects", quote(n.text))
		}
		if region != "" && region != "*" {
			p.note("regions are ignored: %s applies to this whole cluster", quote(n.text))
		}
	case p.options.Lenient && service == "tdmq" && !known:
		p.foreign = true // a resource of another TDMQ product
	default:
		p.refuse(n.at, badResource, "%s is not a valid resource; write %s", quote(n.text), help)
	}
	return found
}

// forms lists the accepted forms of the part of a resource after the last colon, by service.
var forms = []struct {
	service, word string
	kind          Kind
	help          string
}{
	{"cmqqueue", "queueName", Queue, "queueName/uin/CREATOR/NAME, with * for any creator"},
	{"cmqtopic", "topicName", Topic | Subscription, "topicName/uin/CREATOR/NAME, with * for any creator"},
	{"tdmq", "queue", Queue, "queue/NAME"},
	{"tdmq", "cmqqueue", Queue, "cmqqueue/NAME"},
	{"tdmq", "topic", Topic | Subscription, "topic/NAME"},
	{"tdmq", "cmqtopic", Topic | Subscription, "cmqtopic/NAME"},
	{"tdmq", "subscription", Subscription, "subscription/TOPIC/NAME"},
	{"tdmq", "dlq", Queue, "dlq/SOURCE/NAME"},
}

// parseResourcePath parses the last part of a resource. If the text is invalid, help shows the correct syntax. known reports whether
// the first word is one of the forms.
func parseResourcePath(service, text string) (found pattern, help string, known bool) {
	word, rest, _ := strings.Cut(text, "/")
	var words []string
	for _, f := range forms {
		if f.service != service {
			continue
		}
		words = append(words, f.help)
		switch {
		case text == "*":
			found.kind, found.name = found.kind|f.kind, "*"
		case word == f.word:
			found.kind = f.kind
			if !found.read(word, strings.Split(strings.ToLower(rest), "/")) {
				return pattern{}, f.help, true
			}
		}
	}
	if found.kind == 0 {
		return found, strings.Join(words, ", "), false
	}
	found.actions = actionsOn(found.kind)
	if word == "dlq" {
		found.actions = setOf(ActionNamed("ListDeadLetterSourceQueues")) // the only action that is checked on dlq resources
	}
	return found, "", true
}

// read parses the path elements after the first word.
func (p *pattern) read(word string, parts []string) bool {
	p.name = parts[len(parts)-1]
	switch {
	case len(parts) == 1 && p.name == "*":
		return true
	case word == "queueName" || word == "topicName":
		if len(parts) == 3 && parts[0] == "uin" {
			parts = parts[1:] // older documents omit "uin"
		}
		if len(parts) != 2 || !isUser(parts[0]) {
			return false
		}
		if parts[0] != "*" {
			p.creator = parts[0]
		}
	case word == "subscription" || word == "topic" && len(parts) == 2:
		if len(parts) != 2 || !isName(parts[0]) {
			return false
		}
		p.name, p.subscription, p.kind = parts[0], parts[1], Subscription
		return isName(p.name) && isName(p.subscription)
	case word == "dlq":
		return len(parts) == 2 && isName(parts[0]) && isName(parts[1])
	case len(parts) != 1:
		return false
	}
	return isName(p.name)
}

func isUser(text string) bool {
	return text == "*" || text == callerVariable || text != "" && strings.Trim(text, "0123456789") == ""
}

// isName reports whether a pattern can match a valid name of a queue, topic or subscription.
func isName(pattern string) bool {
	base, suffix, dotted := strings.Cut(pattern, ".")
	if dotted && !glob("."+suffix, api.FIFOSuffix) {
		return false
	}
	fixed := strings.ReplaceAll(base, "*", "")
	return api.ValidTopicName(fixed) || fixed == "" && base != ""
}

// isOwnAccount reports whether the account part of a resource refers to the account that owns the policy. Presets of the published
// service write -1.
func (p *parser) isOwnAccount(account string) bool {
	switch kind, number, _ := strings.Cut(account, "/"); {
	case account == "" || account == "*":
		return true
	case kind == "uin" || kind == "uid":
		return number == p.options.Account || number == "-1" || number == "*" || number == callerVariable
	}
	return false
}

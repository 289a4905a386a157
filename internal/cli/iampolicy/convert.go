package iampolicy

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/base/nearest"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// Options name the AWS account and region that cmq replaces. An empty field means the only one that the policy names.
type Options struct{ Account, Region string }

// maxBytes is far above IAM's limit of 10,240 characters without whitespace. It bounds the time of a conversion.
const maxBytes = 128 << 10

// rule is the part of a statement that concerns one service.
type rule struct {
	*service
	label       string
	deny        bool
	calls       []string // IAM actions
	names       []string
	comparisons []comparison
}

type converter struct {
	statements []statement
	home       arn               // see findHome
	spellings  map[string]string // see checkCase
	rules      []rule
	result     []converted
	notes      []string
}

// Convert returns an IAM policy in cmq's format, with notes on the parts that it has skipped or that work differently.
func Convert(text string, o Options) (document string, notes []string, err error) {
	if len(text) > maxBytes {
		return "", nil, fmt.Errorf("the file has more than %d bytes; import one policy at a time", maxBytes)
	}
	c := &converter{spellings: map[string]string{}}
	c.statements, err = readPolicy(text)
	if err != nil {
		return "", nil, err
	}
	err = c.findHome(o)
	if err != nil {
		return "", nil, err
	}
	var problems []error
	for _, s := range c.statements {
		c.noteSkippedActions(&s)
		err := c.addRules(&s)
		if err == nil {
			err = c.denyRoles(&s)
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", s.label, err))
		}
	}
	if len(problems) > 0 {
		return "", nil, errors.Join(problems...)
	}
	for _, r := range c.rules {
		for _, name := range r.names {
			c.convert(r, name)
		}
	}
	if len(c.result) == 0 {
		return "", nil, errors.New(strings.Join(append(c.notes, "no statement applies to queues or topics"), "\n"))
	}
	document, err = format(c.result)
	return document, c.notes, err
}

func (c *converter) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(c.notes, text) {
		c.notes = append(c.notes, text)
	}
}

func (c *converter) noteSkippedActions(s *statement) {
	if s.notAction || slices.Contains(s.actions, "*") {
		c.note("%s: skipped the actions of all services other than SQS and SNS", s.label)
		return
	}
	var foreign []string
	for _, action := range s.actions {
		prefix, name, _ := strings.Cut(action, ":")
		i := slices.IndexFunc(services, func(v *service) bool { return matchesAction(prefix, v.name) })
		switch {
		case slices.ContainsFunc(services, func(v *service) bool { return len(v.matching(action)) > 0 }):
		case s.deniesRoles() && matchesAction(action, assumeRole):
		case i < 0:
			foreign = append(foreign, action)
		case strings.HasSuffix(name, "Batch"):
			c.note("%s: skipped %s; as at AWS, %s decides about batches", s.label, action, strings.TrimSuffix(action, "Batch"))
		default:
			c.note("%s: skipped %s, for which cmq has no permission%s", s.label, action, nearest.Hint(name, services[i].actions()))
		}
	}
	if len(foreign) > 0 {
		c.note("%s: skipped actions of other services: %s", s.label, strings.Join(foreign, ", "))
	}
}

func (c *converter) addRules(s *statement) (err error) {
	for _, v := range services {
		r := rule{service: v, label: s.label, deny: s.deny, calls: s.actionsOf(v)}
		if len(r.calls) == 0 {
			continue
		}
		r.names, err = c.names(s, v)
		if err != nil {
			return err
		}
		if len(r.names) == 0 {
			c.note("%s: skipped the actions of %s, which apply to none of its resources", s.label, strings.ToUpper(v.name))
			continue
		}
		r.comparisons, err = s.comparisons()
		if err != nil {
			return err
		}
		c.rules = append(c.rules, r)
	}
	return nil
}

// convert adds the statements for one name of a rule.
func (c *converter) convert(r rule, name string) {
	add := c.allow
	if r.deny {
		add = c.deny
	}
	if name == "*" && !slices.ContainsFunc(r.comparisons, comparison.testsTags) {
		add(r, name)
		return
	}
	// cmq checks a list against each entry, and AWS against the account, which has neither a name nor tags.
	lists := r
	lists.calls = intersection(r.calls, accountWide)
	lists.comparisons = slices.DeleteFunc(slices.Clone(r.comparisons), comparison.testsTags)
	if (name == "*" || name == "") && !slices.ContainsFunc(r.comparisons, comparison.needsTag) {
		add(lists, "*")
	}
	r.calls = without(r.calls, accountWide)
	if name != "" {
		add(r, name)
	}
}

// allowedWith returns the IAM actions that Allow statements grant on a name whenever the rule applies to it.
func (c *converter) allowedWith(r rule, name string) []string {
	all := r.calls
	for _, other := range c.rules {
		applies := len(other.comparisons) == 0 || reflect.DeepEqual(other.comparisons, r.comparisons)
		covers := slices.ContainsFunc(other.names, func(pattern string) bool { return matches(pattern, name) })
		if !other.deny && other.service == r.service && applies && covers {
			all = union(all, without(other.calls, accountWide))
		}
	}
	return all
}

// allow grants a permission in all protocols if the policy allows everything that the permission can do. Otherwise it
// grants it only for the SQS and SNS requests that the rule names.
func (c *converter) allow(r rule, name string) {
	allowed := c.allowedWith(r, name)
	for _, call := range allowed {
		if missing := without(prerequisites[call], allowed); len(missing) > 0 {
			allowed = without(allowed, []string{call})
			c.note("skipped %s:%s on %s, for which AWS also requires %s", r.name, call, name, strings.Join(missing, ", "))
		}
	}
	step := r // a step follows the authorization of its request, and does not see the request's tags
	step.comparisons = slices.DeleteFunc(slices.Clone(r.comparisons), func(t comparison) bool { return t.key == requestTag })
	var whole, partial, partialCalls []string
	for _, p := range r.permissions {
		actions := strings.Fields(p.actions)
		calls := intersection(strings.Fields(p.calls), intersection(r.calls, allowed))
		missing := without(strings.Fields(p.calls+" "+p.covers), allowed)
		if call := stepOf[p.actions]; len(missing) > 0 && slices.Contains(r.calls, call) {
			c.emit(step, name, actions, comparison{"string_equal", policy.AWSActionKey, []string{r.name + ":" + call}})
		}
		switch {
		case len(calls) == 0:
		case p.calls == r.create && !slices.Contains(allowed, r.tag):
			c.emit(r, name, actions, comparison{"null_equal", requestTag, []string{"true"}})
		case len(missing) == 0:
			whole = union(whole, actions)
		default:
			partial, partialCalls = union(partial, actions), union(partialCalls, calls)
			if slices.Equal(calls, []string{"GetQueueAttributes"}) {
				continue // see frontend.Guard.MaySeeOnlyAttributes
			}
			c.note("%s: only %s clients get %s; cmq's commands, SDK and console would also need %s", r.label,
				strings.ToUpper(r.name), strings.Join(calls, ", "), strings.Join(prefixed(r.name+":", missing), ", "))
		}
	}
	c.emit(r, name, whole)
	c.emit(r, name, partial, comparison{"string_equal", policy.AWSActionKey, prefixed(r.name+":", partialCalls)})
	if len(intersection(r.calls, []string{"Subscribe", "CreateQueue", "SetQueueAttributes", "SetSubscriptionAttributes"})) > 0 {
		c.note("unlike AWS, cmq requires sqs:SendMessage on a queue to subscribe it or to make it a dead-letter queue")
	}
}

// deny denies every permission that has the effect of one of the rule's actions. It spares only the SQS and SNS requests
// that need the same permission for another action.
func (c *converter) deny(r rule, name string) {
	spared := without(r.actions(), r.calls)
	everywhere := name == "*" && !slices.ContainsFunc(r.comparisons, comparison.testsTags)
	if !everywhere {
		spared = without(spared, accountWide) // lists then omit the denied resources
	}
	if len(spared) == 0 {
		c.emit(r, name, []string{"*"})
		return
	}
	denied := r.calls
	for _, call := range spared {
		if len(intersection(prerequisites[call], r.calls)) > 0 {
			denied = union(denied, []string{call})
		}
	}
	var whole, partial, partialCalls []string
	for _, p := range r.permissions {
		actions := strings.Fields(p.actions)
		calls := intersection(strings.Fields(p.calls+" "+p.covers), denied)
		switch {
		case len(calls) == 0:
		case len(without(strings.Fields(p.calls+" "+stepOf[p.actions]), denied)) == 0:
			whole = union(whole, actions)
		default:
			partial, partialCalls = union(partial, actions), union(partialCalls, calls)
		}
	}
	c.emit(r, name, whole)
	c.emit(r, name, partial, comparison{"string_equal" + ifExists, policy.AWSActionKey, prefixed(r.name+":", partialCalls)})
	if slices.Contains(denied, r.tag) && !slices.Contains(denied, r.create) {
		c.emit(r, name, []string{r.create}, comparison{"null_equal", requestTag, []string{"false"}})
	}
}

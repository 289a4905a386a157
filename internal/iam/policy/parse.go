package policy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/nearest"
)

// Limits of a document.
const (
	MaxCharacters = 6_144             // as in the published service; whitespace between tokens does not count
	MaxBytes      = 4 * MaxCharacters // the stored size, including whitespace
)

// Options control how a document is parsed.
type Options struct {
	// Account is the account that owns the document. The document cannot refer to resources of other accounts.
	Account string

	// Lenient skips statements that concern only services which cmq does not have, and lists them in Document.Notes. Documents
	// written for Tencent Cloud often have such statements.
	Lenient bool
}

// Document is a parsed policy.
type Document struct {
	Notes []string // remarks about the parts that have no effect in cmq

	statements []statement
}

// Len is the number of statements that have an effect.
func (d *Document) Len() int { return len(d.statements) }

// statement allows or denies actions on resources, if its conditions hold.
type statement struct {
	number     int    // in the document, from 1
	text       string // compact JSON
	deny       bool
	actions    actionSet
	resources  []pattern
	conditions []condition
}

// parser reads one document.
type parser struct {
	text    []byte
	options Options
	part    string
	notes   []string
	refusal Refusal
	foreign bool // the current statement names a service that cmq does not have
	known   bool // the current statement names a service that cmq has
}

// Parse parses a document. The error is a *Refusal that lists the problems with their positions.
func Parse(text string, o Options) (*Document, error) {
	p := &parser{text: []byte(text), options: o}
	var d Document
	if len(text) > MaxBytes {
		p.refuse(0, tooLong, "the policy has %d bytes, and the maximum is %d, including whitespace; split it into several policies", len(text), MaxBytes)
	} else if root, ok := (&jsonReader{text: p.text, refuse: p.refuse}).read(); ok {
		d.statements = p.document(&root)
	}
	if len(p.refusal.Problems) > 0 {
		if LooksLikeAWS(text) { // corrections of single words would lead nowhere
			p.refusal = Refusal{}
			p.refuseAWS(0)
		}
		return nil, &p.refusal
	}
	d.Notes = p.notes
	return &d, nil
}

func (p *parser) refuse(at int, code, format string, a ...any) {
	p.refusal.add(Problem{Code: code, Position: positionOf(p.text, at), Part: p.part, Text: api.Phrasef(format, a...)})
}

func (p *parser) note(format string, a ...any) {
	text := fmt.Sprintf(format, a...)
	if !slices.Contains(p.notes, text) {
		p.notes = append(p.notes, text)
	}
}

// fields returns the values of an object's fields in the order of names, with nil for missing fields. It refuses unknown fields.
func (p *parser) fields(n *node, code, description string, names ...string) []*node {
	values := make([]*node, len(names))
	if n.kind != isObject {
		p.refuse(n.at, code, "%s must be an object, not %s", description, n.describe())
		return nil
	}
	for i := range n.members {
		m := &n.members[i]
		if k := slices.Index(names, m.name.text); k >= 0 {
			values[k] = &m.value
			continue
		}
		p.refuse(m.name.at, code, "%s has no field %s%s", description, quote(m.name.text), nearest.Hint(m.name.text, names))
	}
	return values
}

func (p *parser) document(root *node) (all []statement) {
	fields := p.fields(root, badDocument, "a policy", "version", "statement", "principal")
	if fields == nil {
		return nil
	}
	version, list, principal := fields[0], fields[1], fields[2]
	if principal != nil {
		p.principal(principal)
	}
	if version == nil {
		p.refuse(root.at, badVersion, `the policy has no version: write "version":"2.0"`)
	} else if version.kind != isText {
		p.refuse(version.at, badVersion, `the version must be a string: write "version":"2.0"`)
	} else if version.text != "2.0" {
		p.refuse(version.at, badVersion, `the version is %s, and must be "2.0"`, quote(version.text))
	}
	if list == nil {
		p.refuse(root.at, badStatement, "the policy has no statement")
		return nil
	}
	items := list.items
	if list.kind == isObject {
		items = []node{*list} // published examples have a single one without a list
	} else if list.kind != isList {
		p.refuse(list.at, badStatement, "the statements must be a list, not %s", list.describe())
	} else if len(items) == 0 {
		p.refuse(list.at, badStatement, "the list of statements is empty")
	}
	for i := range items {
		p.part = fmt.Sprintf("statement %d", i+1)
		if s, ok := p.statement(&items[i]); ok {
			s.number = i + 1
			all = append(all, s)
		}
	}
	p.part = ""
	return all
}

func (p *parser) principal(n *node) {
	p.refuse(n.at, badStatement, "a user policy cannot have a principal: remove it, and attach the policy to the users")
}

func (p *parser) statement(n *node) (s statement, ok bool) {
	before := len(p.refusal.Problems) + p.refusal.More
	fields := p.fields(n, badStatement, "a statement", "effect", "action", "resource", "condition", "principal")
	if fields == nil {
		return s, false
	}
	effect, action, resource, conditions, principal := fields[0], fields[1], fields[2], fields[3], fields[4]
	for i, name := range []string{"effect", "action", "resource"} {
		if fields[i] == nil {
			p.refuse(n.at, badStatement, "the field %s is missing", name)
		}
	}
	if principal != nil {
		p.principal(principal)
	}
	if effect != nil {
		s.deny = effect.text == "deny"
		if effect.kind != isText || !s.deny && effect.text != "allow" {
			p.refuse(effect.at, badEffect, `the effect is %s, and must be "allow" or "deny"`, quote(effect.text))
		}
	}
	p.foreign, p.known = false, false
	var named []actionSet // the actions of each entry of given
	var given []node
	if action != nil {
		given = p.texts(action, badAction, "an action")
		for i := range given {
			named = append(named, p.action(&given[i]))
			switch {
			case s.deny:
				s.actions |= named[i].withOtherForms()
			case strings.Contains(given[i].text, "*"):
				s.actions |= named[i].withoutCredentials()
			default:
				s.actions |= named[i]
			}
		}
	}
	var touched actionSet
	if resource != nil {
		for _, r := range p.texts(resource, badResource, "a resource") {
			s.resources = append(s.resources, p.resource(&r))
			if reach := s.resources[len(s.resources)-1].actions; reach&s.actions != 0 {
				touched |= reach
			} else if reach != 0 && s.actions != 0 {
				p.refuse(r.at, badResource, "no action of the statement applies to %s", quote(r.text))
			}
		}
	}
	for i, set := range named {
		if set != 0 && touched != 0 && set&touched == 0 {
			p.refuse(given[i].at, badResource, "%s applies to no resource of the statement", quote(given[i].text))
		}
	}
	if conditions != nil {
		s.conditions = p.conditions(conditions)
	}
	if len(p.refusal.Problems)+p.refusal.More > before {
		return s, false
	}
	if p.foreign {
		return s, p.skipForeign(n)
	}
	var text bytes.Buffer
	_ = json.Compact(&text, p.text[n.at:n.end]) // cannot fail: the text was parsed before
	s.text = text.String()
	return s, true
}

// texts returns the elements of a list of strings. A single string counts as a list of one.
func (p *parser) texts(n *node, code, description string) []node {
	switch {
	case n.kind == isText:
		return []node{*n}
	case n.kind != isList:
		p.refuse(n.at, code, "%s must be a string, not %s", description, n.describe())
		return nil
	case len(n.items) == 0:
		p.refuse(n.at, code, "the list is empty")
	}
	texts := make([]node, 0, len(n.items))
	for _, item := range n.items {
		if item.kind != isText {
			p.refuse(item.at, code, "%s must be a string, not %s", description, item.describe())
			continue
		}
		texts = append(texts, item)
	}
	return texts
}

// skipForeign handles a statement that names services which cmq does not have. It skips the statement with a note, or refuses it if
// it also concerns queues or topics. It always returns false.
func (p *parser) skipForeign(n *node) bool {
	if p.known {
		p.refuse(n.at, badService, "the statement mixes actions on queues or topics with actions of other services: split it into two statements")
	} else {
		p.note("%s is ignored: it is about other services", p.part)
	}
	return false
}

// action returns the actions that an entry names: "*", or a pattern within a service.
func (p *parser) action(n *node) actionSet {
	text := strings.TrimPrefix(n.text, "name/")
	service, name, _ := strings.Cut(text, ":")
	service = strings.ToLower(service)
	switch {
	case text == "*":
		return allActions
	case strings.HasPrefix(text, "permid/"):
		p.refuse(n.at, badAction, "%s is a numbered action set of Tencent Cloud, which is not supported: list the actions by name", quote(n.text))
		return 0
	case !p.checkService(n, service, badService, `write for example "cmqqueue:SendMessage"`):
		return 0
	}
	found, names := matchActions(service, strings.ToLower(name))
	switch {
	case found != 0:
		p.known = true
	case withoutPermission[name] != "":
		p.refuse(n.at, badAction, "%s %s", name, withoutPermission[name])
	case p.options.Lenient && service == "tdmq" && !isTypo(strings.ToLower(name), names):
		p.foreign = true // an action of another TDMQ product
	default:
		p.refuse(n.at, badAction, "%s has no action %s%s", service, quote(name), nearest.Hint(name, names))
	}
	return found
}

// checkService reports whether cmq has the service. An unknown service is refused, or in lenient mode marks the statement as
// foreign. A probable typo is always refused.
func (p *parser) checkService(n *node, service, code, help string) bool {
	names := make([]string, len(services))
	for i := range services {
		names[i] = services[i].name
	}
	switch {
	case slices.Contains(names, service):
		return true
	case p.options.Lenient && service != "" && strings.Contains(n.text, ":") && !isTypo(service, names):
		p.foreign = true
	case service == "sqs" || service == "sns":
		p.refuseAWS(n.at)
	default:
		hint := nearest.Hint(service, names)
		if hint == "" {
			hint = "; " + help
		}
		p.refuse(n.at, code, "%s names a service that this server does not provide%s", quote(n.text), hint)
	}
	return false
}

// isTypo reports whether the word may be a misspelling of one of the names.
func isTypo(word string, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return nearest.Distance(word, strings.ToLower(name)) <= 2 })
}

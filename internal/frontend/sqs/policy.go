package sqs

import (
	"encoding/json"
	"fmt"
	"strings"
)

// policy is the value of the attribute Policy. cmq's own permissions decide who may use a queue, so a statement that allows has no
// effect. A statement that denies must not be ignored: cmq enforces the usual denial of requests without TLS, and refuses all others.
type policy struct {
	members     map[string]any // without Statement
	statements  []map[string]any
	requiresTLS bool
}

const maxStatements = 20

// parsePolicy validates a policy. An empty text gives a policy without members.
func parsePolicy(text string) (p policy, _ error) {
	if text == "" {
		return p, nil
	}
	if json.Unmarshal([]byte(text), &p.members) != nil || p.members == nil {
		return p, invalidAttributeValue.with("Policy must be a JSON object.")
	}
	for name := range p.members {
		if name != "Version" && name != "Id" && name != "Statement" {
			return p, invalidAttributeValue.with("Policy may have only the members Version, Id and Statement.")
		}
	}
	for _, item := range listOf(p.members["Statement"]) {
		statement, _ := item.(map[string]any)
		switch effect, _ := statement["Effect"].(string); {
		case effect == "Allow":
		case effect != "Deny":
			return p, invalidAttributeValue.with("Each statement of Policy must be an object whose Effect is Allow or Deny.")
		case deniesOnlyPlaintext(statement):
			p.requiresTLS = true
		default:
			return p, invalidAttributeValue.with("cmq cannot enforce a statement of Policy whose Effect is Deny. It enforces only the denial of " +
				"sqs:* to all principals if aws:SecureTransport is false. Restrict users with cmq's own policies instead.")
		}
		p.statements = append(p.statements, statement)
	}
	if len(p.statements) > maxStatements {
		return p, invalidAttributeValue.with("Policy has %d statements. At most %d are allowed.", len(p.statements), maxStatements)
	}
	delete(p.members, "Statement")
	return p, nil
}

// deniesOnlyPlaintext reports whether a Deny statement applies to all principals and actions, and exactly to requests without TLS.
func deniesOnlyPlaintext(statement map[string]any) bool {
	principal := statement["Principal"]
	if aws := onlyMember(principal, "AWS"); aws != nil {
		principal = aws
	}
	secure := onlyMember(onlyMember(statement["Condition"], "Bool"), "aws:SecureTransport")
	return isOnly(principal, "*") && isOnly(secure, "false") && (isOnly(statement["Action"], "sqs:*") || isOnly(statement["Action"], "*"))
}

// listOf returns the items of a JSON value. Policies may write a list of one item without brackets.
func listOf(value any) []any {
	if list, isList := value.([]any); isList || value == nil {
		return list
	}
	return []any{value}
}

// isOnly reports whether a JSON value has one item, whose text equals want, ignoring case.
func isOnly(value any, want string) bool {
	list := listOf(value)
	return len(list) == 1 && strings.EqualFold(fmt.Sprint(list[0]), want)
}

// onlyMember returns the member of a JSON object that has just this member, ignoring case, and otherwise nil.
func onlyMember(value any, name string) any {
	object, _ := value.(map[string]any)
	for key, member := range object {
		if len(object) == 1 && strings.EqualFold(key, name) {
			return member
		}
	}
	return nil
}

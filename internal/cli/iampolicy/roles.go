package iampolicy

import (
	"slices"

	"github.com/opencmq/cmq/internal/iam/policy"
)

const assumeRole = "sts:AssumeRole"

// deniesRoles reports whether the statement may deny AssumeRole on some role.
func (s *statement) deniesRoles() bool {
	named := slices.ContainsFunc(s.actions, func(pattern string) bool { return matchesAction(pattern, assumeRole) })
	if !s.deny || named == s.notAction {
		return false
	}
	if s.notResource {
		return !slices.Contains(s.resources, "*")
	}
	return slices.ContainsFunc(s.resources, func(text string) bool {
		service := serviceSyntax.FindStringSubmatch(text)
		return service == nil || matches(service[1], "iam")
	})
}

// denyRoles converts a Deny of AssumeRole. cmq refuses that request if policies deny it every action, so the result denies
// every action to that request only.
func (c *converter) denyRoles(s *statement) error {
	if !s.deniesRoles() {
		return nil
	}
	comparisons, err := s.comparisons()
	if err != nil {
		return err
	}
	allRoles := !s.notResource && slices.Contains(s.resources, "*")
	allActions := !s.notAction && slices.Contains(s.actions, "*")
	testsTags := slices.ContainsFunc(comparisons, comparison.testsTags)
	switch {
	case allRoles && allActions && !testsTags:
		return nil // the statements for queues and topics already deny every action
	case !allRoles || testsTags:
		c.note("%s: denies %s for all roles, because a policy of cmq cannot select roles by name or tag", s.label, assumeRole)
	}
	r := rule{service: &service{}, deny: true, comparisons: slices.DeleteFunc(comparisons, comparison.testsTags)}
	c.emit(r, "*", []string{"*"}, comparison{"string_equal", policy.AWSActionKey, []string{assumeRole}})
	return nil
}

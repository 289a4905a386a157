package policy

import (
	"slices"
	"strings"
)

// DeniesAll reports whether statements explicitly deny every action on every resource in this context. Such a user must
// not get other permissions by assuming a role.
func (r *Permissions) DeniesAll(in *RequestContext) bool {
	var denied actionSet
	for i := range r.statements {
		s := &r.statements[i]
		if !s.deny || slices.ContainsFunc(s.conditions, condition.testsResourceTags) || s.unmet(in) != "" {
			continue
		}
		for _, p := range s.resources {
			if p.name == "*" && p.creator == "" && p.subscription == "" {
				denied |= s.actions & p.actions
			}
		}
	}
	return allActions.withoutCredentials()&^denied == 0
}

// DeniesByAddress reports whether a statement denies something because of the request's address that the role may be
// allowed to do. The user could then get around that statement by assuming the role. Other denials do not count, because
// giving a user further permissions is the purpose of a role.
func (r *Permissions) DeniesByAddress(role *Permissions, in *RequestContext) bool {
	for i := range r.statements {
		denial := &r.statements[i].statement
		lifts := func(s boundStatement) bool { return !s.deny && s.mayOverlap(denial) }
		if denial.deny && denial.appliesByAddress(in) && (role.root || slices.ContainsFunc(role.statements, lifts)) {
			return true
		}
	}
	return false
}

// appliesByAddress reports whether the statement tests the address, and applies at this address and time. It assumes that
// the other conditions hold, because they depend on later requests.
func (s *statement) appliesByAddress(in *RequestContext) (testsAddress bool) {
	for _, c := range s.conditions {
		valueType := conditionKeys[c.key].valueType
		if (valueType == "ip" || valueType == "date") && !c.holds(in) {
			return false
		}
		testsAddress = testsAddress || valueType == "ip"
	}
	return testsAddress
}

// mayOverlap is false if the statements have no action on a queue or topic in common.
func (s *statement) mayOverlap(other *statement) bool {
	for _, a := range s.resources {
		for _, b := range other.resources {
			if s.actions&a.actions&other.actions&b.actions != 0 && a.kind&b.kind != 0 && mayMatchSameName(a.name, b.name) {
				return true
			}
		}
	}
	return false
}

// mayMatchSameName is exact unless both patterns have wildcards. It then compares only their beginnings.
func mayMatchSameName(a, b string) bool {
	startA, _, wildA := strings.Cut(a, "*")
	startB, _, wildB := strings.Cut(b, "*")
	if wildA && wildB {
		return strings.HasPrefix(startA, startB) || strings.HasPrefix(startB, startA)
	}
	return glob(a, b) || glob(b, a)
}

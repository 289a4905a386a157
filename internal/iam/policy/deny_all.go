package policy

import "slices"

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

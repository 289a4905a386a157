package policy

import "slices"

// Tags converts tags to the form that a RequestContext has.
func Tags(tags map[string]string) (list []string) {
	for key, value := range tags {
		list = append(list, key+"&"+value)
	}
	return list
}

// ByTag reports whether any statement depends on the tags of a resource.
func (r *Permissions) ByTag() bool { return r.byTag }

func (c condition) testsResourceTags() bool { return conditionKeys[c.key].name == resourceTagKey }

// GainedByTags returns an action that the user would gain if the tags of a queue or topic changed, or 0 if there is none. For a topic, it
// considers all its possible subscriptions too. It assumes the worst about conditions on other keys, because the user may send the next
// request at another time and from another address.
//
// It also assumes that a concurrent request adds other tags, because a change can be made conditional only on the keys that it knows.
// Otherwise two additions, each harmless alone, could together give the user a permission.
func (r *Permissions) GainedByTags(on Resource, before, after []string) Action {
	if on.Kind != Queue {
		on.Kind = Topic | Subscription
	}
	var granted, lifted actionSet // by statements that begin to allow, and by statements that no longer deny
	var allowed, denied actionSet // whatever the request: allowed before the change, and denied after it
	for i := range r.statements {
		s := &r.statements[i]
		was := s.acceptsTags(before)
		sometimes, always := s.actionsCovered(on, r.user)
		if s.deny && s.keepsAccepting(after) {
			denied |= always
		}
		if !s.deny && was {
			allowed |= always
		}
		if s.deny && was && !s.acceptsTags(after) {
			lifted |= sometimes
		}
		if !s.deny && s.meetsNewCondition(before, after) {
			granted |= sometimes
		}
	}
	gained := (lifted | granted&^allowed) &^ denied & actionsOn(on.Kind)
	for a := Action(1); int(a) < len(actionTable); a++ {
		if gained.has(a) {
			return a
		}
	}
	return 0
}

// acceptsTags reports whether the statement's conditions on resource tags hold.
func (s *statement) acceptsTags(tags []string) bool {
	in := &RequestContext{ResourceTags: tags}
	return !slices.ContainsFunc(s.conditions, func(c condition) bool { return c.testsResourceTags() && !c.holds(in) })
}

// keepsAccepting is like acceptsTags, but is false if an additional tag could change the result.
func (s *statement) keepsAccepting(tags []string) bool {
	canFail := func(c condition) bool { return c.testsResourceTags() && (c.all || len(tags) == 0) }
	return s.acceptsTags(tags) && !slices.ContainsFunc(s.conditions, canFail)
}

// meetsNewCondition reports whether one of the statement's conditions on resource tags holds after a change, but not before it.
func (s *statement) meetsNewCondition(before, after []string) bool {
	was, is := &RequestContext{ResourceTags: before}, &RequestContext{ResourceTags: after}
	return slices.ContainsFunc(s.conditions, func(c condition) bool { return c.testsResourceTags() && !c.holds(was) && c.holds(is) })
}

// actionsCovered returns the actions on a queue or topic to which the statement applies if it accepts the tags. The actions in always
// depend neither on other conditions nor on the name of a subscription.
func (s *statement) actionsCovered(on Resource, user string) (sometimes, always actionSet) {
	unconditional := !slices.ContainsFunc(s.conditions, func(c condition) bool { return !c.testsResourceTags() })
	for _, p := range s.resources {
		whole := p.subscription == ""
		p.subscription = ""
		if !p.covers(&on, user) {
			continue
		}
		sometimes |= s.actions & p.actions
		if whole && unconditional {
			always |= s.actions & p.actions
		}
	}
	return sometimes, always
}

package frontend

import (
	"context"
	"errors"
	"maps"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// Policies can depend on the tags of a queue or topic. A subscription has the tags of its topic. A resource that another account shares
// has none, because its owner's tags are private.

// addTags adds the tags of the request and of the named resource to in. It reads this node's copy of the metadata; see syncTags.
func (g *Guard) addTags(in *policy.RequestContext, caller *Caller, action Action, name string) {
	creates := action == CreateQueue || action == CreateTopic
	if caller.RequestTags != "" && (creates || action == SetQueueAttributes || action == SetTopicAttributes) {
		in.RequestTags = policy.Tags(caller.RequestTags.Map())
	}
	if !g.dependsOnTags(caller, action, name) {
		return
	}
	tags, exists := g.knownTags(caller.Principal.Account(), action.isOnTopic(), name)
	if !exists && creates {
		tags = caller.RequestTags
	}
	if tags != "" {
		in.ResourceTags = policy.Tags(tags.Map())
	}
}

// MaySeeOnlyAttributes reports whether policies give the caller the permission GetQueueAttributes only for the SQS request of
// that name, which shows no tags. Converted IAM policies of consumers do that. The front end may then authorize its own
// request like that one, and must omit the tags.
func (g *Guard) MaySeeOnlyAttributes(caller *Caller, queue string) bool {
	if g.isAllowed(caller, GetQueueAttributes, queue, "") {
		return false
	}
	viaSQS := *caller
	viaSQS.AWSService, viaSQS.AWSAction = "sqs", GetQueueAttributes.String()
	return g.isAllowed(&viaSQS, GetQueueAttributes, queue, "")
}

func (a Action) isOnTopic() bool { return permissions[a].Kind()&policy.Queue == 0 }

// dependsOnTags reports whether the tags of the named resource can decide about the caller's permission.
func (g *Guard) dependsOnTags(caller *Caller, action Action, name string) bool {
	principal := caller.Principal
	return !principal.Root() && principal.Permissions().ByTag() && permissions[action] != 0 &&
		g.unguarded.Shared(principal.Account(), action.isOnTopic(), name) == nil
}

// syncTags brings the metadata up to date if the node does not know the resource, or if the action manages it: another node may just have
// created or tagged it. It returns false if the resource is unknown and the metadata cannot be read.
//
// It is only for resources that the request names. A request can show or affect hundreds of others, and each call costs a round trip.
func (g *Guard) syncTags(caller *Caller, action Action, name string) bool {
	if !g.dependsOnTags(caller, action, name) {
		return true
	}
	owner := caller.Principal.Account()
	_, exists := g.knownTags(owner, action.isOnTopic(), name)
	if exists && permissions[action].Class() != policy.Manage {
		return true
	}
	ctx, cancel := clock.WithTimeout(context.Background(), g.clock, lookupTimeout)
	defer cancel()
	_, err := g.currentTags(ctx, owner, action.isOnTopic(), name)
	return exists || err == nil || errors.Is(err, api.ErrQueueNotExist) || errors.Is(err, api.ErrTopicNotExist)
}

// knownTags returns the tags in this node's copy of the metadata.
func (g *Guard) knownTags(owner string, isTopic bool, name string) (tags api.TextMap, exists bool) {
	if isTopic {
		if t := g.unguarded.KnownTopic(owner, name); t != nil {
			return t.SNS.Tags, true
		}
	} else if q := g.unguarded.KnownQueue(owner, name); q != nil {
		return q.Attributes.SQS.Tags, true
	}
	return "", false
}

// currentTags is like knownTags, but brings the metadata up to date first.
func (g *Guard) currentTags(ctx context.Context, owner string, isTopic bool, name string) (api.TextMap, error) {
	if isTopic {
		t, err := g.unguarded.FindTopic(ctx, owner, name)
		if err != nil {
			return "", err
		}
		return t.SNS.Tags, nil
	}
	q, err := g.unguarded.FindQueue(ctx, owner, name)
	if err != nil {
		return "", err
	}
	return q.Attributes.SQS.Tags, nil
}

// changeTags passes a change of the target's tags to commit, unless the caller would gain a permission by it. change may be nil.
func (g *Guard) changeTags(ctx context.Context, t *Target, change *api.MapChange, commit func(*api.MapChange) error) error {
	if change == nil || t.caller.Principal.Root() || !t.caller.Principal.Permissions().ByTag() {
		return commit(change)
	}
	for conflicts := 0; ; conflicts++ {
		checked, err := g.checkTagChange(ctx, t, change)
		if err != nil {
			return err
		}
		err = commit(checked)
		if conflicts == maxConflicts || !errors.Is(err, api.ErrQueueChanged) && !errors.Is(err, api.ErrTopicChanged) {
			return err
		}
	}
}

// checkTagChange refuses a change by which the caller would gain a permission. Otherwise it returns an equivalent change that fails if
// the checked tags have changed meanwhile, because two harmless changes may together lift a denial.
func (g *Guard) checkTagChange(ctx context.Context, t *Target, change *api.MapChange) (*api.MapChange, error) {
	principal := t.caller.Principal
	on := policy.Resource{Kind: permissions[t.action].Kind(), Name: t.name, Creator: g.creator(t.caller, t.action, t.name)}
	current, err := g.currentTags(ctx, t.owner, on.Kind != policy.Queue, t.name)
	if err != nil {
		return nil, err
	}
	before, after, expected := current.Map(), current.Map(), current.Map()
	for _, key := range change.Remove {
		delete(after, key)
		expected[key] = before[key]
	}
	maps.Copy(after, change.Set.Map())
	for key := range after {
		expected[key] = before[key]
	}
	if gained := principal.Permissions().GainedByTags(on, policy.Tags(before), policy.Tags(after)); gained != 0 {
		resource := (&Denied{Kind: on.Kind, Name: t.name}).resourceName().Text
		t.caller.Audit.RecordRefusal(api.AuditCount{Actor: t.caller.actor(), Action: t.action.String(), On: resource, Refusal: "no right"})
		return nil, api.ErrDenied("the policies of user %s depend on the tags of %s, and this change could give the user the "+
			"permission %s; ask a user whose policies do not depend on these tags", principal.User(), resource, gained.Qualified())
	}
	// All remaining tags are set again, because Expect cannot tell an empty value from a tag that was removed meanwhile.
	return &api.MapChange{Expect: api.NewTextMap(expected), Remove: change.Remove, Set: api.NewTextMap(after)}, nil
}

package frontend

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// Guard authorizes requests. Only the Guard creates Targets, and the Backend accepts only Targets, so a handler that omits
// authorization does not compile.
//
//	auth.Verifier ──► Principal ──► Caller ──┐
//	the request ──────────► Action, name ────┴──► Guard ──► Target ──► Backend
//
// An action is checked against each resource that it touches or shows. A list request is never refused: the result omits the entries
// that the caller may not see. Whether a resource exists is checked after authorization, among the resources of the caller's account
// and those that other accounts share with it.
type Guard struct {
	unguarded Unguarded
	clock     clock.Clock
}

// Target is a queue, a topic, a subscription or a whole account on which the caller is authorized to perform an action.
type Target struct {
	caller       *Caller
	action       Action
	owner        string // the account that owns the resource
	name         string // of the queue, the topic or the agent; empty for lists
	localName    string // of the queue or topic in the caller's account
	subscription string // empty unless the target is a subscription of the topic
	id           api.SubscriptionID
}

// Name returns the name of the queue or topic as the request spelled it, or the owner's name for it if another account shares it.
func (t *Target) Name() string { return t.name }

// NameForCaller returns the stored name of the queue or topic, or the name under which another account shares it.
func (t *Target) NameForCaller(stored string) string {
	if t.isForeign() {
		return t.localName
	}
	return stored
}

// Account returns the account that owns the resource.
func (t *Target) Account() string { return t.owner }

// Subscription returns the name of the subscription as the request spelled it, or "" if the target is not a subscription.
func (t *Target) Subscription() string { return t.subscription }

// isForeign reports whether the target belongs to another account, which shares it with the caller. A response must then not name
// any other resource of that account.
func (t *Target) isForeign() bool { return t.owner != t.caller.Principal.Account() }

// Authorize checks that the caller may perform the action on the named queue or topic, or on a subscription of the topic. The name
// is empty for actions that list the whole account.
func (g *Guard) Authorize(caller *Caller, action Action, name, subscription string) (Target, *Denied) {
	if name != "" {
		if denied := g.deniedOnNamed(caller, action, name, subscription); denied != nil {
			return Target{}, denied
		}
	}
	t := Target{caller: caller, action: action, owner: caller.Principal.Account(), name: name, localName: name, subscription: subscription}
	if action == CreateQueue || action == CreateTopic {
		return t, nil // a conflict with a shared name is detected later, like any other name conflict
	}
	if shared := g.unguarded.Shared(t.owner, action.isOnTopic(), name); shared != nil {
		if !policy.ShareAllows(shared, permissions[action]) {
			return Target{}, &Denied{Principal: caller.Principal, Action: action, Kind: permissions[action].Kind(), Name: name, Sharing: shared}
		}
		t.owner, t.name = shared.Owner, shared.Name
	}
	return t, nil
}

// lookupTimeout limits the metadata lookups that authorization needs. It is as long as clients wait for a response.
const lookupTimeout = 8 * time.Second

// AuthorizeAgent is like Authorize for a process of the named agent that delivers the subscription with this id. The id is 0 for
// listing all subscriptions that name the agent.
func (g *Guard) AuthorizeAgent(caller *Caller, action Action, agent string, id api.SubscriptionID) (Target, error) {
	t := Target{caller: caller, action: action, owner: caller.Principal.Account(), name: agent, id: id}
	if id == 0 || caller.Principal.Root() {
		return t, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	topic, name, err := g.unguarded.SubscriptionNames(ctx, t.owner, id)
	if err != nil {
		return Target{}, err
	}
	if denied := g.denied(caller, action, topic, name); denied != nil {
		denied.Name = id.String() // ids are easy to guess, so the error must not reveal the names
		return Target{}, denied
	}
	return t, nil
}

// canSee reports whether the result of the target's action may include the resource.
func (g *Guard) canSee(t *Target, name, subscription string) bool {
	return g.isAllowed(t.caller, t.action, name, subscription)
}

// canSeeEveryQueue is canSee for a queue whose name, tags and creator are no longer known. Only the pattern "*" matches the name "*".
func (g *Guard) canSeeEveryQueue(t *Target) bool {
	if t.caller.Principal.Root() {
		return true
	}
	has, action := t.caller.Principal.Permissions(), permissions[t.action]
	return !has.MayDeny(action) && has.Allows(action, policy.Resource{Kind: policy.Queue, Name: "*"}, t.caller.requestContext(g.clock.Now()))
}

// isAllowed reports whether the caller has the permission for an action on a resource.
func (g *Guard) isAllowed(caller *Caller, action Action, name, subscription string) bool {
	if caller.Principal.Root() || permissions[action] == 0 {
		return true
	}
	on, in := g.policyInput(caller, action, name, subscription)
	return caller.Principal.Permissions().Allows(permissions[action], on, in)
}

// explicitlyDenied reports whether a statement of the caller's policies denies the action.
func (g *Guard) explicitlyDenied(caller *Caller, action Action, name, subscription string) bool {
	on, in := g.policyInput(caller, action, name, subscription)
	return caller.Principal.Permissions().Denies(permissions[action], on, in)
}

// policyInput collects the properties of a request that the caller's policies depend on.
func (g *Guard) policyInput(caller *Caller, action Action, name, subscription string) (on policy.Resource, in *policy.RequestContext) {
	has := caller.Principal.Permissions()
	if has.Conditional() {
		in = caller.requestContext(g.clock.Now())
		g.addTags(in, caller, action, name)
	}
	on = policy.Resource{Kind: permissions[action].Kind(), Name: name, Subscription: subscription}
	if has.ByCreator() {
		on.Creator = g.creator(caller, action, name)
	}
	return on, in
}

// creator returns the user that created the resource. A resource that does not exist counts as the caller's, since the caller could
// create it. The caller then gets "does not exist" instead of "denied".
func (g *Guard) creator(caller *Caller, action Action, name string) string {
	if action != CreateQueue && action != CreateTopic {
		if user := g.unguarded.Creator(caller.Principal.Account(), action.isOnTopic(), name); user != "" {
			return user
		}
	}
	return caller.Principal.User()
}

// denied returns nil if the caller may perform the action. Otherwise it records the refusal for the audit log and returns the error.
func (g *Guard) denied(caller *Caller, action Action, name, subscription string) *Denied {
	if g.isAllowed(caller, action, name, subscription) {
		return nil
	}
	return refuse(caller, action, name, subscription)
}

// deniedOnNamed is like denied for a resource that the request names.
func (g *Guard) deniedOnNamed(caller *Caller, action Action, name, subscription string) *Denied {
	if !g.syncTags(caller, action, name) {
		return refuse(caller, action, name, subscription)
	}
	return g.denied(caller, action, name, subscription)
}

// refuse records a refusal for the audit log and returns the error.
func refuse(caller *Caller, action Action, name, subscription string) *Denied {
	d := &Denied{Principal: caller.Principal, Action: action, Kind: permissions[action].Kind(), Name: name}
	if subscription != "" {
		d.Name += "/" + subscription
	}
	caller.Audit.RecordRefusal(api.AuditCount{Actor: caller.actor(), Action: action.String(), On: d.resourceName().Text, Refusal: "no right"})
	return d
}

// Sends reports whether the action adds messages to a queue or topic.
func (a Action) Sends() bool {
	return a != ConfirmTransaction && a != ListPreparedMessages && permissions[a].Class() == policy.Send
}

// permissions maps each action to its permission in policies. The value 0 means that the action needs no permission.
var permissions = func() (all [ActionEnd]policy.Action) {
	for a := CreateQueue; a < ActionEnd; a++ {
		all[a] = policy.ActionNamed(a.String())
	}
	all[OpenSession] = all[SendMessage]       // opening a session is part of sending
	all[ListMessageGroups] = all[PeekMessage] // group ids are part of the messages
	all[ListDeadLetterGroups] = all[PeekMessage]
	all[ResendMessage] = all[PeekMessage] // Backend.Resend checks the other permissions
	all[PeekSubscriptionMessage] = all[SetSubscriptionMessageState]
	all[ListSubscriptionDelivery] = all[GetSubscriptionAttributes] // as for the steps of a trace
	all[RewindSubscription] = policy.ActionNamed("RewindTopic")
	return all
}()

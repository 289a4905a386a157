package frontend

import (
	"cmp"
	"context"
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// Dead-letter policies, subscriptions and jobs put messages into a queue that is not the target of the request. The caller who sets them up
// needs the SendMessage permission on that queue.

// checkDestination checks that the caller may direct messages from the target into a queue that the request names.
func (g *Guard) checkDestination(t *Target, queue string) error {
	if queue == "" {
		return nil
	}
	if denied := g.deniedOnNamed(t.caller, SendMessage, queue, ""); denied != nil {
		return denied
	}
	if g.unguarded.Shared(t.caller.Principal.Account(), false, queue) != nil {
		return api.ErrDenied("queue %s is shared by another account; subscriptions, dead letters and jobs can send messages only to the account's own queues", queue)
	}
	return nil
}

// checkImplicitDestination is like checkDestination for a queue that the request does not name.
func (g *Guard) checkImplicitDestination(t *Target, queue, role string) error {
	return g.checkIndirect(t, SendMessage, api.TraceLocation{Queue: queue}, role)
}

// checkIndirect checks a permission on a queue or subscription that the request affects, but does not name. The error names the resource
// only if the caller may see it, and otherwise describes it by its role.
func (g *Guard) checkIndirect(t *Target, action Action, on api.TraceLocation, role string) error {
	denied := g.denied(t.caller, action, cmp.Or(on.Topic, on.Queue), on.Subscription)
	if denied == nil {
		return nil
	}
	if g.canSeeSource(t, on) {
		role = denied.resourceName().Text + ", " + role
	}
	principal := t.caller.Principal
	return api.ErrDenied("user %s with key %s lacks the permission %s on %s", principal.User(), principal.KeyID(), permissions[action].Qualified(), role)
}

// checkQueueDestinations checks the dead-letter queue in the settings of a queue.
func (b *Backend) checkQueueDestinations(t *Target, s *api.QueueSettings) error {
	if s.DeadLetter == nil {
		return nil
	}
	return b.checkDestination(t, s.DeadLetter.Queue)
}

// checkSubscriptionDestinations checks the destination queue and the dead-letter queue in the settings of a subscription.
func (b *Backend) checkSubscriptionDestinations(t *Target, s *api.SubscriptionSettings) error {
	if s.Protocol != nil && *s.Protocol == api.ProtocolQueue && s.Endpoint != nil {
		if err := b.checkDestination(t, *s.Endpoint); err != nil {
			return err
		}
	}
	if s.AwaitedDeadLetter != nil {
		if err := b.checkDestination(t, *s.AwaitedDeadLetter); err != nil {
			return err
		}
	}
	if s.DeadLetter == nil {
		return nil
	}
	return b.checkDestination(t, *s.DeadLetter)
}

// checkFilterChange checks the destination queue of an existing subscription, because the filter decides which messages enter that
// queue.
func (b *Backend) checkFilterChange(ctx context.Context, t *Target) error {
	if t.caller.Principal.Root() {
		return nil
	}
	_, similar, err := b.unguardedFor(t).ListSubscriptions(ctx, t.owner, t.name, t.subscription, 0, math.MaxInt)
	for _, s := range similar {
		if s.Protocol == api.ProtocolQueue && api.FoldName(s.Name) == api.FoldName(t.subscription) {
			return b.checkImplicitDestination(t, s.QueueName(), "the destination of subscription "+t.localName+"/"+s.Name+"; a change of its filter needs that permission")
		}
	}
	return err
}

// checkJob checks the queue and the destinations of a job that the call starts or resumes.
func (b *Backend) checkJob(t *Target, job *api.Job) error {
	ctx, cancel := clock.WithTimeout(context.Background(), b.clock, lookupTimeout)
	defer cancel()
	switch {
	case job.Spec != nil:
		return b.checkJobStart(ctx, t, job.Spec)
	case job.State == api.JobRunning && !t.caller.Principal.Root():
		return b.checkJobResume(ctx, t)
	}
	return nil
}

func (b *Backend) checkJobStart(ctx context.Context, t *Target, order *api.JobSpec) error {
	if err := b.checkJobSource(t, order); err != nil {
		return err
	}
	if order.Source != "" && !b.canSeeQueueName(t, order.Source) { // refused, or the response would reveal whether that queue exists
		return b.checkDestination(t, order.Source)
	}
	switch {
	case order.Delete:
		return nil
	case order.Target != "":
		return b.checkDestination(t, order.Target)
	case order.Source != "":
		return b.checkDestination(t, order.Source)
	}
	if err := b.checkRedrive(ctx, t, order); err != nil {
		return err
	}
	return b.restrictRedrive(ctx, t, order)
}

// checkJobSource refuses a job that would perform an action which a policy statement explicitly denies the caller on the job's
// queue. Every job removes messages, and a move also makes them readable in a queue of the caller's choice. Without such a
// statement, the permission for the job itself is enough.
func (b *Backend) checkJobSource(t *Target, order *api.JobSpec) error {
	if order.Target != "" {
		return b.checkNotDenied(t, ReceiveMessage, DeleteMessage)
	}
	return b.checkNotDenied(t, DeleteMessage)
}

// checkNotDenied fails if a policy statement explicitly denies the caller one of the actions on the target.
func (b *Backend) checkNotDenied(t *Target, actions ...Action) error {
	for _, action := range actions {
		if !b.explicitlyDenied(t.caller, action, t.name, t.subscription) {
			continue
		}
		if denied := b.denied(t.caller, action, t.name, t.subscription); denied != nil {
			return denied
		}
	}
	return nil
}

// restrictRedrive limits a redrive to the queues and subscriptions to which the caller may send. Checking the present sources is not enough:
// a dead letter may come from a queue that has another dead-letter queue by now, or a job may have moved it here.
func (b *Backend) restrictRedrive(ctx context.Context, t *Target, order *api.JobSpec) error {
	if t.caller.Principal.Root() {
		return nil
	}
	_, queues, err := b.unguardedFor(t).ListQueues(ctx, t.owner, "", 0, math.MaxInt)
	var permitted, forbidden []api.QueueID
	for _, q := range queues {
		if b.isAllowed(t.caller, SendMessage, q.Name, "") {
			permitted = append(permitted, q.ID)
		} else {
			forbidden = append(forbidden, q.ID)
		}
	}
	for _, s := range b.unguarded.KnownSubscriptions(t.owner) {
		if b.isAllowed(t.caller, PublishMessage, s.Topic.Name, "") {
			permitted = append(permitted, api.QueueID(s.Subscription.ID))
		} else {
			forbidden = append(forbidden, api.QueueID(s.Subscription.ID))
		}
	}
	order.Permitted = api.NewQueueSet(permitted, forbidden)
	return err
}

func (b *Backend) checkJobResume(ctx context.Context, t *Target) error {
	reply, err := Ask(ctx, b.unguardedFor(t), t.owner, t.name, &api.Job{})
	if err != nil {
		return err
	}
	job, err := api.ReadPayload[api.JobStatus](reply.Payload)
	if err != nil {
		return err
	}
	if err := b.checkJobSource(t, &job.Spec); err != nil {
		return err
	}
	switch order := &job.Spec; {
	case order.Delete:
		return nil
	case order.Target != "":
		return b.checkImplicitDestination(t, order.Target, "the destination of the job")
	case order.Source != "":
		return b.checkImplicitDestination(t, order.Source, "the destination of the job")
	}
	return b.checkRedrive(ctx, t, &job.Spec)
}

// checkReturn checks that the caller may return dead letters to their source. For a subscription, that needs the permission to publish to
// its topic. A deleted source passes, because nothing can return to it.
func (g *Guard) checkReturn(t *Target, source api.TraceLocation) error {
	action, name := SendMessage, source.Queue
	if source.Topic != "" {
		action, name = PublishMessage, source.Topic
	}
	if name == "" {
		return nil
	}
	denied := g.denied(t.caller, action, name, "")
	switch principal := t.caller.Principal; {
	case denied == nil:
		return nil
	case g.canSeeSource(t, source):
		return denied
	default:
		return api.ErrDenied("user %s with key %s lacks the permission %s on the source of the dead letters", principal.User(), principal.KeyID(), permissions[action].Qualified())
	}
}

// checkRedrive checks the source that the job's filter names. Without a filter for sources or ids, it checks every queue that has the
// target as its dead-letter queue.
func (b *Backend) checkRedrive(ctx context.Context, t *Target, order *api.JobSpec) error {
	switch dead := order.Filter.Dead; {
	case t.caller.Principal.Root():
		return nil
	case dead != nil && dead.Source != 0:
		return b.checkReturn(t, b.sourceOf(t, dead.Source))
	case len(order.Filter.IDs) > 0: // the job skips the messages of other sources; see restrictRedrive
		return nil
	}
	_, sources, err := b.unguardedFor(t).DeadLetterSources(ctx, t.owner, t.name, "", 0, math.MaxInt)
	if err != nil {
		return err
	}
	role := "a source of the dead letters in " + t.name + "; redrive one source at a time with: cmq queue redrive " + t.name + " --from QUEUE"
	for _, source := range sources {
		if err := b.checkImplicitDestination(t, source.Name, role); err != nil {
			return err
		}
	}
	return nil
}

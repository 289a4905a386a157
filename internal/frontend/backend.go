package frontend

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// Backend is the API that the front ends call. Its methods are documented at the methods of Unguarded with the same names. Instead
// of names they take a Target, which proves that the Guard has authorized the request.
type Backend struct {
	Guard
	AWS         AWSRules           // must be set before the first request
	Refusals    *Refusals          // likewise; may be nil
	RefusalLog  *RefusalLog        // likewise; may be nil
	CheckURL    func(string) error // likewise; it fails for a URL to which the node never delivers; may be nil
	resendLocks *queueLocks

	// FailedBacklog tells Advise about the failed messages of an account. It must be set like AWS, and may be nil.
	FailedBacklog func(account string) api.FailedBacklog
	// Encrypts reports whether the cluster encrypts its files; see checkKMSKey. It must be set like AWS. If it is nil,
	// as on a server for development, every KmsMasterKeyId is accepted.
	Encrypts func(ctx context.Context) bool
}

// NewBackend wraps u with authorization checks.
func NewBackend(u Unguarded) *Backend { return NewBackendWithClock(u, nil) }

// NewBackendWithClock is like NewBackend, but evaluates the time conditions of policies with c. A nil c means the real clock.
func NewBackendWithClock(u Unguarded, c clock.Clock) *Backend {
	return &Backend{unguarded: u, clock: clock.OrReal(c), resendLocks: new(queueLocks)}
}

// unguardedFor returns the implementation that executes actions on t. It panics if t did not come from the Guard.
func (b *Backend) unguardedFor(t *Target) Unguarded {
	if t.caller == nil {
		panic("BUG: nobody was asked whether this is allowed")
	}
	return b.unguarded
}

// Start starts a call on a queue, a topic, or a subscription that an agent delivers.
func (b *Backend) Start(t Target, call api.Call, done func(*api.Reply, error)) api.Pending {
	to := b.unguardedFor(&t)
	if refusal := b.checkTLS(&t); refusal != nil {
		done(nil, refusal)
		return api.Answered{}
	}
	if each, ok := call.(*DeadLetterEach); ok {
		return b.startDeadLetters(t, each, done)
	}
	if refusal := checkSearch(call); refusal != nil {
		done(nil, refusal)
		return api.Answered{}
	}
	if change, ok := call.(*api.ChangeDelay); ok && change.Cancel {
		if err := b.checkNotDenied(&t, DeleteMessage); err != nil {
			done(nil, err)
			return api.Answered{}
		}
	}
	if job, ok := call.(*api.Job); ok {
		if err := b.checkJob(&t, job); err != nil {
			done(nil, err)
			return api.Answered{}
		}
		if job.Spec != nil || job.State == api.JobRunning {
			done = b.excludeResends(&t, done)
		}
		done = b.redactingJob(t, done)
	}
	call = b.forEveryCopy(&t, call)
	done = t.caller.Audit.recordCall(&t, call, done)
	if t.id != 0 {
		return to.StartForAgent(t.caller.traceCaller(), t.owner, t.name, t.id, call, done)
	}
	return to.Start(t.caller.traceCaller(), t.owner, t.name, call, done)
}

var (
	errQueueNeedsTLS = api.ErrDenied("the Policy of the queue allows access to its messages only over TLS")
	errTopicNeedsTLS = api.ErrDenied("the Policy of the topic allows publishing only over TLS")
)

// checkTLS refuses a call on a queue, or a publish to a topic, if the target requires TLS and the caller's connection has none.
func (b *Backend) checkTLS(t *Target) *api.Error {
	switch {
	case !t.caller.Plaintext:
	case t.action == PublishMessage || t.action == BatchPublishMessage:
		if topic := b.unguarded.KnownTopic(t.owner, t.name); topic != nil && topic.SNS.RequireTLS {
			return errTopicNeedsTLS
		}
	case permissions[t.action].Kind() == policy.Queue:
		if q := b.unguarded.KnownQueue(t.owner, t.name); q != nil && q.Attributes.SQS.RequireTLS {
			return errQueueNeedsTLS
		}
	}
	return nil
}

func (b *Backend) CreateQueue(ctx context.Context, t Target, settings api.QueueSettings) (api.QueueID, error) {
	if err := b.checkQueueDestinations(&t, &settings); err != nil {
		return 0, err
	}
	if err := b.checkKMSKey(ctx, &t, settings.SQS.Stored); err != nil {
		return 0, err
	}
	if err := b.checkQueueEffects(ctx, &t, &settings); err != nil {
		return 0, err
	}
	settings.SetDefaults(t.name)
	return b.unguardedFor(&t).CreateQueue(t.caller.withActor(ctx), t.owner, t.name, settings)
}

func (b *Backend) ListQueues(ctx context.Context, t Target, search string, offset, limit int) (total int, queues []*api.Queue, err error) {
	return visiblePage(&t, offset, limit, func(offset, limit int) (int, []*api.Queue, error) {
		return b.unguardedFor(&t).ListQueues(ctx, t.owner, search, offset, limit)
	}, b.queueFilter(&t))
}

func (b *Backend) ListQueuesWithShared(ctx context.Context, t Target, search string, offset, limit int) (total int, queues []*api.Queue, err error) {
	return visiblePage(&t, offset, limit, func(offset, limit int) (int, []*api.Queue, error) {
		return b.unguardedFor(&t).ListQueuesWithShared(ctx, t.owner, search, offset, limit)
	}, b.queueFilter(&t))
}

func (b *Backend) ListTopicsWithShared(ctx context.Context, t Target, search string, offset, limit int) (total int, topics []*api.Topic, err error) {
	return visiblePage(&t, offset, limit, func(offset, limit int) (int, []*api.Topic, error) {
		return b.unguardedFor(&t).ListTopicsWithShared(ctx, t.owner, search, offset, limit)
	}, func(topic *api.Topic) bool { return b.canSee(&t, topic.Name, "") })
}

// QueueLoads includes the queues that other accounts share with the caller's account.
func (b *Backend) QueueLoads(ctx context.Context, t Target, order api.LoadQuery) (*api.LoadList, error) {
	order.Shared = true
	if !t.caller.Principal.Root() {
		order.Visible = func(name string) bool { return b.canSee(&t, name, "") }
	}
	return b.unguardedFor(&t).QueueLoads(ctx, t.owner, order)
}

// FindQueue and KnownQueue accept a target of any action, because a front end needs a queue's id and limits for every action. It may
// show the settings only in the response to an action that shows or compares them.
func (b *Backend) FindQueue(ctx context.Context, t Target) (*api.Queue, error) {
	q, err := b.unguardedFor(&t).FindQueue(ctx, t.owner, t.name)
	return b.redactQueue(&t, q), err
}

func (b *Backend) KnownQueue(t Target) *api.Queue {
	return b.unguardedFor(&t).KnownQueue(t.owner, t.name)
}

// QueueName returns the name of the queue that a message of the target names as its source, or "" if the caller may not see it.
func (b *Backend) QueueName(t Target, id api.QueueID) string {
	if name := b.unguardedFor(&t).QueueName(id); name != "" && !t.isForeign() && b.canSeeQueueName(&t, name) {
		return name
	}
	return ""
}

func (b *Backend) QueueAttributes(ctx context.Context, t Target) (*api.Queue, api.ShardStatus, error) {
	q, status, err := b.unguardedFor(&t).QueueAttributes(ctx, t.owner, t.name)
	return b.redactQueue(&t, q), status, err
}

func (b *Backend) SetQueueAttributes(ctx context.Context, t Target, settings api.QueueSettings) (*api.Queue, error) {
	if err := b.checkQueueDestinations(&t, &settings); err != nil {
		return nil, err
	}
	if err := b.checkKMSKey(ctx, &t, settings.SQS.Stored); err != nil {
		return nil, err
	}
	if err := b.checkQueueEffects(ctx, &t, &settings); err != nil {
		return nil, err
	}
	settings.KeepDeduplication(t.name, false)
	var q *api.Queue
	err := b.changeTags(ctx, &t, settings.SQS.Tags, func(tags *api.MapChange) (err error) {
		settings.SQS.Tags = tags
		q, err = b.unguardedFor(&t).SetQueueAttributes(t.caller.withActor(ctx), t.owner, t.name, settings)
		return err
	})
	return b.redactQueue(&t, q), err
}

func (b *Backend) DeleteQueue(ctx context.Context, t Target) error {
	return b.unguardedFor(&t).DeleteQueue(t.caller.withActor(ctx), t.owner, t.name)
}

// ForceDeleteQueue also needs the permission to change each queue and subscription that has the target as its dead-letter queue.
func (b *Backend) ForceDeleteQueue(ctx context.Context, t Target) error {
	if err := b.checkUnbindSources(ctx, &t); err != nil {
		return err
	}
	return b.unguardedFor(&t).ForceDeleteQueue(t.caller.withActor(ctx), t.owner, t.name)
}

// SharedLevel needs no permission.
func (b *Backend) SharedLevel() api.SharedLevel { return b.unguarded.SharedLevel() }

// IDSalts returns the salts for the UUIDs of messages.
func (b *Backend) IDSalts() api.IDSalts { return b.unguarded.IDSalts() }

// LongSequenceNumbers reports whether FIFO queues without ShortNumbers have sequence numbers of 39 digits.
func (b *Backend) LongSequenceNumbers() bool { return b.unguarded.LongSequenceNumbers() }

func (b *Backend) DeadLetterSources(ctx context.Context, t Target, search string, offset, limit int) (total int, queues []*api.Queue, err error) {
	if t.isForeign() {
		return 0, nil, nil
	}
	return visiblePage(&t, offset, limit, func(offset, limit int) (int, []*api.Queue, error) {
		return b.unguardedFor(&t).DeadLetterSources(ctx, t.owner, t.name, search, offset, limit)
	}, b.queueFilter(&t))
}

func (b *Backend) UnbindDeadLetter(ctx context.Context, t Target) error {
	return b.unguardedFor(&t).UnbindDeadLetter(t.caller.withActor(ctx), t.owner, t.name)
}

func (b *Backend) Jobs(ctx context.Context, t Target) ([]api.QueueJob, error) {
	if t.isForeign() { // jobs name other queues of the owner
		return nil, nil
	}
	jobs, err := b.unguardedFor(&t).Jobs(ctx, t.owner)
	jobs = slices.DeleteFunc(jobs, func(j api.QueueJob) bool { return !b.canSee(&t, j.Queue, "") })
	for i := range jobs {
		b.redactOrder(&t, &jobs[i].Spec)
	}
	return jobs, err
}

// Trace omits the queues for which the caller lacks the permission, and the topics and subscriptions whose settings
// the caller may not see. A consumer's error text may quote the message, so only callers that may peek at messages get
// that text.
func (b *Backend) Trace(ctx context.Context, t Target, id api.MsgID, copyUUID ...string) (*api.Trace, error) {
	trace, err := b.unguardedFor(&t).Trace(ctx, t.owner, id, copyUUID...)
	if err != nil {
		return nil, err
	}
	trace.Filter(func(p *api.TraceLocation) bool {
		if p.Deleted {
			return b.canSeeEveryQueue(&t)
		}
		if p.Subscription != "" {
			return b.isAllowed(t.caller, GetSubscriptionAttributes, p.Topic, p.Subscription)
		}
		if p.Topic != "" {
			return b.isAllowed(t.caller, GetTopicAttributes, p.Topic, "")
		}
		return b.canSee(&t, p.Queue, "")
	})
	for i := range trace.Steps {
		s := &trace.Steps[i]
		if s.Kind == api.StepDied && s.Text == operatorReason { // the log has the same cause for an operator as for a consumer
			s.Cause = ""
		}
		if (s.Kind == api.StepDied || s.Kind == api.StepHandlerFailed) && !b.isAllowed(t.caller, PeekMessage, s.At.Queue, "") {
			s.Text = ""
		}
	}
	if len(trace.Steps) == 0 { // the same result as for a message that never existed
		missing := trace.OtherSiteMissing
		return &api.Trace{Incomplete: trace.Unrecorded || missing, OtherSiteMissing: missing}, nil
	}
	b.explainWaiting(ctx, t.owner, trace, api.Peek{ID: id, Copies: copyUUID, Max: 1})
	return trace, nil
}

func (b *Backend) QueueRoute(ctx context.Context, t Target) ([]string, error) {
	return b.unguardedFor(&t).QueueRoute(ctx, t.owner, t.name)
}

// Endpoints needs no permission: any caller with a valid key may list the cluster's addresses.
func (b *Backend) Endpoints() (http, tcp []string) { return b.unguarded.Endpoints() }

func (b *Backend) CreateTopic(ctx context.Context, t Target, settings api.TopicSettings) (api.TopicID, error) {
	if err := b.checkKMSKey(ctx, &t, settings.SNS.Stored); err != nil {
		return 0, err
	}
	settings.SetDefaults()
	return b.unguardedFor(&t).CreateTopic(t.caller.withActor(ctx), t.owner, t.name, settings)
}

func (b *Backend) ListTopics(ctx context.Context, t Target, search string, offset, limit int) (total int, topics []*api.Topic, err error) {
	return visiblePage(&t, offset, limit, func(offset, limit int) (int, []*api.Topic, error) {
		return b.unguardedFor(&t).ListTopics(ctx, t.owner, search, offset, limit)
	}, func(topic *api.Topic) bool { return b.canSee(&t, topic.Name, "") })
}

// TopicLoads takes topics that ListTopics or FindTopic has returned for the same target. A load is not Known if the caller may not read the
// topic's attributes.
func (b *Backend) TopicLoads(ctx context.Context, t Target, topics []*api.Topic) ([]api.TopicLoad, error) {
	loads, err := b.unguardedFor(&t).TopicLoads(ctx, topics)
	for i := range loads {
		if !b.isAllowed(t.caller, GetTopicAttributes, topics[i].Name, "") {
			loads[i] = api.TopicLoad{}
		}
		if account := t.caller.Principal.Account(); topics[i].Owner != account {
			b.hideOthersLoads(account, &loads[i])
		}
	}
	return loads, err
}

// FindTopic and KnownTopic accept a target of any action, like FindQueue and KnownQueue.
func (b *Backend) FindTopic(ctx context.Context, t Target) (*api.Topic, error) {
	topic, err := b.unguardedFor(&t).FindTopic(ctx, t.owner, t.name)
	return b.redactTopic(&t, topic), err
}

func (b *Backend) KnownTopic(t Target) *api.Topic {
	return b.unguardedFor(&t).KnownTopic(t.owner, t.name)
}

func (b *Backend) TopicAttributes(ctx context.Context, t Target) (topic *api.Topic, messages int64, err error) {
	topic, messages, err = b.unguardedFor(&t).TopicAttributes(ctx, t.owner, t.name)
	return b.redactTopic(&t, topic), messages, err
}

func (b *Backend) SetTopicAttributes(ctx context.Context, t Target, settings api.TopicSettings) error {
	if err := b.checkKMSKey(ctx, &t, settings.SNS.Stored); err != nil {
		return err
	}
	if err := b.checkSameFilter(ctx, &t, &settings); err != nil {
		return err
	}
	return b.changeTags(ctx, &t, settings.SNS.Tags, func(tags *api.MapChange) error {
		settings.SNS.Tags = tags
		return b.unguardedFor(&t).SetTopicAttributes(t.caller.withActor(ctx), t.owner, t.name, settings)
	})
}

func (b *Backend) DeleteTopic(ctx context.Context, t Target) error {
	return b.unguardedFor(&t).DeleteTopic(t.caller.withActor(ctx), t.owner, t.name)
}

// ForceDeleteTopic also needs the permission Unsubscribe for each subscription of the topic.
func (b *Backend) ForceDeleteTopic(ctx context.Context, t Target) error {
	_, subscriptions, err := b.unguardedFor(&t).ListSubscriptions(ctx, t.owner, t.name, "", 0, math.MaxInt)
	if err != nil {
		return err
	}
	for _, s := range subscriptions {
		source := api.TraceLocation{Topic: t.name, Subscription: s.Name}
		if err := b.checkIndirect(&t, Unsubscribe, source, "a subscription of topic "+t.name); err != nil {
			return err
		}
	}
	return b.unguardedFor(&t).ForceDeleteTopic(t.caller.withActor(ctx), t.owner, t.name)
}

// PrepareSigningKey needs no permission, because it stores nothing, and a repeated call does no work.
func (b *Backend) PrepareSigningKey() error { return b.unguarded.PrepareSigningKey() }

// SigningCertificates needs no permission, because the certificates are public.
func (b *Backend) SigningCertificates(ctx context.Context) ([]string, error) {
	return b.unguarded.SigningCertificates(ctx)
}

func (b *Backend) TopicRoute(ctx context.Context, t Target) ([]string, error) {
	return b.unguardedFor(&t).TopicRoute(ctx, t.owner, t.name)
}

func (b *Backend) Subscribe(ctx context.Context, t Target, settings api.SubscriptionSettings) (api.SubscriptionID, error) {
	if t.isForeign() {
		if err := b.checkSharedSubscribe(ctx, &t, &settings); err != nil {
			return 0, err
		}
	}
	if err := b.checkSubscriptionDestinations(&t, &settings); err != nil {
		return 0, err
	}
	if err := b.checkNewWebhook(&settings); err != nil {
		return 0, err
	}
	if s := &settings; s.SNS.Identity == nil && s.Protocol != nil && *s.Protocol == api.ProtocolQueue && s.Endpoint != nil && !canCreate(*s.Endpoint) {
		// Such a name is valid only if an SQS client has created the queue; see RefusalForName.
		_, isDryRun := b.unguarded.(dryRun) // an earlier step of the client may create the queue
		if _, err := b.unguardedFor(&t).FindQueue(ctx, t.caller.Principal.Account(), *s.Endpoint); errors.Is(err, api.ErrQueueNotExist) && !isDryRun {
			return 0, api.ErrEndpointFormat
		}
	}
	if err := b.checkNewSubscriptionEffects(ctx, &t, &settings); err != nil {
		return 0, err
	}
	settings.Endpoint = t.storedEndpoint(settings.Endpoint)
	settings.SetDefaults()
	if settings.ReplayFrom != nil {
		return b.subscribeFrom(ctx, &t, settings)
	}
	return b.unguardedFor(&t).Subscribe(t.caller.withActor(ctx), t.owner, t.name, t.subscription, settings)
}

// canCreate reports whether a CMQ client can create a queue with this name.
func canCreate(queue string) bool { return api.ValidName(queue) || api.HasFIFOSuffix(queue) }

func (b *Backend) ListSubscriptions(ctx context.Context, t Target, search string, offset, limit int) (total int, subscriptions []*api.Subscription, err error) {
	total, list, err := visiblePage(&t, offset, limit, func(offset, limit int) (int, []*api.Subscription, error) {
		return b.unguardedFor(&t).ListSubscriptions(ctx, t.owner, t.name, search, offset, limit)
	}, func(s *api.Subscription) bool { return b.canSee(&t, t.localName, s.Name) && !t.isHidden(s) })
	for _, s := range list {
		subscriptions = append(subscriptions, b.redactSubscription(&t, s))
	}
	return total, subscriptions, err
}

func (b *Backend) SubscriptionAttributes(ctx context.Context, t Target) (subscription *api.Subscription, messages int64, err error) {
	subscription, messages, err = b.unguardedFor(&t).SubscriptionAttributes(ctx, t.owner, t.name, t.subscription)
	if err == nil && t.isHidden(subscription) {
		return nil, 0, api.ErrSubscriptionNotExist
	}
	return b.redactSubscription(&t, subscription), messages, err
}

func (b *Backend) SetSubscriptionAttributes(ctx context.Context, t Target, settings api.SubscriptionSettings) error {
	unchanged, err := b.ownSubscription(ctx, &t)
	if err != nil {
		return err
	}
	settings.If = cmp.Or(settings.If, unchanged)
	if err := b.checkSubscriptionDestinations(&t, &settings); err != nil {
		return err
	}
	if settings.Tags != nil || settings.Keys != nil || settings.Headers != nil || settings.FilterPolicy != nil || settings.FilterOnBody != nil {
		if err := b.checkFilterChange(ctx, &t); err != nil {
			return err
		}
	}
	if err := b.checkResume(ctx, &t, &settings); err != nil {
		return err
	}
	settings.Endpoint = t.storedEndpoint(settings.Endpoint)
	if err := b.checkChangeDuringReplay(ctx, &t, &settings); err != nil {
		return err
	}
	if err := b.checkSubscriptionEffects(ctx, &t, &settings); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		checked := settings
		if err := b.checkWebhookChange(ctx, &t, &checked); err != nil {
			return err
		}
		err := b.unguardedFor(&t).SetSubscriptionAttributes(t.caller.withActor(ctx), t.owner, t.name, t.subscription, checked)
		if checked.IfVersion == nil || !errors.Is(err, api.ErrTopicChanged) || attempt == maxChangeAttempts {
			return err
		}
	}
}

func (b *Backend) ClearFilterTags(ctx context.Context, t Target) error {
	if _, err := b.ownSubscription(ctx, &t); err != nil {
		return err
	}
	if err := b.checkFilterChange(ctx, &t); err != nil {
		return err
	}
	if err := b.checkChangeDuringReplay(ctx, &t, &api.SubscriptionSettings{Tags: new([]string)}); err != nil {
		return err
	}
	return b.unguardedFor(&t).ClearFilterTags(t.caller.withActor(ctx), t.owner, t.name, t.subscription)
}

func (b *Backend) TestSubscription(ctx context.Context, t Target, body []byte) (*api.DeliveryTestResult, error) {
	result, err := b.unguardedFor(&t).TestSubscription(ctx, t.owner, t.name, t.subscription, body)
	if err == nil && result.Response != "" && !b.canSeeResponses(ctx, &t) {
		result.Response = ""
	}
	return b.redactTest(&t, result), err
}

func (b *Backend) Unsubscribe(ctx context.Context, t Target) error {
	if t.isForeign() {
		unchanged, err := b.ownSubscription(ctx, &t)
		if err != nil {
			return err
		}
		return b.UnsubscribeByID(ctx, t, unchanged.ID)
	}
	return b.unguardedFor(&t).Unsubscribe(t.caller.withActor(ctx), t.owner, t.name, t.subscription)
}

// UnsubscribeByID fails with ErrSubscriptionNotExist if the target's name belongs to another subscription by now.
func (b *Backend) UnsubscribeByID(ctx context.Context, t Target, id api.SubscriptionID) error {
	if t.isForeign() {
		if _, err := b.ownSubscription(ctx, &t); err != nil {
			return err
		}
	}
	return b.unguardedFor(&t).UnsubscribeIf(t.caller.withActor(ctx), t.owner, t.name, t.subscription, api.SubscriptionCondition{ID: id})
}

func (b *Backend) AgentSubscriptions(ctx context.Context, t Target, p api.Presence) (list []api.AgentSubscription, connected int, err error) {
	list, connected, err = b.unguardedFor(&t).AgentSubscriptions(ctx, t.owner, t.name, p)
	if err != nil {
		return nil, 0, err
	}
	list, err = b.redactAgentSubscriptions(&t, list)
	return list, connected, err
}

func (b *Backend) queueFilter(t *Target) func(*api.Queue) bool {
	return func(q *api.Queue) bool { return b.canSee(t, q.Name, "") }
}

// visiblePage removes the entries that the caller may not see from a list. It returns the number of remaining entries, and the range
// [offset, offset+limit) of them.
func visiblePage[T any](t *Target, offset, limit int, list func(offset, limit int) (int, []T, error), sees func(T) bool) (int, []T, error) {
	if t.caller.Principal.Root() && !t.isForeign() {
		return list(offset, limit)
	}
	_, all, err := list(0, math.MaxInt)
	all = slices.DeleteFunc(all, func(v T) bool { return !sees(v) })
	from := min(offset, len(all))
	return len(all), all[from:min(from+limit, len(all))], err
}

package definitions

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"reflect"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/notice"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// planStep is one change that brings the cluster closer to the definition file.
type planStep struct {
	verb     string // create, change or delete
	kind     string // queue, topic, subscription, user or trust rule
	def      *definition
	topic    string // the topic, if kind is subscription
	changes  []difference
	blocker  string // why the service would refuse the step; empty if it would not
	accepted bool   // its dry run has succeeded
	run      func(ctx context.Context, c *client.Client) error

	// The settings on which the order of steps depends. They are nil if the step does not change them.
	deadLetter    *string
	transactional *bool
	awsRules      bool // the published rules for names and dead-letter queues do not apply

	// The changes that can make messages expire.
	paused     *bool
	retention  time.Duration
	window     *time.Duration
	before     notice.Periods
	losses     []string // what retention and window delete at once; see findLosses
	storedName string   // of a subscription, which the file may name differently

	move       *client.Subscription // the change, if it gives a subscription another URL
	replayFrom time.Time            // the start of a new subscription; zero if it has none

	// The messages that the step deletes. See countMessages.
	count     func(ctx context.Context, c *client.Client) (messageCount, error)
	messages  *messageCount
	uncounted string // why the number is unknown
}

// subject names the step's object as commands do, for example "subscription TOPIC NAME".
func (s *planStep) subject() string {
	if s.topic != "" {
		return s.kind + " " + s.topic + " " + s.def.name
	}
	return s.kind + " " + s.def.name
}

// String describes the step in one line.
func (s *planStep) String() string { return s.line(s.verb) }

func (s *planStep) line(verb string) string {
	text := verb + " " + s.subject()
	if s.verb == "change" || s.verb == "keep" { // for a new object, the settings can be read in the file
		var parts []string
		for _, d := range s.changes {
			parts = append(parts, d.String())
		}
		text += ": " + strings.Join(parts, ", ")
	}
	return text
}

// Config says how a plan is made and applied, and where it reports.
type Config struct {
	Prune            bool // delete the objects that are not in the files
	OverwriteSecrets bool // also set push secrets and hidden headers that are already set; the service never returns them, so they cannot be compared

	Client          *client.Client
	NewDryRunClient func() (*client.Client, error) // returns a client whose requests the server checks and does not carry out
	Command         *advice.Command                // the running command, for advice on refused steps
	// Reader fetches settings, and may have client.WithSettingsOnly. The default is Client.
	Reader *client.Client
	// CheckAddress fails unless a queue URL or ARN is of the client's account. If it is nil, the account is ignored.
	CheckAddress func(address string) error
	// Trust is nil if the command cannot change trust rules.
	Trust *TrustRules
	// Operators lets the files of an account control the trust rules of the operator's role too.
	Operators bool
	// Development is for a cluster that need not have the issuers and other accounts that the trust rules name.
	Development bool
	// Now returns the time of the cluster. If it is nil, that is the time of this machine.
	Now func() time.Time

	Stdout, Stderr io.Writer
	JSON           bool // print each step as a line of JSON
}

// Plan holds the steps of cmq apply, grouped in stages. The steps of one stage are independent of each other, and may depend
// on earlier stages.
type Plan struct {
	config         Config
	stages         [][]*planStep
	lateStages     [3][]*planStep // see postpone
	kept           []*planStep    // differences that are shown, and never run; see unsetKey
	skippedSecrets int            // the number of push secrets in the files that are not set, because the subscriptions already have secrets
	skippedHeaders int            // likewise for the hidden values of push headers
	warnings       []string
	revokes        bool // the files disable or prune trust rules, even if no step is left to do
}

// NewPlan compares the wanted definitions with the cluster, has the server check the resulting steps, and prints warnings. It changes nothing.
func NewPlan(ctx context.Context, want *Set, config Config) (*Plan, error) {
	if err := want.replaceAddresses(config.CheckAddress); err != nil {
		return nil, err
	}
	wanted := want
	if config.Prune {
		wanted = nil
	}
	config.Reader = cmp.Or(config.Reader, config.Client)
	if config.Now == nil {
		config.Now = time.Now
	}
	current, err := Fetch(ctx, config.Reader, wanted)
	if err != nil {
		return nil, err
	}
	p := &Plan{config: config}
	if err := current.fetchSharedIn(ctx, config.Reader, want); err != nil {
		return nil, err
	}
	p.compare(want, current)
	p.findKept(want, current)
	if p.dependsOnOthers() {
		if err := current.fetchRemaining(ctx, config.Reader); err != nil {
			return nil, err
		}
	}
	p.schedule(want, current)
	if err := p.checkAtServer(ctx, current); err != nil {
		return nil, err
	}
	if err := p.checkRanges(); err != nil {
		return nil, err
	}
	if err := p.planTrust(ctx, want); err != nil {
		return nil, err
	}
	p.warnOfSmallQueues(ctx, want, current)
	p.warnOfSkippedDelays(ctx, want, current)
	p.warnOfLowRates(want, current)
	p.findLosses(ctx)
	p.warnOfExpiry(ctx)
	p.warnOfNewURLs(ctx)
	p.warnOfReplays(ctx)
	p.warnOfIgnoredStarts(ctx, want, current)
	p.warnOfIgnoredPauses(want, current)
	for _, warning := range p.warnings {
		fmt.Fprintln(config.Stderr, "cmq: "+warning)
	}
	if p.skippedSecrets > 0 {
		fmt.Fprintf(config.Stderr, "cmq: %d push secret(s) in the file were skipped, because the subscriptions already have secrets, which cannot be read "+
			"for comparison. To overwrite them, add --push-secrets\n", p.skippedSecrets)
	}
	if p.skippedHeaders > 0 {
		fmt.Fprintf(config.Stderr, "cmq: %d push header(s) in the file were skipped, because the subscriptions already have them, and their values "+
			"cannot be read for comparison. To overwrite them, add --push-secrets\n", p.skippedHeaders)
	}
	return p, nil
}

// compare adds the steps that create and change objects. schedule decides their final order.
func (p *Plan) compare(want, current *Set) {
	var free, bound, topics, subscriptions []*planStep
	for _, q := range sortedByName(want.queues) {
		switch s := p.queue(p.postpone(q, want, current), want, current); {
		case s == nil:
		case q.settings.DeadLetter != nil && q.settings.DeadLetter.Queue != "":
			bound = append(bound, s)
		default:
			free = append(free, s)
		}
	}
	for _, t := range sortedByName(want.topics) {
		old := current.topics[api.FoldName(t.name)]
		if s := p.topic(t, old); s != nil {
			topics = append(topics, s)
		}
		for _, d := range sortedByName(t.subscriptions) {
			if s := p.subscription(t, d, old, want, current); s != nil {
				subscriptions = append(subscriptions, s)
			}
		}
	}
	p.stages = [][]*planStep{free, bound, topics, subscriptions}
	p.warnOfPrunedDestinations(want, current)
	p.warnOfKeptSNSSubscriptions(want, current)
}

const (
	fifoNameRule      = "a name that ends with " + api.FIFOSuffix + " needs fifo: true"
	ownDeadLetterRule = "a queue cannot be its own dead-letter queue"
)

func (p *Plan) queue(q *queueDefinition, want, current *Set) *planStep {
	change := *q
	rules := q.settings.AWSRules // it is not stored, so it is no difference
	change.settings.AWSRules = nil
	// A saved export may have 0 for the default window of a FIFO queue.
	if window := q.settings.DedupWindow; api.HasFIFOSuffix(q.name) && window != nil && *window == 0 {
		change.settings.DedupWindow, change.settings.DedupPerGroup = nil, nil
	}
	if d := q.settings.DeadLetter; d != nil {
		named := *d
		named.Queue = canonicalQueueName(d.Queue, current, want)
		change.settings.DeadLetter = &named
	}
	s := &planStep{verb: "create", kind: "queue", def: &q.definition, awsRules: settings.DerefOrZero(rules)}
	old := current.queues[api.FoldName(q.name)]
	s.blocker = cmp.Or(checkQueueDurations(&change, old), change.checkEffects(old))
	if old != nil {
		change.settings.Site = siteChange(change.settings.Site, old.settings.Site)
		if defaults := api.DefaultQueueAttributes().Transaction; old.settings.FirstQuery == nil { // the service does not report the defaults
			old.settings.FirstQuery, old.settings.MaxQueryCount = &defaults.FirstQueryInterval, &defaults.MaxQueryCount
		}
		if old.settings.Shards == nil && settings.DerefOrZero(change.settings.Shards) == 1 {
			change.settings.Shards = nil // the default, which every queue may be created with
		}
		compareAwaited(&change.settings, &old.settings)
		clearUnchanged(reflect.ValueOf(&change.settings).Elem(), reflect.ValueOf(old.settings))
		s.blocker = cmp.Or(s.blocker, checkFixedSettings(&change.settings))
	}
	if strings.EqualFold(settings.DerefOrZero(q.settings.AwaitedDeadLetter).Queue, q.name) {
		s.blocker = ownDeadLetterRule
	}
	if old == nil && api.HasFIFOSuffix(q.name) && !settings.DerefOrZero(q.settings.FIFO) {
		s.blocker = fifoNameRule
	}
	s.transactional = change.settings.Transactional
	if d := change.settings.DeadLetter; d != nil {
		p.setDeadLetter(s, &d.Queue, want, current)
	}
	if old == nil {
		s.awsRules = s.awsRules || settings.HasAWSName(q.name)
		s.changes = differences(change.list(), nil)
		s.run = func(ctx context.Context, c *client.Client) error {
			made := change.settings
			made.AWSRules = rules
			if d := made.DeadLetter; d != nil && d.Queue == "" {
				made.DeadLetter = nil
			}
			_, err := settings.CreateQueue(ctx, c, q.name, made)
			return err
		}
		return s
	}
	if change.settings == (client.Settings{}) {
		return nil
	}
	s.verb, s.changes = "change", differences(change.list(), old.list())
	s.paused, s.retention = change.settings.Paused, settings.DerefOrZero(change.settings.MsgRetention)
	s.window = change.settings.Rewind
	s.before.Retention = settings.DerefOrZero(old.settings.MsgRetention)
	s.before.Window = settings.DerefOrZero(old.settings.Rewind)
	change.settings.AWSRules = rules
	s.run = func(ctx context.Context, c *client.Client) error {
		return setQueue(ctx, c.Queue(old.name), change.settings)
	}
	return s
}

// compareAwaited prepares the comparison of dead-letter policies, which a queue has in either of two settings.
func compareAwaited(want, current *client.Settings) {
	awaited, bound := want.AwaitedDeadLetter, settings.DerefOrZero(current.DeadLetter)
	switch {
	case awaited == nil && want.DeadLetter != nil && want.DeadLetter.Queue == "":
		want.AwaitedDeadLetter = new(client.DeadLetterPolicy)
	case awaited != nil && strings.EqualFold(awaited.Queue, bound.Queue) && awaited.MaxReceiveCount == bound.MaxReceiveCount:
		want.DeadLetter, want.AwaitedDeadLetter = nil, nil // the awaited queue has been created since the file was written
	}
}

// compareAwaitedQueue is compareAwaited for a subscription.
func compareAwaitedQueue(want, current *client.PushSettings) {
	switch awaited := settings.DerefOrZero(want.AwaitedDeadLetter); {
	case awaited == "" && want.DeadLetter != nil:
		want.AwaitedDeadLetter = new("")
	case awaited != "" && strings.EqualFold(awaited, settings.DerefOrZero(current.DeadLetter)):
		want.DeadLetter, want.AwaitedDeadLetter = nil, nil
	}
}

// setDeadLetter records the dead-letter queue that a step sets, if any, and checks that this queue exists after the plan has run.
func (p *Plan) setDeadLetter(s *planStep, queue *string, want, current *Set) {
	s.deadLetter = queue
	switch name := settings.DerefOrZero(queue); {
	case name == "" || p.willExist(name, want, current):
	case current.queues[api.FoldName(name)] != nil:
		s.blocker = "--prune would delete its dead-letter queue " + name + "; add that queue to the file"
	default:
		s.blocker = "its dead-letter queue " + name + " is neither in the cluster nor in the file"
	}
}

// checkFixedSettings returns why an existing queue cannot be changed in this way, or "".
func checkFixedSettings(change *client.Settings) string {
	switch {
	case change.FIFO != nil:
		return "fifo is chosen when a queue is created, and cannot be changed; give the new queue another name"
	case change.Shards != nil:
		return "the number of shards is chosen when a queue is created, and cannot be changed; give the new queue another name"
	}
	return ""
}

// checkQueueDurations returns why the rewind period or max-ttl of q would conflict with its retention, or "". old is the queue in
// the cluster, or nil if the queue is new.
func checkQueueDurations(q, old *queueDefinition) string {
	if old == nil {
		old = new(queueDefinition)
	}
	kept := api.DefaultQueueAttributes().MsgRetention
	retention := *cmp.Or(q.settings.MsgRetention, old.settings.MsgRetention, &kept)
	rewind := *cmp.Or(q.settings.Rewind, old.settings.Rewind, new(time.Duration))
	dead := cmp.Or(q.settings.DeadLetter, old.settings.DeadLetter, new(client.DeadLetterPolicy))
	switch {
	case rewind > retention:
		return fmt.Sprintf("rewind %s is longer than its retention, %s", output.Duration(rewind), output.Duration(retention))
	case dead.ByAge && dead.MaxTimeToLive >= retention:
		return fmt.Sprintf("max-ttl %s is not shorter than its retention, %s", output.Duration(dead.MaxTimeToLive), output.Duration(retention))
	}
	return ""
}

// setQueue changes a queue's settings. An empty dead-letter policy, awaited or not, removes the existing policy.
func setQueue(ctx context.Context, q *client.Queue, s client.Settings) error {
	switch d := s.AwaitedDeadLetter; {
	case d == nil:
	case d.Queue == "":
		s.DeadLetter, s.AwaitedDeadLetter = d, nil
	default:
		s.DeadLetter = nil // the awaited policy replaces it
	}
	if d := s.DeadLetter; d != nil && d.Queue == "" {
		if err := q.UnbindDeadLetter(ctx); err != nil && !advice.IsServiceError(err, api.ErrDeadLetterNotExist) {
			return err
		}
		s.DeadLetter = nil
	}
	if s == (client.Settings{}) {
		return nil
	}
	return q.SetAttributes(ctx, s)
}

// willExist reports whether a queue exists after the plan has run.
func (p *Plan) willExist(name string, want, current *Set) bool {
	name = api.FoldName(name)
	pruned := p.config.Prune && want.queues != nil
	return want.queues[name] != nil || current.queues[name] != nil && !pruned
}

// checkTopicGroups returns why the FIFO settings of t cannot be applied, or "". old is the topic in the cluster, or nil if t is new.
func checkTopicGroups(t, old *topicDefinition) string {
	fifo := settings.DerefOrZero(t.settings.FIFO)
	if old != nil {
		fifo = settings.DerefOrZero(old.settings.FIFO)
	}
	switch {
	case t.settings.FIFO != nil && *t.settings.FIFO != fifo:
		return "fifo is chosen when a topic is created, and cannot be changed; give the new topic another name"
	case !fifo && (settings.DerefOrZero(t.settings.DedupByContent) || settings.DerefOrZero(t.settings.DedupPerGroup)):
		return "dedup-by-content and dedup-per-group need fifo: true"
	case fifo && t.settings.DedupWindow != nil && *t.settings.DedupWindow == 0:
		return "a FIFO topic always deduplicates, so its dedup-window must be at least 1s"
	case !fifo && api.HasFIFOSuffix(t.name):
		return fifoNameRule
	}
	return ""
}

func (p *Plan) topic(t, old *topicDefinition) *planStep {
	if t.shared {
		return checkSharedTopic(t, old)
	}
	s := &planStep{verb: "create", kind: "topic", def: &t.definition, changes: differences(t.list(), nil)}
	s.awsRules = settings.DerefOrZero(t.settings.AWSRules)
	s.blocker = checkTopicGroups(t, old)
	if old == nil {
		s.run = func(ctx context.Context, c *client.Client) error {
			return t.create(ctx, c)
		}
		return s
	}
	change := *t
	change.settings.Site, change.settings.AWSRules = siteChange(change.settings.Site, old.settings.Site), nil
	clearUnchanged(reflect.ValueOf(&change.settings).Elem(), reflect.ValueOf(old.settings))
	if change.settings == (client.TopicSettings{}) {
		return nil
	}
	if change.settings.Filter != 0 {
		s.blocker = "the filter type of a topic cannot be changed; give the new topic another name"
	}
	s.verb, s.changes = "change", differences(change.list(), old.list())
	s.retention = change.settings.MsgRetention
	s.window = change.settings.Rewind
	s.before = notice.Periods{Retention: old.settings.MsgRetention, Window: settings.DerefOrZero(old.settings.Rewind)}
	s.run = func(ctx context.Context, c *client.Client) error {
		return c.Topic(old.name).SetAttributes(ctx, change.settings)
	}
	return s
}

func (p *Plan) subscription(t *topicDefinition, d *subscriptionDefinition, topic *topicDefinition, want, current *Set) *planStep {
	var old *subscriptionDefinition
	if topic != nil {
		old = topic.counterpart(d)
	}
	change := *d
	if d.settings.Protocol == client.ToQueue {
		change.settings.Endpoint = canonicalQueueName(d.settings.Endpoint, current, want)
	}
	if dead := d.settings.Push.DeadLetter; dead != nil {
		name := canonicalQueueName(*dead, current, want)
		change.settings.Push.DeadLetter = &name
	}
	s := &planStep{verb: "create", kind: "subscription", def: &d.definition, topic: t.name, awsRules: d.ofSNS() || old != nil && old.ofSNS()}
	p.warnOfSubscription(s, t, d, old, want, current)
	signed := old != nil && *old.signed
	if d.signed != nil && *d.signed && !signed && d.settings.Push.Secret == nil {
		s.blocker = "the file says signed: true, but has no secret to sign with; add push-secret: TEXT, or remove signed: true"
	}
	if fifo := cmp.Or(topic, t).settings.FIFO; settings.DerefOrZero(fifo) && d.settings.Protocol != client.ToQueue {
		s.blocker = "a FIFO topic delivers only to queues"
	}
	if old == nil {
		s.blocker = cmp.Or(s.blocker, d.checkEffects(cmp.Or(topic, t), nil))
		byKey := t.settings.Filter == client.ByKey || topic != nil && topic.settings.Filter == client.ByKey
		if byKey && len(d.settings.BindingKeys) == 0 {
			s.blocker = "its topic filters by keys, so it needs a key; key: '#' matches every message"
		}
		if api.IsMasked(d.settings.Endpoint) {
			s.blocker = maskedURLRule(d.settings.Endpoint)
		}
		p.setDeadLetter(s, change.settings.Push.DeadLetter, want, current)
		s.changes = differences(change.list(), nil)
		s.run = func(ctx context.Context, c *client.Client) error {
			_, err := c.Topic(t.name).Subscribe(ctx, d.name, change.settings)
			return err
		}
		if d.start != nil {
			p.startWithReplay(s, change.settings, d.start, t, topic)
		}
		return s
	}
	moved := !sameDestination(&change.settings, &old.settings)
	// Another server gets only the credentials that the same change gives again.
	overwrite := p.config.OverwriteSecrets || (moved && !api.SameOrigin(d.settings.Endpoint, old.settings.Endpoint))
	p.compareSecret(&change, signed, overwrite)
	if !overwrite {
		p.keepHiddenHeaders(&change.settings.Push, old.settings.Push.Headers)
	}
	s.blocker = cmp.Or(s.blocker, change.checkEffects(topic, old))
	compareAwaitedQueue(&change.settings.Push, &old.settings.Push)
	change.settings.SNS = client.SNSSettings{AWSAttributes: d.settings.SNS.AWSAttributes} // the others apply only to the creation
	before := *old
	if policy := change.settings.FilterPolicy; policy != nil && samePolicy(*policy, *before.settings.FilterPolicy) {
		change.settings.FilterPolicy = nil
	}
	if !moved {
		change.settings.Endpoint = before.settings.Endpoint
	}
	clearUnchanged(reflect.ValueOf(&change.settings).Elem(), reflect.ValueOf(before.settings))
	p.setDeadLetter(s, change.settings.Push.DeadLetter, want, current)
	if moved {
		change.settings.Protocol, change.settings.Endpoint = d.settings.Protocol, d.settings.Endpoint
		change.settings.NewEndpoint, s.move = d.settings.Endpoint, &change.settings
		s.blocker = cmp.Or(checkNewEndpoint(t.name, d, old), s.blocker)
	}
	if change.settings.Push.FIFO != nil {
		s.blocker = "fifo is chosen when a subscription is created; give the new subscription another name, or first delete the old one with its " +
			"undelivered messages: cmq subscription delete " + t.name + " " + d.name
	}
	stored := api.Subscription{Protocol: api.Protocol(old.settings.Protocol), Format: api.Format(old.settings.NotifyContentFormat)}
	switch {
	case change.settings.NotifyContentFormat == "":
	case stored.HasFixedFormat():
		s.blocker = "the SNS protocol (email, email-json or sms) decides the format of this subscription, so the format cannot be changed"
	case change.ofSNS() != old.ofSNS():
		s.blocker = "a subscription has the format sns or sns-raw if an SNS client has created it, or if it was created with that format; it cannot get or lose it later"
	}
	if keys := change.settings.BindingKeys; keys != nil && len(keys) == 0 && topic.filter() == api.FilterKeys {
		s.blocker = "binding keys can be replaced, but not removed"
	}
	s.changes = differences(change.list(), before.list())
	if len(s.changes) == 0 {
		return nil
	}
	s.verb, s.paused, s.storedName = "change", change.settings.Push.Paused, old.name
	s.run = func(ctx context.Context, c *client.Client) error {
		return setSubscription(ctx, c.Topic(t.name), old.name, change.settings)
	}
	return s
}

// counterpart returns the topic's subscription that the subscription d of a file describes, or nil.
func (t *topicDefinition) counterpart(d *subscriptionDefinition) *subscriptionDefinition {
	return cmp.Or(t.subscriptions[api.FoldName(d.name)], t.subscribedBySNS(d))
}

// subscribedBySNS returns the topic's subscription that SNS clients take for d, or nil. They know a subscription by its endpoint, and each
// cluster gives it another name. A URL with a hidden path identifies none, because one host may have many.
func (t *topicDefinition) subscribedBySNS(d *subscriptionDefinition) *subscriptionDefinition {
	for _, old := range sortedByName(t.subscriptions) {
		if api.HasHiddenPath(d.settings.Endpoint) || api.HasHiddenPath(old.settings.Endpoint) {
			continue
		}
		otherProtocol := api.Protocol(d.settings.Protocol) == api.ProtocolMail && old.settings.NotifyContentFormat != d.settings.NotifyContentFormat
		if d.ofSNS() && old.ofSNS() && sameDestination(&d.settings, &old.settings) && !otherProtocol {
			return old
		}
	}
	return nil
}

// sameDestination reports whether a subscription of the file delivers where the one in the cluster does.
func sameDestination(want, current *client.Subscription) bool {
	switch {
	case want.Protocol != current.Protocol:
		return false
	case want.Protocol == client.ToQueue:
		return api.FoldName(want.Endpoint) == api.FoldName(current.Endpoint)
	case api.HasHiddenPath(want.Endpoint) || api.HasHiddenPath(current.Endpoint):
		return api.HidePath(want.Endpoint) == api.HidePath(current.Endpoint)
	case api.IsMasked(want.Endpoint) || api.IsMasked(current.Endpoint): // only the rest of the URL can be compared
		return api.MaskURL(want.Endpoint) == api.MaskURL(current.Endpoint)
	}
	return want.Endpoint == current.Endpoint
}

// compareSecret removes from d the signing settings that need no change. signed is the state in the cluster. The service never
// returns a secret, so an existing secret is kept unless overwrite is set.
func (p *Plan) compareSecret(d *subscriptionDefinition, signed, overwrite bool) {
	if d.signed == nil {
		return
	}
	secret := &d.settings.Push.Secret
	switch {
	case *d.signed != signed:
		if !*d.signed {
			*secret = new(string)
		}
		return
	case signed && *secret != nil && !overwrite:
		p.skippedSecrets++
		*secret = nil
	case !signed:
		*secret = nil
	}
	d.signed = nil
}

// setSubscription changes a subscription's settings. An empty, non-nil list of tags or keys removes them.
func setSubscription(ctx context.Context, t *client.Topic, name string, s client.Subscription) error {
	if s.FilterTags != nil && len(s.FilterTags) == 0 {
		if err := t.ClearFilterTags(ctx, name); err != nil {
			return err
		}
		s.FilterTags = nil
	}
	if s.BindingKeys != nil && len(s.BindingKeys) == 0 {
		s.BindingKeys = []string{""}
	}
	if reflect.DeepEqual(s, client.Subscription{}) {
		return nil
	}
	return t.SetSubscription(ctx, name, s)
}

package definitions

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// schedule orders the steps so that the cluster's rules for dead-letter queues hold after each step, and appends the deletions of
// --prune. It sets the blocker of a step that is impossible in every order. Deletions always come last, so no messages are lost if a
// file is refused halfway.
func (p *Plan) schedule(want, current *Set) {
	model, waiting := newDeadLetterModel(current), p.stages
	p.stages = nil
	for progress := true; progress; {
		progress = false
		for i, steps := range waiting {
			var ready []*planStep
			waiting[i] = nil
			for _, s := range steps {
				if s.blocker == "" && model.refusal(s) != "" {
					waiting[i] = append(waiting[i], s)
					continue
				}
				model.apply(s)
				ready = append(ready, s)
			}
			if len(ready) > 0 {
				p.stages, progress = append(p.stages, ready), true
			}
		}
	}
	rest := append([][]*planStep{slices.Concat(waiting...)}, p.lateStages[:]...)
	if p.config.Prune {
		rest = append(rest, pruneSteps(want, current)...)
	}
	for _, steps := range rest {
		for _, s := range steps {
			s.blocker = cmp.Or(s.blocker, model.refusal(s))
		}
		for _, s := range steps { // including refused steps, so that only the cause is reported and not its consequences
			model.apply(s)
		}
	}
	p.stages = append(p.stages, rest...)
}

// postpone returns a new queue without the settings that would make the cluster refuse its sources of dead letters, and adds late steps
// for these settings. An exported cluster has such a queue if the sources came first. It also postpones a policy that awaits a queue of the
// file, because the complete settings of that queue decide whether the policy applies.
func (p *Plan) postpone(q *queueDefinition, want, current *Set) *queueDefinition {
	if current.queues[api.FoldName(q.name)] != nil {
		return q
	}
	early := *q
	late := func(stage int, s client.Settings) *planStep {
		step := &planStep{verb: "change", kind: "queue", def: &q.definition, changes: differences((&queueDefinition{settings: s}).list(), nil)}
		s.AWSRules, step.awsRules = q.settings.AWSRules, true
		step.run = func(ctx context.Context, c *client.Client) error { return c.Queue(q.name).SetAttributes(ctx, s) }
		p.lateStages[stage] = append(p.lateStages[stage], step)
		return step
	}
	if d := settings.DerefOrZero(q.settings.DeadLetter); d.Queue != "" && settings.DerefOrZero(q.settings.AWSRules) && want.subscriptionUses(q.name) {
		p.setDeadLetter(late(0, client.Settings{DeadLetter: &d}), &d.Queue, want, current)
		early.settings.DeadLetter = nil
	}
	if want.excludesSource(q) {
		late(1, client.Settings{AWSAttributes: q.settings.AWSAttributes})
		early.settings.AWSAttributes = nil
	}
	if d := q.settings.AwaitedDeadLetter; d != nil && want.queues[api.FoldName(d.Queue)] != nil && !strings.EqualFold(d.Queue, q.name) {
		late(2, client.Settings{AwaitedDeadLetter: d})
		early.settings.AwaitedDeadLetter = nil
	}
	return &early
}

// subscriptionUses reports whether a subscription with a format of CMQ has the queue as its dead-letter queue.
func (all *Set) subscriptionUses(queue string) bool {
	for _, t := range all.topics {
		for _, d := range t.subscriptions {
			if !d.ofSNS() && strings.EqualFold(settings.DerefOrZero(d.settings.Push.DeadLetter), queue) {
				return true
			}
		}
	}
	return false
}

// excludesSource reports whether the RedriveAllowPolicy of q excludes a queue that has q as its dead-letter queue.
func (all *Set) excludesSource(q *queueDefinition) bool {
	policy := settings.DerefOrZero(q.settings.AWSAttributes).Values["RedriveAllowPolicy"]
	if policy == "" || strings.Contains(policy, `"allowAll"`) {
		return false
	}
	for _, source := range all.queues {
		if strings.EqualFold(settings.DerefOrZero(source.settings.DeadLetter).Queue, q.name) && !strings.Contains(policy, ":"+source.name+`"`) {
			return true
		}
	}
	return false
}

// dependsOnOthers reports whether schedule needs the settings of queues and subscriptions that the file does not have.
func (p *Plan) dependsOnOthers() bool {
	return slices.ContainsFunc(p.steps(), func(s *planStep) bool {
		return settings.DerefOrZero(s.deadLetter) != "" || settings.DerefOrZero(s.transactional) && s.verb == "change"
	})
}

// deadLetterSource is a queue, or a subscription of a topic.
type deadLetterSource struct{ topic, name string }

func (d deadLetterSource) folded() deadLetterSource {
	return deadLetterSource{api.FoldName(d.topic), api.FoldName(d.name)}
}

// deadLetterModel tracks which queues exist and where dead letters go while the steps of a plan are simulated. It duplicates the
// checks that package meta makes when a dead-letter queue is set or a queue is deleted. All map keys are folded names.
type deadLetterModel struct {
	transactional map[string]bool                                  // has an entry for every queue that exists
	targets       map[deadLetterSource]string                      // the dead-letter queue of each source
	sources       map[string]map[deadLetterSource]deadLetterSource // the sources of each dead-letter queue; the values keep the original capitalization
}

func newDeadLetterModel(current *Set) *deadLetterModel {
	m := &deadLetterModel{make(map[string]bool), make(map[deadLetterSource]string), make(map[string]map[deadLetterSource]deadLetterSource)}
	for name, q := range current.queues {
		m.transactional[name] = settings.DerefOrZero(q.settings.Transactional)
		m.bind(deadLetterSource{name: q.name}, settings.DerefOrZero(q.settings.DeadLetter).Queue)
	}
	for _, t := range current.topics {
		for _, d := range t.subscriptions {
			m.bind(deadLetterSource{t.name, d.name}, settings.DerefOrZero(d.settings.Push.DeadLetter))
		}
	}
	return m
}

// bind sets the dead-letter queue of a source. An empty queue removes it.
func (m *deadLetterModel) bind(source deadLetterSource, queue string) {
	key, target := source.folded(), api.FoldName(queue)
	delete(m.sources[api.FoldName(m.targets[key])], key)
	m.targets[key] = queue
	if queue == "" {
		return
	}
	if m.sources[target] == nil {
		m.sources[target] = make(map[deadLetterSource]deadLetterSource)
	}
	m.sources[target][key] = source
}

func (m *deadLetterModel) apply(s *planStep) {
	source, name := deadLetterSource{s.topic, s.def.name}, api.FoldName(s.def.name)
	switch {
	case s.kind == "topic":
	case s.verb == "delete":
		m.bind(source, "")
	case s.deadLetter != nil:
		m.bind(source, *s.deadLetter)
	}
	if s.kind == "queue" && (s.verb == "create" || s.transactional != nil) {
		m.transactional[name] = settings.DerefOrZero(s.transactional)
	}
}

// refusal returns why the cluster would refuse the step in the model's current state, or "" if the cluster would accept it.
func (m *deadLetterModel) refusal(s *planStep) string {
	if s.verb == "create" && s.kind == "queue" && !api.ValidQueueName(s.def.name) {
		return "it cannot be created with this name: " + advice.QueueNameRule
	}
	validName := api.ValidName(s.def.name) || s.kind != "subscription" && (api.HasFIFOSuffix(s.def.name) || s.awsRules) // the cluster checks the rest
	if s.verb == "create" && !validName {                                                                               // the file may name an existing queue or topic that an AWS client has created
		return "it cannot be created with this name: " + advice.NameRule
	}
	queue := settings.DerefOrZero(s.deadLetter)
	if s.kind == "queue" {
		if text := m.refusalOfSource(s); text != "" {
			return text
		}
	}
	if queue == "" {
		return ""
	}
	target := api.FoldName(queue)
	transactional, exists := m.transactional[target]
	further := m.targets[deadLetterSource{name: target}]
	switch limit := api.DefaultLimits().SourcesPerDeadLetterQueue; {
	case s.kind == "queue" && target == api.FoldName(s.def.name):
		return ownDeadLetterRule
	case !exists:
		return fmt.Sprintf("its dead-letter queue %s cannot be created as the file describes it", queue)
	case further != "" && !s.awsRules:
		return fmt.Sprintf("%s cannot be a dead-letter queue, because it has a dead-letter queue itself, %s", queue, further)
	case transactional:
		return fmt.Sprintf("%s cannot be a dead-letter queue, because it is transactional", queue)
	case s.kind == "queue" && !s.awsRules && m.otherQueues(target, s.def.name) >= limit:
		return fmt.Sprintf("%s is the dead-letter queue of %d other queues, which is the limit; use another dead-letter queue", queue, limit)
	}
	return ""
}

// refusalOfSource is the part of refusal that applies while the step's own queue is a dead-letter queue.
func (m *deadLetterModel) refusalOfSource(s *planStep) string {
	sources := slices.Collect(maps.Values(m.sources[api.FoldName(s.def.name)]))
	var refused string
	switch {
	case len(sources) == 0:
		return ""
	case s.verb == "delete":
		refused = "cannot be deleted"
	case settings.DerefOrZero(s.deadLetter) != "" && !s.awsRules:
		refused = "cannot have a dead-letter queue"
	case settings.DerefOrZero(s.transactional):
		refused = "cannot be transactional"
	default:
		return ""
	}
	users := make(map[string]string) // maps each source to the command that removes its dead-letter queue
	for _, source := range sources {
		if source.topic == "" {
			users["queue "+source.name] = "cmq queue set " + source.name + " --no-dead-letter"
		} else {
			users["subscription "+source.topic+" "+source.name] = "cmq subscription set " + source.topic + " " + source.name + " --dead-letter ''"
		}
	}
	first := slices.Sorted(maps.Keys(users))[0]
	who := first
	if len(users) > 1 {
		who += fmt.Sprintf(" and %d more", len(users)-1)
	}
	return fmt.Sprintf("it %s while it is the dead-letter queue of %s; change that in the file, or first run: %s", refused, who, users[first])
}

// breaksPublishedRules reports whether the queue's dead-letter policy is part of a chain, or one of too many with the same target.
func (m *deadLetterModel) breaksPublishedRules(queue string) bool {
	name := api.FoldName(queue)
	target := api.FoldName(m.targets[deadLetterSource{name: name}])
	inChain := len(m.sources[name]) > 0 || m.targets[deadLetterSource{name: target}] != ""
	return target != "" && (inChain || m.otherQueues(target, queue) >= api.DefaultLimits().SourcesPerDeadLetterQueue)
}

// otherQueues counts the queues other than name whose dead letters go to target. Subscriptions do not count towards the limit.
func (m *deadLetterModel) otherQueues(target, name string) (n int) {
	for source := range m.sources[target] {
		if source.topic == "" && source.name != api.FoldName(name) {
			n++
		}
	}
	return n
}

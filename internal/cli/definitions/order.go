package definitions

import (
	"fmt"
	"maps"
	"slices"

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
	rest := [][]*planStep{slices.Concat(waiting...)}
	if p.config.Prune {
		rest = append(rest, pruneSteps(want, current)...)
	}
	for _, steps := range rest {
		for _, s := range steps {
			s.blocker = model.refusal(s)
		}
		for _, s := range steps { // including refused steps, so that only the cause is reported and not its consequences
			model.apply(s)
		}
	}
	p.stages = append(p.stages, rest...)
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
	fifoName := s.kind != "subscription" && api.HasFIFOSuffix(s.def.name) // the cluster checks that the queue or topic is FIFO
	if s.verb == "create" && !api.ValidName(s.def.name) && !fifoName {    // the file may name an existing queue or topic that an AWS client has created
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
		return "a queue cannot be its own dead-letter queue"
	case !exists:
		return fmt.Sprintf("its dead-letter queue %s cannot be created as the file describes it", queue)
	case further != "":
		return fmt.Sprintf("%s cannot be a dead-letter queue, because it has a dead-letter queue itself, %s", queue, further)
	case transactional:
		return fmt.Sprintf("%s cannot be a dead-letter queue, because it is transactional", queue)
	case s.kind == "queue" && m.otherQueues(target, s.def.name) >= limit:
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
	case settings.DerefOrZero(s.deadLetter) != "":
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

// otherQueues counts the queues other than name whose dead letters go to target. Subscriptions do not count towards the limit.
func (m *deadLetterModel) otherQueues(target, name string) (n int) {
	for source := range m.sources[target] {
		if source.topic == "" && source.name != api.FoldName(name) {
			n++
		}
	}
	return n
}

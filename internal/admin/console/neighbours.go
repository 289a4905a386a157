package console

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// maxBranches is how many subscriptions and source queues a diagram shows at a time. More would push the rest of the page out of sight.
const maxBranches = 5

// neighbours is the diagram of where the messages of a queue or topic come from, and where they go.
type neighbours struct {
	Sources []flowSource
	Subject *flowBox

	First, Last, Of int // the branches that are shown, counted from 1
	Before, After   int // the numbers of the adjacent pages of branches; 0 if there is none
}

// flowSource is a branch that leads into the subject: a queue, or a topic and its subscription.
type flowSource struct {
	Boxes []*flowBox
	Dead  bool // it brings dead letters
}

// flowBox is a topic, subscription, queue or endpoint in a diagram.
type flowBox struct {
	Kind, Name string
	Path       string // relative to the console's root; empty if the user cannot open the page
	Problem    string
	Figures    []flowFigure // none if the user may not see them
	Current    bool         // it is the subject of the page
	Dead       bool         // it gets the dead letters of the previous box
	Next       []*flowBox
}

type flowFigure struct {
	Name, Value string
	Warn        bool
}

// diagramBuilder builds a diagram from what the user may see. It fetches the loads of all queues in one call, and those of all topics
// in another. After an error, the diagram has no figures.
type diagramBuilder struct {
	neighbours
	v      *pageRequest
	queues map[string][]*flowBox // the boxes that await their figures, by the name of the queue
}

func (v *pageRequest) newDiagram() *diagramBuilder {
	return &diagramBuilder{v: v, queues: map[string][]*flowBox{}}
}

// queueNeighbours returns nil if the queue has no neighbours.
func (v *pageRequest) queueNeighbours(q *queueHead) *neighbours {
	d := v.newDiagram()
	var subscriptions []api.AgentSubscription
	var sources []*api.Queue
	v.callIfAllowed(frontend.GetQueueAttributes, q.Name, func(_ context.Context, to frontend.Target) {
		subscriptions = v.config.Backend.SubscriptionsInto(to)
	})
	v.callIfAllowed(frontend.ListDeadLetterSourceQueues, q.Name, func(ctx context.Context, to frontend.Target) {
		if v.IsDeadLetterQueue(q.Queue) {
			_, sources, _ = v.config.Backend.DeadLetterSources(ctx, to, "", 0, math.MaxInt32)
		}
	})
	n := len(subscriptions)
	lo, hi := d.choosePage(n + len(sources))
	d.addSourceSubscriptions(q, subscriptions[min(lo, n):min(hi, n)])
	for _, source := range sources[max(lo-n, 0):max(hi-n, 0)] {
		box, _ := d.queue(source.Name)
		d.Sources = append(d.Sources, flowSource{[]*flowBox{box}, true})
	}
	d.Subject = d.queueWithDeadLetters(q.Name)
	return d.finish()
}

func (d *diagramBuilder) addSourceSubscriptions(q *queueHead, list []api.AgentSubscription) {
	var topics []*api.Topic
	for _, s := range list {
		topics = append(topics, s.Topic)
	}
	for i, load := range d.v.topicLoads(topics...) {
		topic, s := topics[i].Name, list[i].Subscription
		boxes := []*flowBox{d.topic(topic, &load), d.subscription(topic, s, &load)}
		d.Sources = append(d.Sources, flowSource{boxes, !strings.EqualFold(s.Endpoint, q.Name)})
	}
}

// topicNeighbours returns nil if the topic has no subscriptions.
func (v *pageRequest) topicNeighbours(t *topicHead, list []*api.Subscription, load *api.TopicLoad) *neighbours {
	d := v.newDiagram()
	list = byUrgency(list, load)
	d.Subject = d.topic(t.Name, load)
	lo, hi := d.choosePage(len(list))
	for _, s := range list[lo:hi] {
		box := d.subscription(t.Name, s, load)
		box.Next = []*flowBox{d.destination(s)}
		if box.Path != "" && s.Push.DeadLetterName != "" {
			box.Next = append(box.Next, d.deadLetterQueue(s.Push.DeadLetterName))
		}
		d.Subject.Next = append(d.Subject.Next, box)
	}
	return d.finish()
}

// choosePage returns the range of the branches that the request asks for.
func (d *diagramBuilder) choosePage(branches int) (lo, hi int) {
	page, _ := strconv.Atoi(d.v.formValue("branches")) // anything else means the first page
	page = max(1, min(page, (branches+maxBranches-1)/maxBranches))
	lo, hi = (page-1)*maxBranches, min(page*maxBranches, branches)
	d.First, d.Last, d.Of, d.Before = lo+1, hi, branches, page-1
	if hi < branches {
		d.After = page + 1
	}
	return lo, hi
}

// topicLoads returns a load for each topic.
func (v *pageRequest) topicLoads(topics ...*api.Topic) []api.TopicLoad {
	loads := make([]api.TopicLoad, len(topics))
	readable := slices.IndexFunc(topics, func(t *api.Topic) bool { return v.Denied("GetTopicAttributes", t.Name) == "" })
	if readable >= 0 {
		v.callIfAllowed(frontend.GetTopicAttributes, topics[readable].Name, func(ctx context.Context, to frontend.Target) {
			found, _ := v.config.Backend.TopicLoads(ctx, to, topics) // it checks the permission for each topic
			copy(loads, found)
		})
	}
	return loads
}

func (d *diagramBuilder) topic(name string, load *api.TopicLoad) *flowBox {
	box := &flowBox{Kind: d.v.t("flow.topic"), Name: name}
	if d.v.Denied("GetTopicAttributes", name) == "" {
		box.Path = "topic/" + name
	}
	if load.Known {
		box.Figures = []flowFigure{d.count("flow.undelivered", load.Messages()), d.rate("flow.copies", load.Recent.Arrived)}
		d.addFailed(box, &load.Load)
	}
	return box
}

func (d *diagramBuilder) subscription(topic string, s *api.Subscription, loads *api.TopicLoad) *flowBox {
	box := &flowBox{Kind: d.v.t("flow.subscription"), Name: subscriptionLabel(s.Name, s.Destination())}
	if d.v.Denied("GetTopicAttributes", topic) == "" && d.v.Denied("GetSubscriptionAttributes", topic+"/"+s.Name) == "" {
		box.Path = "topic/" + topic + "/subscription/" + s.Name
	}
	if s.Policy.Text != "" || len(s.Tags)+len(s.Keys)+len(s.Headers) > 0 {
		box.Kind = d.v.t("flow.filtered")
	}
	if problems := problemsOf(s, loads); len(problems) > 0 {
		box.Problem = d.v.t("problem." + string(problems[0]))
	}
	if load := loads.Subscriptions[s.ID]; load != nil {
		box.Figures = []flowFigure{d.count("flow.undelivered", load.Messages()), d.rate("load.in", load.Recent.Arrived)}
		d.addFailed(box, load)
	}
	return box
}

func (d *diagramBuilder) addFailed(box *flowBox, load *api.Load) {
	if load.FailedMessages > 0 {
		box.Figures = append(box.Figures, flowFigure{d.v.t("flow.failed"), formatNumber(load.FailedMessages), true})
	}
}

// FeedsOwnQueue reports whether the endpoint of a subscription is the visible name of a queue in the user's account.
func (v *pageRequest) FeedsOwnQueue(s *api.Subscription) bool {
	return s.Protocol == api.ProtocolQueue && s.Account() == v.Account && api.ValidQueueName(s.Endpoint)
}

func (d *diagramBuilder) destination(s *api.Subscription) *flowBox {
	if d.v.FeedsOwnQueue(s) {
		return d.queueWithDeadLetters(s.Endpoint)
	}
	return &flowBox{Kind: d.v.t("flow.endpoint", d.v.catalog.term(string(s.Protocol))), Name: cmp.Or(s.Endpoint, api.Mask)}
}

// queue also returns the name of the queue's dead-letter queue, if it has one that the user may see.
func (d *diagramBuilder) queue(name string) (box *flowBox, deadLetters string) {
	box = &flowBox{Kind: d.v.t("flow.queue"), Name: name}
	d.v.callIfAllowed(frontend.GetQueueAttributes, name, func(_ context.Context, to frontend.Target) {
		q := d.v.config.Backend.KnownQueue(to)
		if q == nil {
			box.Problem = d.v.t("flow.missing")
			return
		}
		if q.Attributes.Paused {
			box.Problem = d.v.t("state.paused")
		}
		box.Path, deadLetters = "queue/"+name, d.v.config.Backend.QueueName(to, q.Attributes.DeadLetter.Queue)
		d.queues[api.FoldName(name)] = append(d.queues[api.FoldName(name)], box)
	})
	return box, deadLetters
}

func (d *diagramBuilder) queueWithDeadLetters(name string) *flowBox {
	box, deadLetters := d.queue(name)
	if deadLetters != "" {
		box.Next = []*flowBox{d.deadLetterQueue(deadLetters)}
	}
	return box
}

func (d *diagramBuilder) deadLetterQueue(name string) *flowBox {
	box, _ := d.queue(name)
	box.Kind, box.Dead = d.v.t("setting.deadLetter"), true
	if box.Path != "" {
		box.Path += "/dead-letters"
	}
	return box
}

// finish adds the figures of the queues. It returns nil if the subject has no neighbours.
func (d *diagramBuilder) finish() *neighbours {
	if len(d.Sources)+len(d.Subject.Next) == 0 {
		return nil
	}
	d.Subject.Current, d.Subject.Path = true, ""
	if len(d.queues) == 0 || d.v.Denied("ListQueueLoad", "") != "" {
		return &d.neighbours
	}
	if list, err := d.v.loads(api.LoadQuery{Names: slices.Collect(maps.Keys(d.queues)), Limit: len(d.queues)}); err == nil {
		for _, q := range list.Queues {
			for _, box := range d.queues[api.FoldName(q.Queue.Name)] {
				d.addQueueFigures(box, &q)
			}
		}
	}
	return &d.neighbours
}

func (d *diagramBuilder) addQueueFigures(box *flowBox, q *api.QueueLoad) {
	if !q.Known {
		box.Problem = d.v.t("cluster.silent")
		return
	}
	if q.HasStuckGroups() {
		box.Problem = cmp.Or(box.Problem, d.v.t("problem.groups-blocked"))
	}
	backlog := d.count("chart.backlog", q.Messages())
	backlog.Warn = box.Dead && q.Messages() > 0
	box.Figures = []flowFigure{backlog, d.rate("load.in", q.Recent.Arrived), d.rate("load.out", q.Recent.Deleted)}
}

func (d *diagramBuilder) count(key string, n int64) flowFigure {
	return flowFigure{Name: d.v.t(key), Value: formatNumber(n)}
}

func (d *diagramBuilder) rate(key string, recent int64) flowFigure {
	return flowFigure{Name: d.v.t(key), Value: formatRate(api.PerSecond(recent))}
}

// callIfAllowed is authorizedCall for an optional part of a page. It leaves no refusal in the audit log.
func (v *pageRequest) callIfAllowed(do frontend.Action, on string, run func(context.Context, frontend.Target)) {
	if v.Denied(do.String(), on) == "" {
		_ = v.authorizedCall(do, on, func(ctx context.Context, to frontend.Target) error {
			run(ctx, to)
			return nil
		}) // the permission is checked above
	}
}

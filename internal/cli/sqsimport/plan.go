package sqsimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

// Config describes an import.
type Config struct {
	Source, Destination *sqsclient.Client
	SourceTopics        *sqsclient.Client // the source's SNS; if it is nil, no topic is copied
	RequireTopics       bool              // fail if the topics cannot be listed, instead of reporting them as left behind
	Region              string            // for ARNs at the destination

	Names  []string // the queues to import; if there are none, all queues and topics with Prefix
	Prefix string
	Skip   []string // elements of Skippable that are neither copied nor compared

	DefinitionsOnly bool
	MessagesOnly    bool          // create nothing, and compare only the types of the queues
	Follow          bool          // keep moving messages until the context ends, and wait for failures to pass
	Concurrency     int           // batches of one queue that are in progress at the same time; at least 1
	Wait            time.Duration // how long the source must be empty, or may count messages that it does not return

	// What the plan needs to know about cmq to foresee its refusals.
	Limits                             Limits
	Room                               func(ctx context.Context, queue string) (messages int64, known bool)
	CheckQueuePolicy, CheckTopicPolicy func(policy string) (requiresTLS bool, err error)
	// CheckCreate fails if the key may not create a "queue" or a "topic". It is nil unless the plan is for a dry run.
	CheckCreate func(ctx context.Context, kind, name string, tags map[string]string) error
	// CheckSubscribe is like CheckCreate for a subscription. The names of the queues may be empty.
	CheckSubscribe func(ctx context.Context, topic, queue, deadLetterQueue string) error

	Progress func(text string) // is not called concurrently
}

// Plan is an import that has read both sides.
type Plan struct {
	config    Config
	arnPrefix string            // the ARN of a queue at the destination, without the name
	queues    []*queue          // each dead-letter queue precedes its source queues
	byName    map[string]*queue // also has the queues whose dead-letter queues add is still reading
	unordered map[string]*queue // the selected queues, which are read before their order is known
	topics    []*topic
	left      []LeftBehind // in addition to the notes of the definitions

	mu sync.Mutex // while messages move, it guards the fields of all queues that change, and the calls of Config.Progress
}

// queue is one queue of an import. While its Error is set, the import does not drain it.
type queue struct {
	QueueReport
	definition
	selected            bool     // and not only needed as a dead-letter queue
	source, destination location // destination is zero while the queue is missing there

	held          map[string]*heldMessage // by id
	accepted      int64                   // the number of messages that were ever held
	lastAccepted  int64                   // accepted, when the counters were last read
	firstFailure  error                   // why the first failed message was not moved
	stoppedGroups map[string]bool         // the ids of the FIFO groups that have a message that could not be sent
	lostSources   int64                   // moved dead letters that do not know their source queue in cmq

	lastMessage time.Time // when the source last returned a new message, or the drain began
	lastCounted time.Time // when the source last counted messages that the import has not tried to move
	settled     bool      // the queue is empty, or waiting for its messages is useless; see observe
}

// location is a queue on one side, as the plan found it.
type location struct {
	url        string
	attributes map[string]string
}

// NewPlan reads the selected queues and topics, and the dead-letter queues that they need, on both sides. A problem that concerns only one
// of them is not an error; it appears in the report.
func NewPlan(ctx context.Context, config Config) (*Plan, error) {
	account, err := config.Destination.Account(ctx)
	if err != nil {
		return nil, err
	}
	if config.MessagesOnly {
		config.Skip, config.SourceTopics = Skippable(), nil
	}
	p := &Plan{
		config: config, arnPrefix: "arn:aws:sqs:" + config.Region + ":" + account + ":",
		byName: make(map[string]*queue), unordered: make(map[string]*queue),
	}
	for _, step := range []func(context.Context) error{p.readQueues, p.readTopics, p.foreseeQueues, p.foreseeTopics} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	if len(p.queues)+len(p.topics) == 0 {
		return nil, fmt.Errorf("no queue or topic of the source in the region %s matches %s*", config.Region, config.Prefix)
	}
	return p, p.refuseSameAddress()
}

func (p *Plan) readQueues(ctx context.Context) error {
	urls, err := p.selectQueues(ctx)
	if err != nil {
		return err
	}
	selected := make([]*queue, len(urls))
	for i, url := range urls {
		selected[i] = cmp.Or(p.unordered[path.Base(url)], newQueue(url)) // a name may be given twice
		selected[i].selected, selected[i].Drain = true, !p.config.DefinitionsOnly
		p.unordered[selected[i].Name] = selected[i]
	}
	if err := forEach(ctx, slices.Collect(maps.Values(p.unordered)), p.read); err != nil {
		return err
	}
	for _, q := range selected {
		if err := p.add(ctx, q); err != nil {
			return err
		}
	}
	return nil
}

// concurrentReads shortens the plan for many queues at a distant source.
const concurrentReads = 16

// forEach calls do for several queues at the same time, until a call fails.
func forEach(ctx context.Context, queues []*queue, do func(context.Context, *queue) error) error {
	var calls errgroup.Group
	var failed atomic.Bool
	calls.SetLimit(concurrentReads)
	for _, q := range queues {
		calls.Go(func() error {
			if failed.Load() {
				return nil
			}
			err := do(ctx, q)
			failed.CompareAndSwap(false, err != nil)
			return err
		})
	}
	return calls.Wait()
}

// selectQueues returns the URLs of the selected queues at the source.
func (p *Plan) selectQueues(ctx context.Context) (urls []string, err error) {
	for _, name := range p.config.Names {
		url, err := p.config.Source.QueueURL(ctx, name)
		if sqsclient.IsQueueMissing(err) {
			return nil, fmt.Errorf("the source has no queue %s in the region %s, so nothing was done", name, p.config.Region)
		}
		if err != nil {
			return nil, err
		}
		urls = append(urls, url)
	}
	if len(urls) > 0 {
		return urls, nil
	}
	urls, err = p.config.Source.ListQueues(ctx, p.config.Prefix)
	slices.Sort(urls)
	return urls, err
}

func newQueue(url string) *queue {
	return &queue{
		Name: path.Base(url), Definition: Missing, source: location{url: url},
		held: make(map[string]*heldMessage), stoppedGroups: make(map[string]bool),
	}
}

// read reads a queue on both sides.
func (p *Plan) read(ctx context.Context, q *queue) error {
	err := p.readSource(ctx, q)
	if err == nil {
		err = p.readDestination(ctx, q)
	}
	return skip(&q.Definition, &q.Error, err)
}

// add appends a queue that has been read to the plan, after its dead-letter queue. It does nothing if the plan has the queue.
func (p *Plan) add(ctx context.Context, q *queue) (err error) {
	if p.byName[q.Name] != nil {
		return nil
	}
	p.byName[q.Name] = q
	if q.deadLetterQueue != "" {
		err = p.addDeadLetterQueue(ctx, q.deadLetterQueue)
	}
	p.queues = append(p.queues, q)
	return skip(&q.Definition, &q.Error, err)
}

func (p *Plan) readSource(ctx context.Context, q *queue) (err error) {
	q.source.attributes, err = p.config.Source.Attributes(ctx, q.source.url)
	if err != nil {
		return err
	}
	q.Remaining, err = parseCounts(q.source.attributes)
	if err != nil {
		return err
	}
	q.definition, err = p.translate(&queueKind, q.source.attributes["QueueArn"], q.source.attributes)
	if err != nil || slices.Contains(p.config.Skip, tagsName) {
		return err
	}
	return q.readTags(p.config.Source.Tags(ctx, q.source.url))
}

func (p *Plan) addDeadLetterQueue(ctx context.Context, name string) error {
	target := p.byName[name]
	if target != nil && !slices.Contains(p.queues, target) {
		return fmt.Errorf("its dead-letter queue %s leads back to it; %s", name, skipAdvice)
	}
	target = cmp.Or(target, p.unordered[name])
	if target == nil {
		url, err := p.config.Source.QueueURL(ctx, name)
		if err != nil {
			return fmt.Errorf("its dead-letter queue %s: %w", name, err)
		}
		target = newQueue(url)
		if err := p.read(ctx, target); err != nil {
			return err
		}
	}
	if err := p.add(ctx, target); err != nil {
		return err
	}
	return p.checkDeadLetterQueue(name)
}

// checkDeadLetterQueue returns an error if the dead-letter queue with this name cannot be imported. The name may be empty.
func (p *Plan) checkDeadLetterQueue(name string) error {
	if target := p.byName[name]; target != nil && target.Definition == Skipped {
		return fmt.Errorf("its dead-letter queue %s cannot be imported", name)
	}
	return nil
}

// readDestination looks for the queue at the destination, and compares it with the definition.
func (p *Plan) readDestination(ctx context.Context, q *queue) error {
	url, err := p.config.Destination.QueueURL(ctx, q.Name)
	if sqsclient.IsQueueMissing(err) && p.config.MessagesOnly {
		return errors.New("cmq does not have it; create it with --definitions-only, or select only the other queues")
	}
	if sqsclient.IsQueueMissing(err) {
		return nil
	}
	if err != nil {
		return err
	}
	attributes, err := p.config.Destination.Attributes(ctx, url)
	if err != nil {
		return err
	}
	q.destination = location{url, attributes}
	if _, name := splitARN(attributes["QueueArn"]); name != q.Name && p.config.MessagesOnly {
		return fmt.Errorf("its name differs only in case from that of the queue %s, and cmq ignores the case of names", name)
	}
	if p.config.Follow { // the queue has the policies that it needs in cmq
		q.deadLetterQueue, q.requiresTLS = "", false
	}
	tags, err := p.config.Destination.Tags(ctx, url)
	if err != nil {
		return err
	}
	q.Definition = Exists
	return p.compare(&q.definition, attributes, tags)
}

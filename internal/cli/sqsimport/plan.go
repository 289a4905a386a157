package sqsimport

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

// Config describes an import.
type Config struct {
	Source, Destination *sqsclient.Client
	Region              string // for ARNs at the destination

	Names  []string // the queues to import; if there are none, all queues with Prefix
	Prefix string
	Skip   []string // elements of Copied that are neither copied nor compared

	DefinitionsOnly bool
	Concurrency     int           // batches in progress at the same time; at least 1
	Wait            time.Duration // for messages that are in flight or delayed at the source

	Progress func(text string) // is not called concurrently
}

// Plan is an import that has read both sides.
type Plan struct {
	config    Config
	arnPrefix string            // the ARN of a queue at the destination, without the name
	queues    []*queue          // each dead-letter queue precedes its source queues
	byName    map[string]*queue // also has the queues that add is still reading
}

// queue is one queue of an import. Once its Error is set, the import neither creates nor drains it.
type queue struct {
	QueueReport
	definition
	source, destination location                      // destination is zero while the queue is missing there
	unsent              map[string]*sqsclient.Message // by id: messages that could not be sent, and that stay in flight until the run ends
	firstFailure        error                         // why the first of them could not be sent
	stoppedGroups       map[string]bool               // the ids of the FIFO groups that have such a message
}

// location is a queue on one side, as the plan found it.
type location struct {
	url        string
	attributes map[string]string
}

const skipAdvice = "to import the queue without an attribute, use --skip-attribute NAME"

// NewPlan reads the selected queues and their dead-letter queues on both sides. A problem that concerns only one queue is not an error;
// it appears in the report.
func NewPlan(ctx context.Context, config Config) (*Plan, error) {
	account, err := config.Destination.Account(ctx)
	if err != nil {
		return nil, err
	}
	p := &Plan{config: config, arnPrefix: "arn:aws:sqs:" + config.Region + ":" + account + ":", byName: make(map[string]*queue)}
	urls, err := p.selectQueues(ctx)
	if err != nil {
		return nil, err
	}
	for _, url := range urls {
		q, err := p.add(ctx, url)
		if err != nil {
			return nil, err
		}
		q.Drain = !config.DefinitionsOnly
	}
	return p, p.refuseSameAddress()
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
	if err == nil && len(urls) == 0 {
		err = fmt.Errorf("no queue of the source in the region %s matches %s*", p.config.Region, p.config.Prefix)
	}
	slices.Sort(urls)
	return urls, err
}

// add appends a queue to the plan, after its dead-letter queue. It does nothing if the plan has the queue.
func (p *Plan) add(ctx context.Context, url string) (*queue, error) {
	name := path.Base(url)
	if q := p.byName[name]; q != nil {
		return q, nil
	}
	q := &queue{
		QueueReport: QueueReport{Name: name, Definition: Skipped}, source: location{url: url},
		unsent: make(map[string]*sqsclient.Message), stoppedGroups: make(map[string]bool),
	}
	p.byName[name] = q
	err := p.readSource(ctx, q)
	if err == nil && q.deadLetterQueue != "" {
		err = p.addDeadLetterQueue(ctx, q)
	}
	if err == nil {
		err = p.readDestination(ctx, q)
	}
	p.queues = append(p.queues, q)
	return q, q.record(err)
}

// record notes an error for the queue. It returns the error if the whole import must stop.
func (q *queue) record(err error) error {
	if err == nil || err == context.Canceled { // a wrapped cancellation has details, such as messages that were not deleted
		return err
	}
	q.Error = err.Error()
	if sqsclient.IsUnavailable(err) || errors.Is(err, context.Canceled) {
		return err
	}
	return nil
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
	q.definition, err = translateAttributes(q.source.attributes, p.config.Skip, p.arnPrefix)
	if err != nil || slices.Contains(p.config.Skip, tagsName) {
		return err
	}
	q.tags, err = p.config.Source.Tags(ctx, q.source.url)
	return err
}

func (p *Plan) addDeadLetterQueue(ctx context.Context, q *queue) error {
	target := p.byName[q.deadLetterQueue]
	if target != nil && !slices.Contains(p.queues, target) {
		return fmt.Errorf("its dead-letter queue %s leads back to it; %s", target.Name, skipAdvice)
	}
	if target == nil {
		url, err := p.config.Source.QueueURL(ctx, q.deadLetterQueue)
		if err != nil {
			return fmt.Errorf("its dead-letter queue %s: %w", q.deadLetterQueue, err)
		}
		if _, err := p.add(ctx, url); err != nil {
			return err
		}
	}
	return p.checkDeadLetterQueue(q)
}

// checkDeadLetterQueue returns an error if q has a dead-letter queue that cannot be imported.
func (p *Plan) checkDeadLetterQueue(q *queue) error {
	if target := p.byName[q.deadLetterQueue]; target != nil && target.Error != "" {
		return fmt.Errorf("its dead-letter queue %s cannot be imported", target.Name)
	}
	return nil
}

// readDestination looks for the queue at the destination, and compares it with the definition.
func (p *Plan) readDestination(ctx context.Context, q *queue) error {
	url, err := p.config.Destination.QueueURL(ctx, q.Name)
	if sqsclient.IsQueueMissing(err) {
		q.Definition = Missing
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
	tags, err := p.config.Destination.Tags(ctx, url)
	if err != nil {
		return err
	}
	if q.fifo() != (attributes[fifoAttribute] == "true") {
		return errors.New("cmq already has this queue, but only one of the two queues is a FIFO queue; delete the queue in cmq")
	}
	if found := q.differences(attributes, tags); len(found) > 0 {
		return fmt.Errorf("cmq already has this queue, but %s; change the queue, or keep its value with --skip-attribute NAME", strings.Join(found, ", and "))
	}
	q.Definition = Exists
	return nil
}

package importer

import (
	"cmp"
	"context"
	"io"
	"sync"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
)

// Config holds the standard streams and the options of an import.
type Config struct {
	Stdin       io.Reader                                          // only inspected, to detect a file that another program has partly read
	PromptStdin func(ctx context.Context, prompt string) io.Reader // returns standard input for reading

	Stdout, Stderr io.Writer
	JSON           bool // print each message id as a line of JSON

	RetryTimeout time.Duration    // how long a request is retried with --resume
	Now          func() time.Time // the time of the cluster

	ShownID func(number string) string // the form in which an id is printed outside JSON; nil: the number

	FetchLimits func(ctx context.Context, response any) error // performs the action CheckLimits; may be nil
}

func (c *Config) shownID(number string) string {
	if c.ShownID == nil {
		return number
	}
	return c.ShownID(number)
}

// Defaults are the settings of the messages for which the input specifies none.
type Defaults struct {
	Delay  time.Duration // only for a queue
	Tags   []string      // only for a topic
	Key    string        // the routing key; only for a topic
	Fields api.MessageFields

	HasDelay bool // Delay was given, and replaces the due times of copies even if it is 0
}

func (d Defaults) message() inputMessage {
	return inputMessage{delay: d.Delay, hasDelay: d.HasDelay, tags: d.Tags, key: d.Key, fields: d.Fields}
}

// SendToQueue sends the bodies or, if there are none, the messages of the input. It prints the id of each message that is stored.
func SendToQueue(ctx context.Context, config Config, q *client.Queue, bodies []string, in *Input, defaults Defaults) error {
	in.fetchLimits = config.FetchLimits
	in.maxSize = func(ctx context.Context) (int, error) {
		at, err := q.Attributes(ctx)
		if err != nil {
			return 0, err
		}
		return at.MaxMsgSize, nil
	}
	in.destination = sync.OnceValue(func() destination {
		at, err := q.Attributes(ctx)
		if err != nil {
			return assumedDestination
		}
		dedup := api.DedupPolicy{Window: at.DedupWindow, ByContent: at.DedupByContent, PerGroup: at.DedupPerGroup}
		usesGroups := at.FIFO || at.MaxInFlightPerGroup > 0 || at.DedupPerGroup
		return destination{dedup: dedup, usesGroups: usesGroups, refusesPriority: at.FIFO || at.MaxInFlight == 1}
	})
	s := &sender{config: config, kind: "queue", name: q.Name(), maxSize: in.maxSize, peek: q.Peek}
	s.batch = newBatcher(q.Client())
	s.send = func(ctx context.Context, some []inputMessage) (client.SendResult, error) {
		return q.SendMessages(ctx, delayedContentsOf(some, config.Now), client.SendOptions{})
	}
	if in.Resume {
		return s.resume(ctx, q, in, defaults.message())
	}
	return s.run(ctx, bodies, in, defaults.message())
}

// PublishToTopic publishes the bodies or, if there are none, the messages of the input. It prints the id of each message that is stored.
func PublishToTopic(ctx context.Context, config Config, t *client.Topic, bodies []string, in *Input, defaults Defaults) error {
	in.topic, in.now = true, config.Now
	in.fetchLimits = config.FetchLimits
	in.maxSize = func(ctx context.Context) (int, error) {
		at, err := t.Attributes(ctx)
		if err != nil {
			return 0, err
		}
		return at.MaxMsgSize, nil
	}
	in.destination = sync.OnceValue(func() destination {
		at, err := t.Attributes(ctx)
		if err != nil {
			return assumedDestination
		}
		// Like the header Idempotency-Key, the ids of copies and of foreign columns were not chosen for this topic.
		if !at.FIFO && !at.UsesIdempotencyKey {
			return destination{}
		}
		window := cmp.Or(at.DedupWindow, new(api.TopicDedupWindow))
		dedup := api.DedupPolicy{Window: *window, ByContent: at.DedupByContent, PerGroup: at.DedupPerGroup}
		return destination{dedup: dedup, usesGroups: at.FIFO, refusesPriority: at.FIFO}
	})
	s := &sender{config: config, kind: "topic", name: t.Name(), maxSize: in.maxSize}
	s.batch = newBatcher(t.Client())
	s.peek = func(ctx context.Context, o client.PeekOptions) (*client.PeekPage, error) {
		return t.Peek(ctx, client.TopicHistory, o)
	}
	s.send = func(ctx context.Context, some []inputMessage) (client.SendResult, error) {
		return t.PublishMessages(ctx, contentsOf(some), client.PublishOptions{Tags: some[0].tags, RoutingKey: some[0].key})
	}
	return s.run(ctx, bodies, in, defaults.message())
}

// destination has the settings of the queue or topic that decide how the input is read.
type destination struct {
	dedup           api.DedupPolicy
	usesGroups      bool // groups decide the order, a limit, or which messages are duplicates
	refusesPriority bool
}

// assumedDestination applies if the key may not read the destination's attributes. With it, no message loses its group
// or its deduplication id needlessly.
var assumedDestination = destination{dedup: api.DedupPolicy{Window: api.TopicDedupWindow}, usesGroups: true}

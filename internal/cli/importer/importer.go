package importer

import (
	"context"
	"io"
	"time"

	"github.com/opencmq/cmq/client"
)

// Config holds the standard streams and the options of an import.
type Config struct {
	Stdin       io.Reader                                          // only inspected, to detect a file that another program has partly read
	PromptStdin func(ctx context.Context, prompt string) io.Reader // returns standard input for reading

	Stdout, Stderr io.Writer
	JSON           bool // print each message id as a line of JSON

	RetryTimeout time.Duration // how long a request is retried with --resume
}

// Defaults are the settings of the messages for which the input specifies none.
type Defaults struct {
	Delay   time.Duration // only for a queue
	Tags    []string      // only for a topic
	Key     string        // the routing key; only for a topic
	Headers string        // a JSON object, or empty
	Keys    client.MessageKeys
}

func (d Defaults) message() inputMessage {
	return inputMessage{delay: d.Delay, tags: d.Tags, key: d.Key, headers: d.Headers, keys: d.Keys}
}

// SendToQueue sends the bodies or, if there are none, the messages of the input. It prints the id of each message that is stored.
func SendToQueue(ctx context.Context, config Config, q *client.Queue, bodies []string, in *Input, defaults Defaults) error {
	in.maxSize = func(ctx context.Context) (int, error) {
		at, err := q.Attributes(ctx)
		if err != nil {
			return 0, err
		}
		return at.MaxMsgSize, nil
	}
	s := &sender{config: config, kind: "queue", name: q.Name(), maxSize: in.maxSize}
	s.send = func(ctx context.Context, some []inputMessage) ([]string, error) {
		if len(some) == 1 {
			id, err := q.SendWith(ctx, some[0].body, optionsOf(some))
			return []string{id}, err
		}
		return q.BatchSendWith(ctx, bodiesOf(some), optionsOf(some))
	}
	if in.Resume {
		return s.resume(ctx, q, in, defaults.message())
	}
	return s.run(ctx, bodies, in, defaults.message())
}

// PublishToTopic publishes the bodies or, if there are none, the messages of the input. It prints the id of each message that is stored.
func PublishToTopic(ctx context.Context, config Config, t *client.Topic, bodies []string, in *Input, defaults Defaults) error {
	in.topic = true
	in.maxSize = func(ctx context.Context) (int, error) {
		at, err := t.Attributes(ctx)
		if err != nil {
			return 0, err
		}
		return at.MaxMsgSize, nil
	}
	s := &sender{config: config, kind: "topic", name: t.Name(), maxSize: in.maxSize}
	s.send = func(ctx context.Context, some []inputMessage) ([]string, error) {
		with := optionsOf(some)
		o := client.PublishOptions{Tags: some[0].tags, RoutingKey: some[0].key, Headers: with.Headers, Keys: with.Keys}
		if len(some) == 1 {
			id, err := t.Publish(ctx, some[0].body, o)
			return []string{id}, err
		}
		return t.BatchPublish(ctx, bodiesOf(some), o)
	}
	return s.run(ctx, bodies, in, defaults.message())
}

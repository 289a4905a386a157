package effects

import (
	"fmt"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// queue creates the queue "q" with the dead-letter queue "dead". "q" has two shards.
func (w *world) queue(s client.Settings) *client.Queue {
	must(w.sdk().CreateQueue(w.ctx, w.name("dead"), client.Settings{}))
	s.DeadLetter = &client.DeadLetterPolicy{Queue: w.name("dead"), MaxReceiveCount: 10}
	s.VisibilityTimeout = new(time.Hour)
	initial := api.QueueSettings{Shards: 2} // clients can create only keyed queues with several shards
	if s.DedupWindow != nil {
		initial.DedupWindowSeconds = new(int64(s.DedupWindow.Seconds()))
	}
	initial.Transaction, s.Transactional = s.Transactional, nil
	must(w.cluster(1).Node(1).Router.CreateQueue(w.ctx, nodetest.Account, w.name("q"), initial))
	q := w.sdk().Queue(w.name("q"))
	require.NoError(w.t, q.SetAttributes(w.ctx, s))
	return q
}

// filled returns a queue with n messages in each shard.
func (w *world) filled(n int) *client.Queue {
	q := w.queue(client.Settings{Rewind: new(time.Hour)})
	for range 2 {
		must(q.BatchSend(w.ctx, slices.Repeat([]string{"m"}, n), 0))
	}
	return q
}

// received returns a queue with one locked message in each shard.
func (w *world) received() (q *client.Queue, handles []string) {
	q = w.filled(1)
	for range 2 {
		handles = append(handles, must(q.Receive(w.ctx, time.Second)).Handle)
	}
	return q, handles
}

// deadLetters fills the queue "dead", and returns the id of a dead letter.
func (w *world) deadLetters() (dead *client.Queue, id string) {
	q, handles := w.received()
	require.NoError(w.t, q.BatchDeadLetter(w.ctx, handles, "why"))
	dead = w.sdk().Queue(w.name("dead"))
	nodetest.Await(w.t, func() bool { return len(must(dead.Peek(w.ctx, client.PeekOptions{})).Messages) == 2 })
	return dead, must(dead.Peek(w.ctx, client.PeekOptions{})).Messages[0].ID
}

// topicWithHistory returns a topic that has a message in its rewind window.
func (w *world) topicWithHistory() *client.Topic {
	t, _ := w.topic()
	require.NoError(w.t, t.SetAttributes(w.ctx, client.TopicSettings{Rewind: new(time.Hour)}))
	must(t.Publish(w.ctx, "m", tagged))
	return t
}

// slowJob returns a request that starts a job which outlasts the row.
func (w *world) slowJob() (*client.Queue, func() (*client.Job, error)) {
	q := w.filled(16)
	all := client.JobOptions{Which: client.PeekOptions{Word: "m"}, Rate: 1}
	return q, func() (*client.Job, error) { return q.DeleteMessages(w.ctx, all) }
}

// forAgent is a subscription whose messages stay until the test takes them.
var forAgent = client.Subscription{
	Protocol: "http", Endpoint: "http://127.0.0.1:1/", FilterTags: []string{"tag"},
	Push: client.PushSettings{Agent: new("agent")},
}

var tagged = client.PublishOptions{Tags: []string{"tag"}}

// topic creates the topic "t" with the subscriptions "one" and "two", and returns the id of the first.
func (w *world) topic() (*client.Topic, string) {
	must(w.sdk().CreateTopic(w.ctx, w.name("t"), client.TopicSettings{}))
	t := w.sdk().Topic(w.name("t"))
	must(t.Subscribe(w.ctx, "two", forAgent))
	return t, must(t.Subscribe(w.ctx, "one", forAgent))
}

func onQueue(do func(*world, *client.Queue) error) row {
	return func(w *world) request {
		q := w.filled(1)
		return func() error { return do(w, q) }
	}
}

func onHandles(do func(*world, *client.Queue, []string) error) row {
	return func(w *world) request {
		q, handles := w.received()
		return func() error { return do(w, q, handles) }
	}
}

func onTopic(do func(*world, *client.Topic) error) row {
	return func(w *world) request {
		t, _ := w.topic()
		return func() error { return do(w, t) }
	}
}

func onDelivery(do func(w *world, a *client.Agent, subscription, handle string) error) row {
	return func(w *world) request {
		t, id := w.topic()
		must(t.Publish(w.ctx, "m", tagged))
		a := w.sdk().Agent("agent")
		handle := must(a.Receive(w.ctx, id, client.ReceiveOptions{Max: 1, Visibility: time.Minute}))[0].Handle
		return func() error { return do(w, a, id, handle) }
	}
}

// overTCP also uses two nodes, so that errors pass between them.
func overTCP(r row) row {
	return func(w *world) request {
		if w.client == nil {
			w.client = w.cluster(2).CMQ(1, client.WithRetries(0), client.WithTCP())
		}
		return r(w)
	}
}

func atSecondSite(r row) row {
	return func(w *world) request {
		w.pair()
		return r(w)
	}
}

func confirm(w *world) request {
	q := w.queue(client.Settings{Transactional: new(true)})
	var decisions []client.Decision
	for range 2 {
		ids := must(w.cluster(2).Node(1).Calls().Prepare(w.ctx, nodetest.Account, q.Name(), [][]byte{{'m'}}, time.Hour, 0))
		decisions = append(decisions, client.Decision{ID: ids[0].String(), State: client.Commit})
	}
	return func() error { return q.Confirm(w.ctx, decisions...) }
}

func sendByKey(w *world) request {
	q := w.queue(client.Settings{DedupWindow: new(time.Minute)})
	messages := make([]client.Content, 12)
	for i := range messages {
		messages[i].Body, messages[i].DedupID = "m", fmt.Sprint(i)
	}
	return func() error { return errorOf(q.SendMessages(w.ctx, messages, client.SendOptions{})) }
}

var (
	pause       = onQueue(func(w *world, q *client.Queue) error { return q.Pause(w.ctx) })
	deleteQueue = onQueue(func(w *world, q *client.Queue) error { return w.sdk().DeleteQueue(w.ctx, q.Name()) })
	batchDelete = onHandles(func(w *world, q *client.Queue, h []string) error { return q.BatchDelete(w.ctx, h) })
	unsubscribe = onTopic(func(w *world, t *client.Topic) error { return t.Unsubscribe(w.ctx, "one") })
)

var cmqRows = map[string]row{
	"CreateQueue": func(w *world) request {
		sdk := w.sdk()
		return func() error { return errorOf(sdk.CreateQueue(w.ctx, w.name("q"), client.Settings{})) }
	},
	"SetQueueAttributes":            pause,
	"SetQueueAttributes, two sites": atSecondSite(pause),
	"DeleteQueue":                   deleteQueue,
	"DeleteQueue, two sites":        atSecondSite(deleteQueue),
	"ClearQueue":                    onQueue(func(w *world, q *client.Queue) error { return q.Clear(w.ctx) }),
	"UnbindDeadLetterQueue":         onQueue(func(w *world, q *client.Queue) error { return q.UnbindDeadLetter(w.ctx) }),
	"RewindQueue": func(w *world) request {
		q, handles := w.received()
		require.NoError(w.t, q.BatchDelete(w.ctx, handles))
		return func() error { return q.Rewind(w.ctx, time.Now().Add(-time.Minute)) }
	},

	"SendMessage":             onQueue(func(w *world, q *client.Queue) error { return errorOf(q.Send(w.ctx, "m")) }),
	"BatchSendMessage":        sendByKey,
	"BatchSendMessage, TCP":   overTCP(sendByKey),
	"ConfirmTransaction":      confirm,
	"ConfirmTransaction, TCP": overTCP(confirm),

	"DeleteMessage": onHandles(func(w *world, q *client.Queue, h []string) error { return q.Delete(w.ctx, h[0]) }),

	"BatchDeleteMessage":            batchDelete,
	"BatchDeleteMessage, TCP":       overTCP(batchDelete),
	"BatchDeleteMessage, two sites": atSecondSite(batchDelete),
	"ChangeMessageVisibility": onHandles(func(w *world, q *client.Queue, h []string) error {
		return q.ChangeVisibility(w.ctx, h[0], 0)
	}),
	"BatchChangeMessageVisibility": onHandles(func(w *world, q *client.Queue, h []string) error {
		return q.BatchRelease(w.ctx, h)
	}),
	"DeadLetterMessage": onHandles(func(w *world, q *client.Queue, h []string) error {
		return q.DeadLetter(w.ctx, h[0], "why")
	}),
	"BatchDeadLetterMessage": onHandles(func(w *world, q *client.Queue, h []string) error {
		return q.BatchDeadLetter(w.ctx, h, "why")
	}),
	"ResendMessage": func(w *world) request {
		dead, id := w.deadLetters()
		return func() error { return errorOf(dead.Resend(w.ctx, id, client.ResendOptions{})) }
	},
	"SetMessageState": func(w *world) request {
		q, change := w.filled(1), client.MessageChange{State: client.ChangeDelete}
		id := must(q.Send(w.ctx, "m"))
		return func() error { return errorOf(q.SetMessageState(w.ctx, id, change)) }
	},
	"SetMessageDelay": func(w *world) request {
		q := w.filled(1)
		id := must(q.SendDelayed(w.ctx, "m", time.Hour))
		return func() error { return q.CancelDelayed(w.ctx, id) }
	},
	"StartJob": func(w *world) request {
		_, start := w.slowJob()
		return func() error { return errorOf(start()) }
	},
	"SetJobState": func(w *world) request {
		q, start := w.slowJob()
		id := must(q.PauseJob(w.ctx, must(start()).ID)).ID
		return func() error { return errorOf(q.CancelJob(w.ctx, id)) }
	},

	"CreateTopic": func(w *world) request {
		sdk := w.sdk()
		return func() error { return errorOf(sdk.CreateTopic(w.ctx, w.name("t"), client.TopicSettings{})) }
	},
	"DeleteTopic": func(w *world) request {
		must(w.sdk().CreateTopic(w.ctx, w.name("t"), client.TopicSettings{}))
		return func() error { return w.sdk().DeleteTopic(w.ctx, w.name("t")) }
	},
	"SetTopicAttributes": onTopic(func(w *world, t *client.Topic) error {
		return t.SetAttributes(w.ctx, client.TopicSettings{MsgRetention: time.Hour})
	}),
	"PublishMessage": onTopic(func(w *world, t *client.Topic) error { return errorOf(t.Publish(w.ctx, "m", tagged)) }),
	"BatchPublishMessage": onTopic(func(w *world, t *client.Topic) error {
		return errorOf(t.BatchPublish(w.ctx, []string{"m", "n"}, tagged))
	}),
	"Subscribe": onTopic(func(w *world, t *client.Topic) error { return errorOf(t.Subscribe(w.ctx, "new", forAgent)) }),
	"SetSubscriptionAttributes": onTopic(func(w *world, t *client.Topic) error {
		return t.SetSubscription(w.ctx, "one", client.Subscription{FilterTags: []string{"other"}})
	}),
	"ClearSubscriptionFilterTags": onTopic(func(w *world, t *client.Topic) error {
		return t.ClearFilterTags(w.ctx, "one")
	}),
	"Unsubscribe":            unsubscribe,
	"Unsubscribe, two sites": atSecondSite(unsubscribe),
	"SetSubscriptionMessageState": func(w *world) request {
		t, _ := w.topic()
		id, change := must(t.Publish(w.ctx, "m", tagged)), client.MessageChange{State: client.ChangeDelete}
		return func() error { return errorOf(t.SetMessageState(w.ctx, "one", id, change)) }
	},
	"RewindSubscription": func(w *world) request {
		t := w.topicWithHistory()
		return func() error { return errorOf(t.RewindSubscription(w.ctx, "one", time.Now().Add(-time.Minute))) }
	},
	"RewindSubscription, cancel": func(w *world) request {
		t := w.topicWithHistory()
		must(t.RewindSubscription(w.ctx, "one", time.Now().Add(-time.Minute)))
		return func() error { return errorOf(t.CancelReplay(w.ctx, "one")) }
	},
	"SetTopicAttributes, rewind": onTopic(func(w *world, t *client.Topic) error {
		return t.SetAttributes(w.ctx, client.TopicSettings{Rewind: new(time.Hour)})
	}),
	"DeleteSubscriptionMessage": onDelivery(func(w *world, a *client.Agent, id, handle string) error {
		return a.Delete(w.ctx, id, handle)
	}),
	"ChangeSubscriptionMessageVisibility": onDelivery(func(w *world, a *client.Agent, id, handle string) error {
		return a.Release(w.ctx, id, handle)
	}),
}

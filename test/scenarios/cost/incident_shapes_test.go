//go:build integration && !race

package cost

import (
	"fmt"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/test/support/nodetest"
)

const (
	owner       = nodetest.Account
	backlogName = "backlog" // of the queue or topic
	targetName  = "target"  // the queue to which subscriptions deliver
	topicARN    = "arn:aws:sns:us-east-1:000000000001:" + backlogName
	batchSize   = 50
)

// shape is a row of the table: a kind of backlog.
type shape struct {
	name         string
	topic        bool
	unsplittable bool   // a queue that can only be moved
	state        string // of its messages in a listing
	// fill creates the queue or topic with scene.items items.
	fill func(*scene)
	// without gives the reason for each event that does not apply.
	without map[string]string
}

var shapes = []shape{
	{name: "plain", fill: func(s *scene) {
		s.createQueue(api.QueueSettings{})
		s.send(s.items, nil)
	}},
	{name: "groups", fill: func(s *scene) {
		s.createQueue(api.QueueSettings{MaxGroups: new(int64(1 << 20))})
		s.send(s.items, func(i int, c *api.Send) { addKeys(c, api.MessageKeys{GroupID: fmt.Sprint("order-", i)}) })
	}},
	{name: "due times", state: client.StateDelayed, fill: fillDueTimes},
	{name: "deduplication ids", unsplittable: true, fill: func(s *scene) {
		s.createQueue(api.QueueSettings{DedupWindowSeconds: s.retention(), MaxDedupIDs: new(int64(1 << 20))})
		s.send(s.items, func(i int, c *api.Send) { addKeys(c, api.MessageKeys{DedupID: fmt.Sprint("order-", i)}) })
	}},
	{name: "prepared", state: client.StatePrepared, fill: fillPrepared, without: map[string]string{
		"expiry": "prepared messages do not expire",
		"job":    "a job takes no prepared message; only its producer decides it",
	}},
	{name: "holes", fill: fillHoles},
	{name: "rewind window", state: client.StateDeleted, fill: fillRewindWindow},
	{name: "history", topic: true, fill: fillHistory, without: map[string]string{
		"purge":   "no request empties a history; it only expires",
		"listing": "no request lists a history; a replay reads it, as in the column job",
	}},
	{name: "subscriptions", topic: true, fill: fillSubscriptions, without: map[string]string{
		"job": "a job takes the messages of a queue, not the waiting messages of a subscription",
	}},
	{name: "failed", topic: true, state: client.StateFailed, fill: fillFailed},
}

// body returns the body of message i. Every second one contains the word "even".
func body(i int) []byte { return fmt.Appendf(nil, "%-200s", [2]string{"even", "odd"}[i%2]) }

func bodies(first, end int) (list [][]byte) {
	for i := first; i < end; i++ {
		list = append(list, body(i))
	}
	return list
}

func addKeys(c *api.Send, keys api.MessageKeys) {
	c.Attributes = append(c.Attributes, api.PackedAttributes{}.WithKeys(keys))
}

func (s *scene) subject() meta.Subject {
	return meta.Subject{Owner: owner, Name: backlogName, Topic: s.shape.topic}
}

func (s *scene) createQueue(settings api.QueueSettings) {
	settings.MsgRetentionSeconds = s.retention()
	_, err := s.router().CreateQueue(s.ctx, owner, backlogName, settings)
	require.NoError(s.t, err)
}

// inBatches sends n messages in batches, each at a time of its own.
func (s *scene) inBatches(n int, batch func(first, end int) api.Call) {
	for first := 0; first < n; first += batchSize {
		_, err := frontend.Ask(s.ctx, s.router(), owner, backlogName, batch(first, min(first+batchSize, n)))
		require.NoError(s.t, err)
		<-time.After(time.Millisecond)
	}
}

// send sends n messages. each, unless it is nil, adds the options of message i to its call.
func (s *scene) send(n int, each func(i int, c *api.Send)) {
	s.inBatches(n, func(first, end int) api.Call {
		c := &api.Send{Bodies: bodies(first, end)}
		for i := first; i < end && each != nil; i++ {
			each(i, c)
		}
		return c
	})
}

func (s *scene) publish(n int) {
	s.inBatches(n, func(first, end int) api.Call { return &api.Publish{Bodies: bodies(first, end)} })
}

func fillDueTimes(s *scene) {
	s.createQueue(api.QueueSettings{})
	s.send(s.items, func(i int, c *api.Send) {
		delay := time.Hour + time.Duration(i)*time.Second
		if s.event.needsDue {
			delay = time.Duration(1+i) * time.Millisecond
			s.lastDue = time.Now().Add(delay)
		}
		c.Delays = append(c.Delays, delay)
	})
}

func fillPrepared(s *scene) {
	s.createQueue(api.QueueSettings{Transaction: new(true), FirstQueryInterval: new(int64(3600))})
	s.inBatches(s.items, func(first, end int) api.Call { return &api.Prepare{Bodies: bodies(first, end)} })
}

// fillHoles deletes every second message, and then sends a tenth of the items one by one behind the holes.
func fillHoles(s *scene) {
	s.createQueue(api.QueueSettings{})
	singles := s.items / 10
	s.send(2*(s.items-singles), nil)
	s.runJob(client.PeekOptions{Word: "odd"}, s.items-singles)
	for range singles {
		s.send(1, nil)
	}
}

// fillRewindWindow leaves deleted messages that a rewind can bring back.
func fillRewindWindow(s *scene) {
	s.createQueue(api.QueueSettings{RewindSeconds: s.retention()})
	s.send(s.items, nil)
	calls := s.Node(1).Calls()
	for left := s.items; left > 0; {
		messages, err := calls.Receive(s.ctx, owner, backlogName, batchSize, nil, 0)
		require.NoError(s.t, err)
		require.NotEmpty(s.t, messages)
		_, err = calls.Delete(s.ctx, owner, backlogName, api.HandlesOf(messages))
		require.NoError(s.t, err)
		left -= len(messages)
	}
}

// createTopic creates the topic with subscriptions that deliver to the queue targetName.
func (s *scene) createTopic(settings api.TopicSettings, subscriptions int, paused bool) {
	settings.MsgRetentionSeconds = s.retention()
	_, err := s.router().CreateTopic(s.ctx, owner, backlogName, settings)
	require.NoError(s.t, err)
	s.createTarget()
	for i := range subscriptions {
		to := api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new(targetName), Paused: &paused}
		to.Format = new(api.FormatSNSRaw) // only the formats of SNS let a delivery to a queue fail
		to.SNS.Identity = &api.SNSIdentity{UUID: numberedName(i), TopicARN: topicARN, BaseURL: "http://cmq.example"}
		_, err = s.router().Subscribe(s.ctx, owner, backlogName, numberedName(i), to)
		require.NoError(s.t, err)
		s.subscriptions = append(s.subscriptions, numberedName(i))
	}
}

func (s *scene) createTarget() {
	_, err := s.router().CreateQueue(s.ctx, owner, targetName, api.QueueSettings{})
	require.NoError(s.t, err)
}

// fillHistory leaves messages that only the history has.
func fillHistory(s *scene) {
	s.createTopic(api.TopicSettings{RewindSeconds: s.retention()}, 1, true)
	s.publish(s.items)
	s.deleteWaiting()
}

// fillSubscriptions gives each subscription the same backlog. An item is a message of one subscription.
func fillSubscriptions(s *scene) {
	const backlog = 100
	s.createTopic(api.TopicSettings{}, s.items/backlog, true)
	const batch = 10 // a topic with many subscriptions takes no more than 16 messages at once
	for range backlog / batch {
		s.publish(batch)
	}
}

// fillFailed publishes to a subscription whose queue was deleted.
func fillFailed(s *scene) {
	s.createTopic(api.TopicSettings{}, 1, false)
	require.NoError(s.t, s.router().DeleteQueue(s.ctx, owner, targetName))
	s.publish(s.items)
	s.await(func() bool { return s.subscription(0).FailedMessages == int64(s.items) })
}

func (s *scene) subscription(i int) *client.SubscriptionAttributes {
	attributes, err := s.sdk.Topic(backlogName).Subscription(s.ctx, s.subscriptions[i])
	require.NoError(s.t, err)
	return attributes
}

// stored returns the number of items that are left, in any state.
func (s *scene) stored() int64 {
	if !s.shape.topic {
		_, n, err := s.router().QueueAttributes(s.ctx, owner, backlogName)
		require.NoError(s.t, err)
		return n.Active + n.Inactive + n.Delayed + n.Rewindable + n.Prepared
	}
	topic, _, err := s.router().TopicAttributes(s.ctx, owner, backlogName)
	require.NoError(s.t, err)
	history, err := s.router().HistoryStatus(s.ctx, topic)
	require.NoError(s.t, err)
	sum := history.Messages
	for i := range s.subscriptions {
		attributes := s.subscription(i)
		sum += attributes.MsgCount + attributes.FailedMessages
	}
	return sum
}

package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// topicSamples describes the metrics of the topics and subscriptions of one account.
type topicSamples struct {
	published                       *prometheus.Desc
	messages, oldest, blockedGroups *prometheus.Desc
	arrived, filtered, delivered    *prometheus.Desc
	failed, deadLettered, discarded *prometheus.Desc
	failedMessages                  *prometheus.Desc
}

func newTopicSamples(labels prometheus.Labels) *topicSamples {
	perTopic := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"topic"}, labels)
	}
	perSubscription := func(name, help string, more ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, append([]string{"topic", "subscription", "destination"}, more...), labels)
	}
	return &topicSamples{
		published:     perTopic("cmq_topic_published_total", "Messages that were published, without duplicates."),
		messages:      perSubscription("cmq_subscription_messages", "Messages that are not delivered yet, without failed messages."),
		oldest:        perSubscription("cmq_subscription_oldest_seconds", "Age of the oldest message that is not delivered yet."),
		blockedGroups: perSubscription("cmq_subscription_blocked_groups", "Message groups whose waiting messages cannot be delivered now."),
		arrived:       perSubscription("cmq_subscription_arrived_total", "Published messages that the filter accepted, and dead letters that returned."),
		filtered:      perSubscription("cmq_subscription_filtered_total", "Published messages that the filter did not accept."),
		delivered:     perSubscription("cmq_subscription_delivered_total", "Messages that the endpoint or the queue accepted."),
		failed: perSubscription("cmq_subscription_failed_total",
			"Failed attempts to deliver to the endpoint, or messages that could not be delivered to the queue."),
		deadLettered: perSubscription("cmq_subscription_dead_lettered_total", "Messages that moved to the subscription's dead-letter queue."),
		discarded:    perSubscription("cmq_subscription_discarded_total", "Messages that were discarded.", "reason"),
		failedMessages: perSubscription("cmq_subscription_failed_messages",
			"Messages that the subscription has given up, and keeps for a redrive."),
	}
}

// collect sends the samples of one subscription to ch.
func (s *topicSamples) collect(ch chan<- prometheus.Metric, l *api.Load, labels ...string) {
	gauge := func(d *prometheus.Desc, v float64) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	counter := func(d *prometheus.Desc, n int64) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), labels...)
	}
	t := &l.Tally
	gauge(s.messages, float64(l.Messages()))
	gauge(s.failedMessages, float64(l.FailedMessages))
	gauge(s.oldest, float64(l.Oldest)/1000)
	gauge(s.blockedGroups, float64(l.BlockedGroups))
	counter(s.arrived, l.All.Arrived)
	counter(s.filtered, t.Filtered)
	counter(s.delivered, t.Removed[api.RemovalPushed]+t.Removed[api.RemovalForwarded])
	counter(s.failed, t.Failed)
	counter(s.deadLettered, t.Removed[api.RemovalDeadLettered])
	usual := []api.Removal{api.DiscardExpired, api.DiscardUndeliverable, api.DiscardQueueMissing, api.DiscardRejected}
	collectDiscards(ch, s.discarded, t, usual, labels...)
}

// topicCollector exports the metrics of topics and subscriptions, with the same limits as for queues.
type topicCollector struct {
	topics, subscriptions ranking
	published             map[api.QueueID]*api.Load // by topic; All.Arrived counts the published messages
}

func (c *topicCollector) collect(ch chan<- prometheus.Metric, e *Exporter, table *meta.Table, subscriptions map[api.QueueID]*api.Load) {
	samples := samplesByOwner(e, table, newTopicSamples)
	ofOthers := samples(e.cfg.FirstAccount)
	others := c.subscriptions.rank(subscriptions, func(id api.QueueID) bool {
		return table.TopicByID(table.SubscriptionByShard(id.Shard(0)).Topic) != nil
	})
	for id := range c.subscriptions.named {
		s := table.SubscriptionByShard(id.Shard(0))
		account, topic := table.SubscriberOf(s)
		samples(account).collect(ch, subscriptions[id], topic, s.Name, destinationLabel(s))
	}
	ofOthers.collect(ch, others, otherQueues, otherQueues, "")

	forgetDeleted(c.topics.seen, table)
	c.countPublished(e, table)
	others = c.topics.rank(c.published, func(id api.QueueID) bool { return table.TopicByID(api.TopicID(id)) != nil })
	for id := range c.topics.named {
		t := table.TopicByID(api.TopicID(id))
		ch <- prometheus.MustNewConstMetric(samples(t.Owner).published, prometheus.CounterValue, float64(c.published[id].All.Arrived), t.Name)
	}
	ch <- prometheus.MustNewConstMetric(ofOthers.published, prometheus.CounterValue, float64(others.All.Arrived), otherQueues)
}

// destinationLabel is like api.Subscription.Destination, but omits mail addresses and phone numbers, because
// monitoring systems keep labels for months.
func destinationLabel(s *api.Subscription) string {
	if s.Format.OfSNS() && (s.Protocol == api.ProtocolMail || s.Protocol == api.ProtocolSMS) {
		return string(s.Protocol)
	}
	return strings.ToValidUTF8(s.Destination(), "?") // a label must be UTF-8, but a URL can encode any host name
}

// countPublished updates c.published. It has the candidates that this node leads, and the topics with messages since the previous call.
func (c *topicCollector) countPublished(e *Exporter, table *meta.Table) {
	c.published = make(map[api.QueueID]*api.Load)
	loadOf := func(topic api.TopicID) *api.Load {
		id := api.QueueID(topic)
		if c.published[id] == nil {
			c.published[id] = &api.Load{All: c.topics.seen[id].flow}
		}
		return c.published[id]
	}
	for _, t := range c.candidates(table) {
		if e.cfg.Replicas.Leader(t.Set) == e.cfg.Self {
			loadOf(t.ID)
		}
	}
	for _, h := range e.cfg.Replicas.All() {
		for topic, n := range h.TakePublished() {
			l := loadOf(topic)
			l.All.Arrived += n
			l.Recent.Arrived += n
		}
	}
}

// candidates returns the topics that may have a series while they are idle. Among many topics, these are the ones that have it already.
func (c *topicCollector) candidates(table *meta.Table) (topics []*api.Topic) {
	if table.TopicCount() <= api.MaxSelectedShards {
		return table.AllTopics()
	}
	for id := range c.topics.named {
		if t := table.TopicByID(api.TopicID(id)); t != nil {
			topics = append(topics, t)
		}
	}
	return topics
}

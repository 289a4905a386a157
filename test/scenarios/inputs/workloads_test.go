package inputs

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

// The workloads run on virtual time, so they wait by letting it pass. They look at moments at which nothing is due.

func (r *trial) waitUntil(d time.Duration) { cluster.Elapse(time.Until(r.start.Add(d))) }

// noteCounts notes the numbers of messages in the trial's queues with these roles.
func (r *trial) noteCounts(roles ...string) {
	for _, role := range roles {
		at, err := r.c.Queue(r.name(role)).Attributes(r.ctx)
		if assert.NoError(r.t, err) {
			r.note(role, at.ActiveMsgNum, at.InactiveMsgNum, at.DelayMsgNum, at.RewindMsgNum)
		}
	}
}

// messages has several groups, repeated bodies and ids, and a large body.
var messages = []struct{ body, group, id string }{
	{"a", "g", ""}, {"a", "g", ""}, {"b", "g", "x"}, {"c", "h", "x"}, {"d", "i", "y"}, {"e", "j", ""}, {"f", "k", ""},
	{strings.Repeat("large", 400), "l", "z"},
}

func (w *world) observeQueue(settings params) (string, error) {
	r := w.newTrial()
	r.must("CreateQueue", "queueName=$dead")
	if err := r.call("CreateQueue", settings, "queueName=$queue visibilityTimeout=5"); err != nil {
		return "", err
	}
	if settings["fifo"] != "" { // an awaited queue must be of the same type
		r.must("CreateQueue", "queueName=$late fifo=1")
	} else {
		r.must("CreateQueue", "queueName=$late")
	}
	q := r.c.Queue(r.name("queue"))
	r.start = time.Now()
	_, err := q.Receive(r.ctx, client.QueueWait)
	r.note("poll", outcome(err), time.Since(r.start).Round(time.Second))
	r.start = time.Now()
	r.send(q)
	groups, err := q.ListGroups(r.ctx, client.ListGroupsOptions{})
	if assert.NoError(r.t, err) {
		r.note("groups", groups.Total)
	}
	// A retry delay gets up to a fifth longer at random: 10 s end before 13 s, and 20 s before 25 s.
	for round, at := range []time.Duration{3, 10, 22, 39, 55, 70} {
		r.waitUntil(at * time.Second)
		received, _ := q.BatchReceive(r.ctx, client.MaxBatch, 0)
		r.note("received", len(received))
		if round == 0 && len(received) > 0 {
			r.note("locked for", received[0].NextVisible.Sub(received[0].FirstDequeue))
			assert.NoError(r.t, q.Delete(r.ctx, received[0].Handle))
			_, err := q.SendWith(r.ctx, "again", client.SendOptions{GroupID: "g", DedupID: "x"})
			r.note("again", outcome(err))
		}
		r.noteCounts("queue", "dead", "late")
	}
	return r.seen.String(), nil
}

// send sends the messages, a prepared one, and those of an SQS client that depend on a setting.
func (r *trial) send(q *client.Queue) {
	for _, m := range messages {
		_, err := q.SendWith(r.ctx, m.body, client.SendOptions{GroupID: m.group, DedupID: m.id})
		r.note("sent", outcome(err))
	}
	_, err := r.tcp.Queue(q.Name()).SendPrepared(r.ctx, "prepared", time.Hour)
	r.note("prepared", outcome(err))
	for _, more := range [][]string{
		{"MessageGroupId", "g"}, {"MessageGroupId", "g", "MessageDeduplicationId", "s", "DelaySeconds", "1000"},
		{"DelaySeconds", "1000"},
		{
			"MessageGroupId", "g", "MessageDeduplicationId", "p", "MessageAttribute.1.Name", "cmq.priority",
			"MessageAttribute.1.Value.DataType", "String", "MessageAttribute.1.Value.StringValue", "high",
		},
	} {
		list := append([]string{"QueueUrl", q.Name(), "MessageBody", "of SQS"}, more...)
		response, err := r.aws.Call(r.ctx, "sqs", "SendMessage", list...)
		r.note("SQS", response["Error.Code"], err)
	}
}

func (w *world) observeTopic(settings params) (string, error) {
	subscription := parse(toQueue)
	for name, value := range settings {
		subscription["topic."+name] = value
	}
	if settings["filterType"] == "2" {
		subscription["bindingKey.1"] = "even"
	}
	return w.observeSubscription(subscription)
}

// observeSubscription gives the settings that begin with "topic." to the topic.
func (w *world) observeSubscription(settings params) (string, error) {
	r, ofTopic, own := w.newTrial(), make(params), make(params)
	for name, value := range settings {
		if rest, isOfTopic := strings.CutPrefix(name, "topic."); isOfTopic {
			ofTopic[rest] = value
		} else {
			own[name] = value
		}
	}
	r.must("CreateQueue", "queueName=$dead")
	r.must("CreateQueue", "queueName=$queue delaySeconds=5")
	if err := r.call("CreateTopic", ofTopic, "topicName=$topic msgRetentionSeconds=60"); err != nil {
		return "", err
	}
	e := &endpoint{forms: make(map[string]bool)}
	w.endpoints.Store(r.number, e)
	if err := r.call("Subscribe", own, "topicName=$topic subscriptionName=s"); err != nil {
		return "", err
	}
	r.must("CreateQueue", "queueName=$late")
	r.waitUntil(5 * time.Second) // a request for a confirmation has ended
	topic := r.c.Topic(r.name("topic"))
	r.start = time.Now()
	r.publish(topic, ofTopic["fifo"] != "")
	for _, at := range []time.Duration{200, 2500, 5700} {
		r.waitUntil(at * time.Millisecond)
		r.note(e.progress(at == 2500))
		r.noteCounts("queue")
	}
	r.waitUntil(15 * time.Second)
	r.noteDelivered(e)
	if own["protocol"] == "queue" {
		r.must("DeleteQueue", "queueName=$queue")
	}
	r.fail(topic, e)
	if own["protocol"] != "queue" {
		r.noteCounts("queue") // it may be the dead-letter queue
	}
	r.repeatPublish(topic)
	return r.seen.String(), nil
}

// publish publishes the messages with tags, keys and headers that select half of them.
func (r *trial) publish(topic *client.Topic, isFIFO bool) {
	for i, m := range messages {
		word := []string{"even", "odd"}[i%2]
		o := client.PublishOptions{
			Tags: []string{word}, RoutingKey: word, Headers: map[string]string{"n": word}, GroupID: m.group,
		}
		if isFIFO {
			o.DedupID = m.id
		}
		_, err := topic.Publish(r.ctx, fmt.Sprintf(`{"text":%q}`, m.body), o)
		r.note("published", outcome(err))
	}
	at, err := topic.Attributes(r.ctx)
	if assert.NoError(r.t, err) {
		r.note("history", at.RewindMsgNum)
	}
}

func (r *trial) noteDelivered(e *endpoint) {
	received, _ := r.c.Queue(r.name("queue")).BatchReceive(r.ctx, client.MaxBatch, 0)
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, m := range received {
		e.forms[fmt.Sprint(formOf(m.Body, nil), m.UUID != "")] = true
	}
	r.note("delivered", len(received), slices.Sorted(maps.Keys(e.forms)))
}

// fail publishes two messages of one group that cannot be delivered, and waits until the retention has ended.
func (r *trial) fail(topic *client.Topic, e *endpoint) {
	for _, id := range []string{"first", "second"} {
		o := client.PublishOptions{Tags: []string{"even"}, RoutingKey: "even", GroupID: "g"}
		if at, err := topic.Attributes(r.ctx); err == nil && at.FIFO {
			o.DedupID = id
		}
		_, err := topic.Publish(r.ctx, "poison "+id, o)
		r.note("published", outcome(err))
	}
	r.waitUntil(25 * time.Second)
	e.mu.Lock()
	r.note("retried", e.failures[0] > 1, "overtaken", e.failures[1] > 0)
	e.mu.Unlock()
	r.waitUntil(100 * time.Second)
	r.noteCounts("dead", "late")
	at, err := topic.Subscription(r.ctx, "s")
	if assert.NoError(r.t, err) {
		r.note("waiting", at.MsgCount)
	}
}

// repeatPublish publishes a message with a deduplication id twice, two seconds apart.
func (r *trial) repeatPublish(topic *client.Topic) {
	o := client.PublishOptions{
		Tags: []string{"even"}, RoutingKey: "even", Headers: map[string]string{"n": "even"},
		GroupID: "g", DedupID: "repeated",
	}
	for range 2 {
		result, err := topic.PublishMessages(r.ctx, []client.Content{{Body: "repeated"}}, o)
		r.note("repeated", outcome(err), result.Duplicates)
		cluster.Elapse(2 * time.Second)
	}
}

// endpoint takes 400 ms for each push, and fails for poison.
type endpoint struct {
	mu       sync.Mutex
	started  int
	failures [2]int          // of the first and the second poison
	forms    map[string]bool // see formOf
}

func (e *endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	e.mu.Lock()
	switch text := string(body); {
	case strings.Contains(text, "poison first"):
		e.failures[0]++
		w.WriteHeader(http.StatusInternalServerError)
	case strings.Contains(text, "poison second"):
		e.failures[1]++
		w.WriteHeader(http.StatusInternalServerError)
	default:
		e.started++
		e.forms[formOf(text, r.Header)] = true
	}
	e.mu.Unlock()
	cluster.Elapse(400 * time.Millisecond)
}

// progress returns the number of pushes so far. With coarse, it only says whether all have begun.
func (e *endpoint) progress(coarse bool) any {
	e.mu.Lock()
	defer e.mu.Unlock()
	if coarse {
		return e.started >= len(messages)
	}
	return e.started
}

var memberName = regexp.MustCompile(`"\w+":`)

// formOf returns what the format and the credentials decide of a delivery.
func formOf(body string, h http.Header) string {
	hasRegion := strings.Contains(body+fmt.Sprint(h), region)
	return fmt.Sprint(memberName.FindAllString(body, -1), slices.Sorted(maps.Keys(h)), hasRegion)
}

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"time"

	"github.com/opencmq/cmq/client"
)

// bulkRow is a kind of bulk work.
type bulkRow struct {
	name    string
	work    string // the key in bulkInterface.work
	variant variant
	// comparedWith names the plain rows. With two, the reference is the rate at which messages pass through both.
	comparedWith []string
	prepare      bulkStep // is not measured
	// progress returns the number of messages that are done. It asks the cluster where that is possible.
	progress bulkProgress
}

type (
	bulkStep     func(*cell, context.Context) error
	bulkProgress func(*cell, context.Context) (int64, error)
)

// needsEmptyCluster reports whether the row's work would include the messages of earlier cells.
func (r bulkRow) needsEmptyCluster() bool { return r.work == "backup" || r.work == "restore" }

// variant is the feature that the messages of a row use.
type variant string

const (
	noVariant        variant = ""
	withGroups       variant = "groups"
	withFIFO         variant = "fifo"
	withPriorities   variant = "priorities"
	withDelays       variant = "delays"
	withAttributes   variant = "attributes"
	withDedupIDs     variant = "dedup"
	withTransactions variant = "transactions"
	withOneGroup     variant = "one-group" // of a FIFO queue
	withTags         variant = "tags"      // bulkTags in turn
)

func (v variant) isFIFO() bool { return v == withFIFO || v == withOneGroup }

var bulkTags = []string{"paid", "shipped"}

func bulkRows() (rows []bulkRow) {
	sends, receives, both := []string{"send"}, []string{"receive"}, []string{"send", "receive"}
	variants := []variant{
		withGroups, withFIFO, withOneGroup, withPriorities, withDelays, withAttributes, withDedupIDs, withTransactions,
	}
	add := func(name string, comparedWith []string, prepare bulkStep, progress bulkProgress, variants ...variant) {
		r := bulkRow{name: name, work: name, comparedWith: comparedWith, prepare: prepare, progress: progress}
		rows = append(rows, r)
		for _, v := range variants {
			r.name = name + "-" + string(v)
			r.variant = v
			rows = append(rows, r)
		}
	}
	add("send", sends, (*cell).createQueues, (*cell).inSource, variants...)
	add("publish", sends, (*cell).prepareTopic, (*cell).inTarget, // topics have no delays or transactions
		withGroups, withFIFO, withPriorities, withAttributes, withDedupIDs, withTags)
	add("receive", receives, (*cell).prepareBacklog, (*cell).goneFromSource, variants...)
	add("peek", receives, (*cell).prepareBacklog, (*cell).countedByClient)
	add("export", receives, (*cell).prepareDeadLetters, (*cell).countedByClient)
	add("move", both, (*cell).prepareMove, (*cell).inTarget)
	add("redrive", both, (*cell).prepareDeadLetters, (*cell).inTarget)
	add("delete", receives, (*cell).prepareBacklog, (*cell).goneFromSource)
	add("purge", receives, (*cell).prepareBacklog, (*cell).goneFromSource)
	add("rewind", sends, (*cell).prepareRewind, (*cell).inSource)
	add("replay", both, (*cell).prepareReplay, (*cell).inTarget)
	add("push", receives, (*cell).preparePush, (*cell).countedByClient)
	add("migration", both, (*cell).prepareMigration, (*cell).inSource)
	add("backup", receives, (*cell).prepareBacklog, (*cell).countedByClient)
	add("restore", sends, (*cell).prepareRestore, (*cell).countedByClient)
	return rows
}

const (
	bulkGroups       = 1000
	bulkSubscription = "subscriber"
	bulkRegion       = "us-east-1" // of the signatures of package rawhttp
	bulkWord         = "order"     // every body has it
	minBulkSize      = 16          // bulkWord and a number
	bulkDelay        = time.Second // the shortest, because the receiving rows wait for it
	bulkWindow       = time.Hour   // for rewinds and deduplication
	bulkRewind       = 30 * time.Minute
)

// message returns the message with the number i. Its body needs no escapes in JSON or in a form.
func (c *cell) message(i int) client.Content {
	number := strconv.Itoa(i)
	m := client.Content{Body: bulkWord + number + c.filler[len(bulkWord)+len(number):]}
	switch c.row.variant {
	case withGroups:
		m.GroupID = strconv.Itoa(i % bulkGroups)
	case withFIFO:
		m.GroupID = strconv.Itoa(i % bulkGroups)
		m.DedupID = number
	case withOneGroup:
		m.GroupID = "0"
		m.DedupID = number
	case withPriorities:
		m.Priority = []client.Priority{client.PriorityLow, client.PriorityHigh, client.PriorityUrgent}[i%3]
	case withDelays:
		m.Delay = bulkDelay
	case withAttributes:
		m.Attributes = []client.MessageAttribute{
			{Name: "region", Type: "String", Text: "eu"}, {Name: "total", Type: "Number", Text: number},
		}
	case withDedupIDs:
		m.DedupID = number
	}
	return m
}

// tagsOf returns the tags of the message with the number i.
func (c *cell) tagsOf(i int) []string {
	if c.row.variant != withTags {
		return nil
	}
	return []string{bulkTags[i%len(bulkTags)]}
}

// queueSettings returns the settings that the row's variant needs.
func (c *cell) queueSettings() client.Settings {
	s := plainSettings()
	switch c.row.variant {
	case withFIFO, withOneGroup:
		s.FIFO = new(true)
		s.DedupByContent = new(true) // only then does the console give its copies their own ids
	case withPriorities:
		s.SQSExtensions = new(true)
	case withDedupIDs:
		s.SQSExtensions = new(true)
		s.DedupWindow = new(bulkWindow)
	case withTransactions:
		s.Transactional = new(true)
	}
	return s
}

func (c *cell) createQueues(context.Context) error {
	queues := []string{c.source, c.target}
	return inParallel(len(queues), func(i int) error { return mustQueue(c.direct, queues[i], c.queueSettings()) })
}

// prepareBacklog fills the source queue, and waits until all its messages are ready.
func (c *cell) prepareBacklog(ctx context.Context) error {
	if err := c.createQueues(ctx); err != nil {
		return err
	}
	if err := c.fillQueue(ctx, c.source); err != nil {
		return err
	}
	return c.awaitReady(ctx, c.source)
}

// fillOptions has large batches, because filling the queues takes most of the time of a run with many messages.
var fillOptions = client.ProducerOptions{Batch: client.MaxWide, BatchBytes: maxBatchBytes}

func (c *cell) fillQueue(ctx context.Context, name string) error {
	if c.row.variant == withTransactions {
		return c.sendWithSDK(ctx, c.direct.Queue(name), c.cluster.tcpAddress())
	}
	return c.produce(ctx, c.loader.Queue(name).NewProducer(fillOptions))
}

// prepareMove makes the source the dead-letter queue of the target, because SQS moves messages only from such a queue.
func (c *cell) prepareMove(ctx context.Context) error {
	if err := c.prepareBacklog(ctx); err != nil {
		return err
	}
	return c.bindDeadLetters(ctx)
}

func (c *cell) bindDeadLetters(ctx context.Context) error {
	policy := &client.DeadLetterPolicy{Queue: c.source, MaxReceiveCount: 100}
	return c.direct.Queue(c.target).SetAttributes(ctx, client.Settings{DeadLetter: policy})
}

// prepareDeadLetters fills the source queue with dead letters of the target queue.
func (c *cell) prepareDeadLetters(ctx context.Context) error {
	q := c.direct.Queue(c.target)
	if err := errors.Join(c.createQueues(ctx), c.bindDeadLetters(ctx)); err != nil {
		return err
	}
	if err := c.fillQueue(ctx, c.target); err != nil {
		return err
	}
	for received := 0; received < c.count; {
		messages, err := q.ReceiveWith(ctx, client.ReceiveOptions{Max: client.MaxWide, Wait: maxMessageWait})
		if err != nil {
			return err
		}
		var handles []string
		for _, m := range messages {
			handles = append(handles, m.Handle)
		}
		if err := q.BatchDeadLetter(ctx, handles, "the handler has failed"); err != nil {
			return err
		}
		received += len(messages)
	}
	return c.awaitReady(ctx, c.source)
}

func (c *cell) prepareRewind(ctx context.Context) error {
	q := c.direct.Queue(c.source)
	if err := c.prepareBacklog(ctx); err != nil {
		return err
	}
	if err := q.SetAttributes(ctx, client.Settings{Rewind: new(bulkWindow)}); err != nil {
		return err
	}
	return c.consumeWithSDK(ctx, q)
}

// prepareTopic subscribes the target queue to a new topic.
func (c *cell) prepareTopic(ctx context.Context) error {
	var s client.TopicSettings
	switch c.row.variant {
	case withFIFO:
		s.FIFO = new(true)
	case withDedupIDs:
		s.DedupWindow = new(bulkWindow)
	}
	if _, err := c.direct.CreateTopic(ctx, c.topic, s); err != nil {
		return err
	}
	return c.subscribeTarget(ctx)
}

func (c *cell) subscribeTarget(ctx context.Context) error {
	if err := c.createQueues(ctx); err != nil {
		return err
	}
	s := client.Subscription{Protocol: client.ToQueue, Endpoint: c.target, NotifyContentFormat: c.via.format}
	_, err := c.direct.Topic(c.topic).Subscribe(ctx, bulkSubscription, s)
	return err
}

func (c *cell) fillTopic(ctx context.Context) error {
	return c.produce(ctx, c.loader.Topic(c.topic).NewProducer(fillOptions, client.PublishOptions{}))
}

// prepareReplay fills the rewind window of a topic before the target queue subscribes.
func (c *cell) prepareReplay(ctx context.Context) error {
	if _, err := c.direct.CreateTopic(ctx, c.topic, client.TopicSettings{Rewind: new(bulkWindow)}); err != nil {
		return err
	}
	return errors.Join(c.fillTopic(ctx), c.subscribeTarget(ctx))
}

// preparePush fills a paused subscription, whose endpoint is one round trip away from the cluster.
func (c *cell) preparePush(ctx context.Context) error {
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			c.counted.Add(1)
		}
	}))
	c.cleanups.add(endpoint.Close)
	address, err := c.relayTo(endpoint.Listener.Addr().String())
	if err != nil {
		return err
	}
	s := client.Subscription{Protocol: client.ToHTTP, Endpoint: "http://" + address, NotifyContentFormat: c.via.format}
	s.Push.Paused = new(true)
	if s.NotifyContentFormat == client.FormatSNS {
		s.SNS.Confirmation = client.Confirmed
	}
	if _, err := c.direct.CreateTopic(ctx, c.topic, client.TopicSettings{}); err != nil {
		return err
	}
	if _, err := c.direct.Topic(c.topic).Subscribe(ctx, bulkSubscription, s); err != nil {
		return err
	}
	return c.fillTopic(ctx)
}

// prepareMigration fills a queue on a second cluster, which stands in for Amazon SQS.
func (c *cell) prepareMigration(ctx context.Context) error {
	amazon, err := c.options.newCluster(1)
	if err != nil {
		return err
	}
	c.cleanups.add(amazon.close)
	c.amazon, err = c.relayTo(amazon.nodes[0].http)
	if err := errors.Join(err, mustQueue(amazon.client, c.source, plainSettings())); err != nil {
		return err
	}
	// If both queues were created in the same second, the command would spend 3 s on checking that they are two.
	pause(ctx, time.Second)
	if err := c.createQueues(ctx); err != nil {
		return err
	}
	return c.produce(ctx, amazon.client.Queue(c.source).NewProducer(client.ProducerOptions{}))
}

func (c *cell) prepareRestore(ctx context.Context) error {
	if err := c.prepareBacklog(ctx); err != nil {
		return err
	}
	_, err := c.cluster.createBackup(c.backupPlace())
	return err
}

// awaitReady waits until all messages of the cell can be received from a queue.
func (c *cell) awaitReady(ctx context.Context, queue string) error {
	for {
		a, err := c.direct.Queue(queue).Attributes(ctx)
		if err != nil || a.ActiveMsgNum >= int64(c.count) {
			return err
		}
		if !pause(ctx, 5*time.Millisecond) {
			return fmt.Errorf("only %d of %d messages are ready", a.ActiveMsgNum, c.count)
		}
	}
}

// stored returns the number of messages in a queue, without those that are prepared or deleted.
func (c *cell) stored(ctx context.Context, queue string) (int64, error) {
	a, err := c.direct.Queue(queue).Attributes(ctx)
	if err != nil {
		return 0, err
	}
	return a.ActiveMsgNum + a.InactiveMsgNum + a.DelayMsgNum, nil
}

func (c *cell) inSource(ctx context.Context) (int64, error) { return c.stored(ctx, c.source) }
func (c *cell) inTarget(ctx context.Context) (int64, error) { return c.stored(ctx, c.target) }

func (c *cell) goneFromSource(ctx context.Context) (int64, error) {
	left, err := c.inSource(ctx)
	return int64(c.count) - left, err
}

func (c *cell) countedByClient(context.Context) (int64, error) { return c.counted.Load(), nil }

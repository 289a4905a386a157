package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
)

// This file has the streams that the subject "endurance" sends with the Go SDK.

// The rates are in messages a second. For the bulk queues, see sendBulk.
const (
	fifoRate       = 500
	delayRate      = 500
	topicRate      = 200
	deadLetterRate = 200

	fifoGroupSize = 10
	eventsTopic   = "events"
	// steadyLag is how far the producer of a bulk queue may be ahead of a consumer that keeps up.
	steadyLag = 20_000
)

// sdkSender sends a stream with a Producer. Only one goroutine may call send, and then finish.
type sdkSender struct {
	*stream
	producer *client.Producer
	options  func(number int64) client.SendOptions
	accepted chan []acceptedSend
	settling sync.WaitGroup
}

type acceptedSend struct {
	number int64
	future client.Future
}

func newSDKSender(s *stream, p *client.Producer, options func(int64) client.SendOptions) *sdkSender {
	sender := &sdkSender{stream: s, producer: p, options: options, accepted: make(chan []acceptedSend, 4096)}
	sender.settling.Go(func() {
		for sends := range sender.accepted {
			for _, send := range sends {
				_, err := send.future.Wait(context.Background())
				s.settle(send.number, err)
			}
		}
	})
	return sender
}

func plainSend(int64) client.SendOptions { return client.SendOptions{} }

func (s *sdkSender) send(ctx context.Context, count int64) {
	sends := make([]acceptedSend, 0, count)
	for range count {
		number, body := s.next()
		future, err := s.producer.SendWithAsync(ctx, body, s.options(number))
		if err != nil {
			s.settle(number, err)
			continue
		}
		sends = append(sends, acceptedSend{number, future})
	}
	s.accepted <- sends
}

// finish waits for the results of all sends. If ctx ends, they fail at once.
func (s *sdkSender) finish(ctx context.Context) {
	_ = s.producer.Close(ctx) // the futures have the errors
	close(s.accepted)
	s.settling.Wait()
}

// sendAtRate returns a task that keeps its rate whether or not earlier sends were answered.
func (r *longRun) sendAtRate(s *sdkSender, rate float64) task {
	return func() error {
		defer s.finish(r.ctx)
		for r.running() && pause(r.ctx, 50*time.Millisecond) {
			s.send(r.ctx, int64(time.Since(r.began).Seconds()*rate)-s.issued.Load())
		}
		return nil
	}
}

func (a *arrivals) handle(_ context.Context, m *client.Message) error {
	a.record(m.Body, m.DequeueCount)
	return nil
}

func (r *longRun) consume(queue string, handle client.Handler) task {
	return func() error {
		return r.sdk.Queue(queue).Consume(r.consuming, handle, client.ConsumerOptions{Concurrency: 64})
	}
}

// bulkQueue is one of the standard queues that carry most messages.
type bulkQueue struct {
	*sdkSender
	arrivals   *arrivals
	stopped    atomic.Bool // the consumer is stopped, or is about to be
	allowedLag int64       // only sendBulk uses it
}

func (r *longRun) prepareBulk() (workload, error) {
	w := workload{senders: []task{r.sendBulk}}
	options := client.ProducerOptions{Once: true, Batch: client.MaxWide, InFlight: 8, MaxMessages: 8 * client.MaxWide}
	for i, name := range names("bulk", enduranceNodes) {
		if err := mustQueue(r.sdk, name, plainSettings()); err != nil {
			return w, err
		}
		s := r.addStream(name)
		sender := newSDKSender(s, r.sdk.Queue(name).NewProducer(options), plainSend)
		a := r.addDestination(name, s)
		a.once = true
		r.bulk = append(r.bulk, &bulkQueue{sdkSender: sender, arrivals: a})
		w.receivers = append(w.receivers, func() error { return r.consumeBulk(i) })
	}
	return w, nil
}

// sendBulk gives each bulk queue the same number of messages: at full speed until limitShare, and then at most -rate.
// The Raft logs hold the last minute of traffic, so their sizes are comparable only at equal rates.
func (r *longRun) sendBulk() error {
	for _, q := range r.bulk {
		defer q.finish(r.ctx)
	}
	rounds := time.NewTicker(time.Duration(len(r.bulk)) * client.MaxWide * time.Second / time.Duration(r.rate))
	defer rounds.Stop()
	for r.running() {
		if _, share := math.Modf(r.position()); share >= limitShare {
			<-rounds.C
		}
		for _, q := range r.bulk {
			if err := q.awaitRoom(r.ctx, client.MaxWide); err != nil {
				return err
			}
			q.send(r.ctx, client.MaxWide)
		}
	}
	return nil
}

// awaitRoom keeps the backlog small while the consumer runs. After a stop, the consumer must receive three messages
// for each new one until it has caught up, which therefore takes half as long as the stop.
func (q *bulkQueue) awaitRoom(ctx context.Context, count int64) error {
	if q.stopped.Load() {
		q.allowedLag += count
		return nil
	}
	q.allowedLag = max(q.allowedLag-2*count, steadyLag)
	for begin := time.Now(); q.arrivals.backlog() > q.allowedLag && !q.stopped.Load(); {
		if time.Since(begin) > maxStall || !pause(ctx, time.Millisecond) {
			return fmt.Errorf("the consumer of %s is stuck with a backlog of %d", q.name, q.arrivals.backlog())
		}
	}
	return nil
}

// consumeBulk consumes one bulk queue. The consumers take turns to stop at the start of a tenth.
func (r *longRun) consumeBulk(index int) error {
	q := r.bulk[index]
	consume := func(ctx context.Context) error {
		return r.sdk.Queue(q.name).Consume(ctx, q.arrivals.handle, client.ConsumerOptions{Concurrency: 500})
	}
	for turn := index; turn < 10; turn += len(r.bulk) {
		ctx, stop := context.WithCancel(r.consuming)
		go func() {
			r.awaitPosition(float64(turn))
			q.stopped.Store(true)
			stop()
		}()
		if err := consume(ctx); err != nil {
			return err
		}
		r.awaitPosition(float64(turn) + resumeShare)
		q.stopped.Store(false)
	}
	return consume(r.consuming)
}

// prepareQueue creates a queue for a stream with a fixed rate, and returns the task that sends it.
func (r *longRun) prepareQueue(
	name string, settings client.Settings, rate float64, options func(int64) client.SendOptions,
) (task, *arrivals, error) {
	if err := mustQueue(r.sdk, name, settings); err != nil {
		return nil, nil, err
	}
	s := r.addStream(name)
	producer := r.sdk.Queue(name).NewProducer(client.ProducerOptions{Once: true})
	a := r.addDestination(name, s)
	a.once = true
	return r.sendAtRate(newSDKSender(s, producer, options), rate), a, nil
}

// prepareFIFO adds a queue whose group ids and deduplication ids never recur.
func (r *longRun) prepareFIFO() (workload, error) {
	settings := fifoSettings()
	settings.DedupByContent = new(true)
	settings.DedupWindow = new(r.period)
	send, a, err := r.prepareQueue("fifo", settings, fifoRate, func(number int64) client.SendOptions {
		return client.SendOptions{GroupID: strconv.FormatInt(number/fifoGroupSize, 10)}
	})
	if err != nil {
		return workload{}, err
	}
	a.groupSize = fifoGroupSize
	return workload{[]task{send}, []task{r.consume("fifo", a.handle)}}, nil
}

// prepareDelays adds a queue whose messages are delayed by 1 to 20 s.
func (r *longRun) prepareDelays() (workload, error) {
	send, a, err := r.prepareQueue("delays", plainSettings(), delayRate, func(number int64) client.SendOptions {
		return client.SendOptions{Delay: time.Duration(1+number/batch%20) * time.Second}
	})
	if err != nil {
		return workload{}, err
	}
	return workload{[]task{send}, []task{r.consume("delays", a.handle)}}, nil
}

// prepareDeadLetters adds a queue whose consumer gives up every tenth message once. Only a redrive brings it back.
func (r *longRun) prepareDeadLetters() (workload, error) {
	if err := mustQueue(r.sdk, "dead", plainSettings()); err != nil {
		return workload{}, err
	}
	settings := plainSettings()
	settings.DeadLetter = &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: 100}
	send, a, err := r.prepareQueue("work", settings, deadLetterRate, plainSend)
	if err != nil {
		return workload{}, err
	}
	var mu sync.Mutex
	var givenUp bitSet
	handle := func(ctx context.Context, m *client.Message) error {
		mu.Lock()
		defer mu.Unlock()
		number, err := a.of.numberOf(m.Body)
		switch {
		case err != nil || number%10 != 0:
		case givenUp.add(number):
			r.chores.givenUp.Add(1)
			return client.GiveUp(fmt.Errorf("order %d is not valid", number))
		case m.DequeueCount == 1: // only a redrive starts the count again
			r.chores.redriven.Add(1)
		}
		return a.handle(ctx, m)
	}
	return workload{[]task{send}, []task{r.consume("work", handle), r.redrive}}, nil
}

// prepareTopic adds a topic with a history, a subscribed queue, and an endpoint that fails one push in a hundred.
func (r *longRun) prepareTopic() (workload, error) {
	s := r.addStream(eventsTopic)
	copies := r.addDestination("copies", s)
	pushes := r.addDestination("pushes", s)
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		body, err := io.ReadAll(request.Body)
		if err != nil || rand.IntN(100) == 0 {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		pushes.record(string(body), 0)
	}))
	closeEndpoint := func() error {
		<-r.consuming.Done()
		endpoint.Close()
		return nil
	}
	_, topicErr := r.sdk.CreateTopic(r.ctx, eventsTopic, client.TopicSettings{Rewind: new(r.period)})
	queueErr := mustQueue(r.sdk, copies.name, plainSettings())
	topic := r.sdk.Topic(eventsTopic)
	_, copiesErr := topic.Subscribe(r.ctx, copies.name, client.Subscription{
		Protocol: client.ToQueue, Endpoint: copies.name,
	})
	_, pushesErr := topic.Subscribe(r.ctx, pushes.name, client.Subscription{
		Protocol: client.ToHTTP, Endpoint: endpoint.URL, NotifyContentFormat: client.FormatSimplified,
	})
	if err := errors.Join(topicErr, queueErr, copiesErr, pushesErr); err != nil {
		endpoint.Close()
		return workload{}, err
	}
	producer := topic.NewProducer(client.ProducerOptions{RepeatUnknown: true}, client.PublishOptions{})
	return workload{
		senders:   []task{r.sendAtRate(newSDKSender(s, producer, plainSend), topicRate), r.replayInEachTenth(s)},
		receivers: []task{r.consume(copies.name, copies.handle), closeEndpoint},
	}, nil
}

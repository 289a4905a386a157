package random

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

const (
	failingTenant  = "failing"
	failingCopies  = 4 * maxBatch // more than a replay reads ahead of its deliveries
	slowQueueLimit = 20
)

// tenantHook is an endpoint that refuses the messages of failingTenant until works is set.
type tenantHook struct {
	name             string
	healthy, failing *book
	works            atomic.Bool
	refused          atomic.Int64
}

// heldReplays is the state of the application of that name.
type heldReplays struct {
	*app
	topicName string
	failing   sync.Map // the bodies of failingTenant
	hooks     []*tenantHook
	queued    *book
}

// heldReplays replays one history while the topic moves, to subscribers that cannot keep up: a queue that is full, a
// new subscription with a failing group, and a subscription whose backlog begins before the replay.
func (a *app) heldReplays() {
	h := &heldReplays{app: a, topicName: a.newTopic("tenants", client.TopicSettings{Rewind: new(time.Hour)})}
	fifo := a.choice.IntN(2) == 0
	late := h.newHook("late", fifo)
	behind := h.newHook("behind", true)
	h.queued = &book{app: a, ordered: true}
	behindOrder := client.PushSettings{FIFO: new(true), Paused: new(true)}
	if fifo { // so that the two subscriptions differ
		behindOrder = client.PushSettings{Ordered: new(true), Paused: new(true)}
		behind.works.Store(true) // one failing message would stop all others
	}
	h.subscribeHook(behind, client.Subscription{Push: behindOrder})

	h.publishToAllTenants(1)
	<-time.After(2 * time.Second)
	middle := time.Now().Truncate(time.Second)
	<-time.After(2 * time.Second)
	for range failingCopies / maxBatch {
		h.publishTo(failingTenant, maxBatch)
	}
	h.publishToAllTenants(3)

	began := a.now()
	beginning := time.Now().Add(-10 * time.Minute)
	lateOrder := client.PushSettings{MaxInFlightPerGroup: new(2)}
	if fifo {
		lateOrder = client.PushSettings{FIFO: new(true)}
	}
	h.subscribeHook(late, client.Subscription{From: beginning, Push: lateOrder})
	queue := h.fillQueue(beginning)
	h.rewindIntoBacklog(behind, middle)
	h.publishToAllTenants(1)

	a.copyToNextSet(adminapi.Subject{Name: h.topicName, Topic: true}, h.topicName)
	h.consumeSlowly(queue)
	a.must("a subscription is resumed", func(ctx context.Context) error {
		resume := client.Subscription{Push: client.PushSettings{Paused: new(false)}}
		return a.topic(h.topicName).SetSubscription(ctx, behind.name, resume)
	})
	for range 4 {
		<-time.After(time.Duration(a.choice.IntN(3000)) * time.Millisecond)
		h.publishToAllTenants(1)
	}
	h.awaitHealthyTenants()
	h.repairHooks(began)
	h.queued.await(time.Minute)
	for _, name := range []string{late.name, behind.name, "slow"} {
		h.awaitReplay(name, "a replay finishes whole", func(r client.Replay) bool {
			return r.State == client.ReplayFinished && r.Missed == 0 && r.Accepted == r.Total
		})
	}
	a.awaitDelivered(h.topicName)
}

func (h *heldReplays) newHook(name string, ordered bool) *tenantHook {
	hook := &tenantHook{
		name: name, healthy: &book{app: h.app, ordered: ordered}, failing: &book{app: h.app, ordered: ordered},
	}
	h.hooks = append(h.hooks, hook)
	return hook
}

func (h *heldReplays) subscribeHook(hook *tenantHook, s client.Subscription) {
	endpoint := h.platform.newEndpoint(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		_, ofFailing := h.failing.Load(string(body))
		switch {
		case err != nil:
			w.WriteHeader(http.StatusInternalServerError)
		case !ofFailing:
			hook.healthy.arrive("", string(body))
		case hook.works.Load():
			hook.failing.arrive("", string(body))
		default:
			hook.refused.Add(1)
			w.WriteHeader(http.StatusUnprocessableEntity)
		}
	}))
	s.Protocol = client.ToHTTP
	s.Endpoint = endpoint.URL
	s.NotifyContentFormat = client.FormatSimplified
	h.subscribe(h.topicName, hook.name, s)
}

func (h *heldReplays) publishTo(tenant string, n int) {
	books := []*book{h.queued}
	for _, hook := range h.hooks {
		if tenant == failingTenant {
			books = append(books, hook.failing)
		} else {
			books = append(books, hook.healthy)
		}
	}
	h.produce(n, tenant, func(ctx context.Context, bodies []string) error {
		for i := 0; i < len(bodies) && tenant == failingTenant; i++ {
			h.failing.Store(bodies[i], true)
		}
		return errorOf(h.topic(h.topicName).BatchPublish(ctx, bodies, client.PublishOptions{GroupID: tenant}))
	}, books...)
}

func (h *heldReplays) publishToAllTenants(rounds int) {
	for range rounds {
		for _, tenant := range []string{failingTenant, "first", "second"} {
			h.publishTo(tenant, 1+h.choice.IntN(4))
		}
	}
}

// awaitReplay waits until the replay of a subscription has a property.
func (h *heldReplays) awaitReplay(name, rule string, holds func(client.Replay) bool) {
	h.must(rule, func(ctx context.Context) error {
		attributes, err := h.topic(h.topicName).Subscription(ctx, name)
		if err == nil && !holds(attributes.Replay) {
			return fmt.Errorf("the replay of %s is %+v", name, attributes.Replay)
		}
		return err
	})
}

// fillQueue replays the history to a queue that has room for only a part of it, and waits until that stops the replay.
func (h *heldReplays) fillQueue(from time.Time) (queue string) {
	settings := client.Settings{FIFO: new(true), MaxMsgHeapNum: new(int64(slowQueueLimit))}
	queue = h.newQueueWithShards("slow.fifo", settings, 1)
	h.subscribe(h.topicName, "slow", client.Subscription{Protocol: client.ToQueue, Endpoint: queue, From: from})
	h.awaitReplay("slow", "a replay waits for a full queue", func(r client.Replay) bool {
		return r.State == client.ReplayRunning && r.Total-r.Remaining == slowQueueLimit
	})
	h.count("checked: replays that waited for a full queue", 1)
	return queue
}

func (h *heldReplays) consumeSlowly(queue string) {
	h.consume(queue, func(ctx context.Context, q *client.Queue, messages []client.Message) error {
		<-time.After(500 * time.Millisecond)
		return h.queued.take(ctx, q, messages)
	})
}

// rewindIntoBacklog rewinds a paused subscription to a time after its first waiting messages.
func (h *heldReplays) rewindIntoBacklog(hook *tenantHook, to time.Time) {
	replayRunning := &client.Error{Code: 4490, Module: 10890}
	h.must("a subscription is rewound", func(ctx context.Context) error {
		return errorOf(h.topic(h.topicName).RewindSubscription(ctx, hook.name, to))
	}, replayRunning)
	window := get(h.app, "a topic is shown", func(ctx context.Context) (*client.TopicAttributes, error) {
		return h.topic(h.topicName).Attributes(ctx)
	}).RewindMsgNum
	h.awaitReplay(hook.name, "a replay begins within the backlog", func(r client.Replay) bool {
		return r.Accepted > 0 && r.Total < window
	})
	h.count("checked: replays that began within a backlog", 1)
}

// awaitHealthyTenants waits until the other tenants have all their messages, while failingTenant has got none.
func (h *heldReplays) awaitHealthyTenants() {
	for _, hook := range h.hooks {
		hook.healthy.await(10 * time.Second)
		if hook.works.Load() {
			continue
		}
		h.awaitReplay(hook.name, "a replay passes a failing group", func(r client.Replay) bool {
			return r.State == client.ReplayRunning && r.Remaining >= failingCopies && hook.refused.Load() > 0
		})
		h.count("checked: replays that passed a failing group", 1)
	}
}

// repairHooks lets the endpoints accept all messages, and waits for those that they have refused since began.
func (h *heldReplays) repairHooks(began time.Duration) {
	for _, hook := range h.hooks {
		hook.works.Store(true)
	}
	<-time.After(h.now() - began) // the wait for a retry is about as long as all the waits before it
	for _, hook := range h.hooks {
		hook.failing.await(10 * time.Second)
	}
}

package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/delivery/pacing"
	"github.com/opencmq/cmq/internal/delivery/push"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
	"github.com/opencmq/cmq/internal/delivery/push/web"
)

// Service is the cluster's API for agents, as client.Agent implements it. It should have client.Agent.WithLevel.
type Service interface {
	Subscriptions(ctx context.Context, known string) (*client.AgentSubscriptions, error)
	Receive(ctx context.Context, subscriptionID string, o client.ReceiveOptions) ([]client.PublishedMessage, error)
	Finish(ctx context.Context, subscriptionID, handle string, result *client.PushResult) error
	Retry(ctx context.Context, subscriptionID, handle string, d time.Duration, result *client.PushResult) error
	RecordResponse(ctx context.Context, subscriptionID, handle, text string) error
	Release(ctx context.Context, subscriptionID, handle string) error
	HurryRetries(ctx context.Context, subscriptionID string) error
	Leave(ctx context.Context) error
}

// Config configures an Agent.
type Config struct {
	Name         string // the agent name in the subscriptions
	Service      Service
	Allow        guard.Allowed    // the only addresses that may be delivered to; even public addresses must be listed
	ClusterAddrs []netip.AddrPort // the cluster's front ends; never delivered to, which prevents loops
	Logger       *slog.Logger
	// Dial connects to endpoints whose addresses Allow permits. If it is nil, the machine's network is used.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Timing of the polls for the list of subscriptions.
const (
	// pollInterval is the pause between two polls. The cluster considers an agent gone after 15 s without a poll.
	pollInterval = 3 * time.Second
	pollTimeout  = 10 * time.Second // for one poll
	minBackoff   = 100 * time.Millisecond
	maxBackoff   = 10 * time.Second
	// leaveTimeout limits the request that tells the cluster that the agent is leaving. Without that request, the cluster notices by
	// itself.
	leaveTimeout = 2 * time.Second
)

// Agent delivers the messages of the subscriptions that name it.
type Agent struct {
	cfg       Config
	log       *slog.Logger
	endpoints *web.Client
	pusher    *push.Dispatcher

	// Only Run uses the following fields.
	version string // of list
	list    []client.AgentSubscription
	agents  int    // number of agents that share the work, at least 1
	failure string // the causeOf the last poll's error; empty if that poll succeeded
}

// New returns an Agent. Run starts it.
func New(cfg Config) *Agent {
	clusterAddrs := func() []netip.AddrPort { return cfg.ClusterAddrs }
	endpoints := web.NewClient(guard.New(guard.Config{Allow: cfg.Allow, Only: true, ClusterAddrs: clusterAddrs, Dial: cfg.Dial}), 0)
	return newAgent(cfg, endpoints, map[api.Protocol]push.Target{
		api.ProtocolHTTP:     web.NewEndpoints(endpoints),
		api.ProtocolFunction: web.NewFunctions(endpoints),
	})
}

func newAgent(cfg Config, endpoints *web.Client, targets map[api.Protocol]push.Target) *Agent {
	a := &Agent{cfg: cfg, log: cfg.Logger.With("agent", cfg.Name), endpoints: endpoints, agents: 1}
	a.pusher = push.New(push.Config{Do: a.do, Agent: cfg.Name, Logger: a.log, Targets: targets})
	return a
}

// Stats returns the delivery counters.
func (a *Agent) Stats() *push.Stats { return a.pusher.Stats() }

// Run delivers messages until ctx ends, and then returns nil. It returns an error at once if the cluster rejects the first poll for
// a permanent reason, such as a wrong key. It keeps retrying while the cluster is unreachable. It calls connected with the number of
// subscriptions after the first successful poll. The caller must call Close afterwards.
func (a *Agent) Run(ctx context.Context, connected func(subscriptions int)) error {
	for known, failures := false, 0; ctx.Err() == nil; {
		err := a.poll(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil && !known:
			known = true
			connected(len(a.list))
		case err != nil && !known && !client.Temporary(err):
			return err
		case err != nil && causeOf(err) != a.failure:
			a.failure = causeOf(err)
			a.log.Warn("the agent cannot get its subscriptions from the cluster; retrying", "error", err)
		}
		failures++
		pause := backoff.After(failures+1, minBackoff, maxBackoff)
		if err == nil {
			failures, pause = 0, pollInterval
		}
		clock.Wait(ctx, clock.Real(), max(pause/2, client.RetryAfter(err))+rand.N(pause/2+1), nil) // jitter, so that agents that started together do not poll together
	}
	return nil
}

// causeOf tells errors apart without their texts, which contain request IDs, ports and times.
func causeOf(err error) string {
	if refusal, ok := errors.AsType[*client.Error](err); ok {
		return fmt.Sprint(refusal.Code, refusal.Module, refusal.Reason)
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return fmt.Sprintf("%T", err)
}

// Close stops receiving, waits for the deliveries in flight, and tells the cluster that the agent is leaving. When ctx ends, the
// remaining deliveries are cancelled. Another agent gets those messages when their locks expire.
func (a *Agent) Close(ctx context.Context) {
	a.pusher.Close(ctx)
	a.endpoints.Close()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	if err := a.cfg.Service.Leave(ctx); err != nil {
		a.log.Debug("the cluster could not be notified that this agent is stopping", "error", err)
	}
}

// poll fetches the list of subscriptions and passes it to the dispatcher. If the poll fails, delivery continues with the previous
// list.
func (a *Agent) poll(ctx context.Context) error {
	asking, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	answer, err := a.cfg.Service.Subscriptions(asking, a.version)
	if err != nil {
		return err
	}
	if a.failure != "" {
		a.log.Info("the cluster answers again")
	}
	a.failure = ""
	agents := a.agents
	if answer.Agents > 0 {
		agents = answer.Agents
	}
	if !answer.Changed && agents == a.agents {
		return nil
	}
	before := a.list
	if answer.Changed {
		a.version, a.list = answer.Version, answer.List
	}
	if agents != a.agents {
		a.log.Info("deliveries are shared among the agents with this name", "agents", agents)
	}
	a.agents = agents
	a.pusher.Update(a.outlets(answer.Changed))
	a.hurryAfterNewURLs(asking, before)
	return nil
}

// hurryAfterNewURLs makes the retries of each subscription due whose URL differs from that in an earlier list. The
// cluster has done so at the change, but those attempts may have gone to the old URL.
func (a *Agent) hurryAfterNewURLs(ctx context.Context, before []client.AgentSubscription) {
	urls := make(map[string]string, len(before))
	for i := range before {
		urls[before[i].ID] = before[i].Endpoint
	}
	for i := range a.list {
		s := &a.list[i]
		if old, known := urls[s.ID]; !known || old == s.Endpoint {
			continue
		}
		if err := a.cfg.Service.HurryRetries(ctx, s.ID); err != nil {
			a.log.Warn("waiting retries go to the new URL only when they are due",
				"topic", s.Topic, "subscription", s.Name, "error", err)
		}
	}
}

// outlets returns the subscriptions that this agent delivers. It skips a subscription whose endpoint is certainly not allowed, so
// its messages wait for another agent or until this agent may deliver them. If logChanges is set, it logs the skipped subscriptions.
func (a *Agent) outlets(logChanges bool) (list []push.Outlet) {
	for i := range a.list {
		s := &a.list[i]
		outlet, err := a.outlet(s)
		if err == nil {
			err = a.endpoints.Check(s.Endpoint)
		}
		switch {
		case err == nil:
			list = append(list, outlet)
		case logChanges:
			a.log.Warn("a subscription is skipped", "topic", s.Topic, "subscription", s.Name, "error", err)
		}
	}
	if logChanges {
		a.log.Info("delivering", "subscriptions", len(list), "left_alone", len(a.list)-len(list))
	}
	return list
}

func (a *Agent) outlet(s *client.AgentSubscription) (push.Outlet, error) {
	id, ok := api.ParseSubscriptionID(s.ID)
	if !ok {
		return push.Outlet{}, fmt.Errorf("the cluster sent the invalid subscription id %q", s.ID)
	}
	protocol := api.Protocol(s.Protocol)
	if !protocol.SupportsAgents() {
		return push.Outlet{}, errors.New("this agent does not support the protocol " + s.Protocol)
	}
	p := &s.Push
	sub := &api.Subscription{
		ID: id, Name: s.Name, Owner: s.TopicOwner, Protocol: protocol, Endpoint: s.Endpoint,
		Strategy: api.Strategy(s.NotifyStrategy), Format: api.Format(s.NotifyContentFormat),
		Push: api.PushAttributes{
			Secret: valueOf(p.Secret), Rate: a.shareOf(valueOf(p.Rate)), Concurrency: a.shareOf(valueOf(p.Concurrency)),
			Ordered: valueOf(p.Ordered), Paused: valueOf(p.Paused), CA: valueOf(p.CA), Agent: a.cfg.Name,
			FIFO: valueOf(p.FIFO), MaxInFlightPerGroup: valueOf(p.MaxInFlightPerGroup), // not divided among the agents, because the shard enforces it
		},
	}
	copyAddedSettings(sub, p)
	if s.WebhookSalt != "" {
		salt, err := strconv.ParseUint(s.WebhookSalt, 16, 64)
		if err != nil {
			return push.Outlet{}, fmt.Errorf("the cluster sent the invalid webhook salt %q", s.WebhookSalt)
		}
		sub.Push.WebhookSalt = salt
	}
	if sub.Push.FixedPacing && sub.Push.Concurrency == 0 {
		sub.Push.Concurrency = a.shareOf(pacing.BaseConcurrency)
	}
	if valueOf(p.DeadLetter) != "" {
		sub.Push.DeadLetter = placeholderQueue
	}
	topic := &api.Topic{Name: s.Topic, Owner: s.TopicOwner, MsgRetention: s.TopicRetention}
	return push.Outlet{Topic: topic, Subscription: sub}, nil
}

// copyAddedSettings gives the subscription those of api.AddedSubscriptionSettings that the SDK has read.
func copyAddedSettings(to *api.Subscription, from *client.PushSettings) {
	table := api.AddedSubscriptionSettings(new(api.SubscriptionSettings), to, new(api.Limits))
	for field, pointer := range reflect.ValueOf(*from).Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("param"), ",")
		row := table.Find(name)
		if row == nil || pointer.IsNil() {
			continue
		}
		value := pointer.Elem()
		if row.Choices != nil {
			_ = row.Parse(value.String()) // an unknown choice leaves the default
			continue
		}
		if entries, is := value.Interface().(client.Entries); is {
			value = reflect.ValueOf(api.NewTextMap(entries.Values))
		}
		attribute := reflect.ValueOf(row.Value).Elem()
		attribute.Set(value.Convert(attribute.Type()))
	}
	table.Apply()
}

// placeholderQueue stands for the dead-letter queue. Package push only needs to know that one exists, and the cluster knows which it
// is.
const placeholderQueue api.QueueID = 1

// shareOf returns this agent's share of a limit, at least 1. A limit of 0, which means unlimited, stays 0.
func (a *Agent) shareOf(limit int) int {
	if limit == 0 {
		return 0
	}
	return max(1, limit/a.agents)
}

func valueOf[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// Package service runs push deliveries on one node. A Service creates the push.Dispatcher and its HTTP, mail and SMS clients, and tells the
// dispatcher which subscriptions the node has to deliver. It also sends the test messages that clients ask for. Package node creates
// one Service.
package service

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/delivery/push"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
	"github.com/opencmq/cmq/internal/delivery/push/mail"
	"github.com/opencmq/cmq/internal/delivery/push/sms"
	"github.com/opencmq/cmq/internal/delivery/push/web"
)

const (
	// stopTimeout is how long a stopping node waits for deliveries in progress.
	stopTimeout = 10 * time.Second
	// outletsMinInterval is the minimum time between two updates of the dispatcher by Run, however often the metadata changes.
	outletsMinInterval = 50 * time.Millisecond
)

// Router is the part of route.Router that a Service uses.
type Router interface {
	DoHere(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error)
	Follow(ctx context.Context, req api.Request) (*api.Reply, error)
}

// Meta is the part of the metadata service that a Service uses.
type Meta interface {
	Table() *meta.Table
	Sync(ctx context.Context) error
}

// Config is what a Service needs.
type Config struct {
	Self    api.NodeID
	Allow   []string    // address ranges to which messages may be delivered, in addition to public addresses
	PerHost int         // limit on concurrent deliveries to one host; 0 means no limit
	Mail    mail.Server // the SMTP server; no mail is sent if Addr is empty
	SMS     sms.Gateway // the SMS gateway; no text messages are sent if URL is empty
	// Notifications builds the content for subscriptions with a format of SNS.
	Notifications *notification.Builder
	// Listeners are this node's listeners, to which nothing may be delivered. Entries may be nil.
	Listeners []net.Listener
	// Dial connects to addresses that the guard has allowed. If it is nil, the real network is used.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	Router Router
	Meta   Meta
	Peers  Peers
	// MetadataChanged returns a channel that is closed when the metadata next changes.
	MetadataChanged func() <-chan struct{}
	// Leader returns the leader of a set as the local replica knows it, or 0.
	Leader func(api.SetID) api.NodeID
	// Decrypt returns a subscription with its credentials in plaintext, or false if this node cannot decrypt them.
	Decrypt func(topic string, s *api.Subscription) (*api.Subscription, bool)

	// Context ends when the node stops. Go starts a goroutine for which the node waits after that.
	Context context.Context
	Go      func(func())
	Clock   clock.Clock
	Logger  *slog.Logger
}

// Service delivers the messages of the subscriptions on the sets that a node leads. It is safe for concurrent use.
type Service struct {
	cfg               Config
	dispatcher        *push.Dispatcher
	endpoints         *web.Client
	gateway           *web.Client   // client for the SMS gateway; nil if none is configured
	leadershipChanged chan struct{} // capacity 1; signals that the sets led by this node have changed
	testDeliverySlots chan struct{} // semaphore that limits concurrent test deliveries

	applied atomic.Pointer[meta.Table] // the table that the last completed Update used

	updateMu    sync.Mutex    // keeps an older list of subscriptions from replacing a newer list
	listed      *meta.Table   // has the subscriptions that the dispatcher has
	led         []api.SetID   // the sets of those subscriptions
	undecrypted []api.QueueID // the subscriptions of listed that this node could not decrypt
}

// New returns a Service. It delivers nothing until Run is called.
func New(cfg Config) (*Service, error) {
	p := &Service{cfg: cfg, leadershipChanged: make(chan struct{}, 1), testDeliverySlots: make(chan struct{}, MaxTestDeliveries)}
	if err := p.createDispatcher(); err != nil {
		return nil, err
	}
	return p, nil
}

// LeadershipChanged tells Run that this node has gained or lost the leadership of a set.
func (p *Service) LeadershipChanged() { wake.Signal(p.leadershipChanged) }

// Dispatcher returns the dispatcher, for its counters.
func (p *Service) Dispatcher() *push.Dispatcher { return p.dispatcher }

// Waiting returns the number of deliveries that wait because Config.PerHost deliveries to their host are in progress.
func (p *Service) Waiting() int {
	waiting := p.endpoints.Waiting()
	if p.gateway != nil {
		waiting += p.gateway.Waiting()
	}
	return waiting
}

// NewOperatorClient returns an HTTP client for destinations that the operator has chosen, as opposed to a subscriber. It may connect to
// every address except those of the cluster itself. The caller closes it.
func (p *Service) NewOperatorClient() *web.Client {
	all := guard.Allowed{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}
	return web.NewClient(guard.New(guard.Config{Allow: all, ClusterAddrs: p.OwnAddresses, Dial: p.cfg.Dial}), 0)
}

// NewAccountClient returns an HTTP client for destinations that an account has chosen. It may connect to the same addresses as
// deliveries to subscribers. The caller closes it.
func (p *Service) NewAccountClient() (*web.Client, error) {
	allow, err := guard.ParseAllowed(p.cfg.Allow)
	if err != nil {
		return nil, err
	}
	return web.NewClient(guard.New(guard.Config{
		Allow: allow, ClusterAddrs: p.OwnAddresses, NodeHosts: p.nodeHosts, Clock: p.cfg.Clock, Dial: p.cfg.Dial,
	}), 0), nil
}

// createDispatcher creates the dispatcher and the clients that deliver messages to endpoints.
func (p *Service) createDispatcher() (err error) {
	p.endpoints, err = p.NewAccountClient()
	if err != nil {
		return err
	}
	p.endpoints.LimitHosts(p.cfg.PerHost)
	targets := map[api.Protocol]push.Target{
		api.ProtocolHTTP:     web.NewEndpoints(p.endpoints),
		api.ProtocolFunction: web.NewFunctions(p.endpoints),
	}
	if p.cfg.Mail.Addr != "" {
		targets[api.ProtocolMail], err = mail.New(p.cfg.Mail)
		if err != nil {
			return err
		}
	}
	if p.cfg.SMS.URL != "" {
		p.gateway = p.NewOperatorClient()
		p.gateway.LimitHosts(p.cfg.PerHost)
		targets[api.ProtocolSMS], err = sms.New(p.cfg.SMS, p.gateway)
		if err != nil {
			return err
		}
	}
	p.dispatcher = push.New(push.Config{
		Do: p.doPush, Paused: p.paused, Clock: p.cfg.Clock, Logger: p.cfg.Logger, Targets: targets, Notifications: p.cfg.Notifications,
		AttemptsElsewhere: p.attemptsElsewhere,
	})
	return nil
}

// doPush is the do function for push deliveries. It names this node as the caller in traces. Receives go to the given set, which
// this node leads. Requests with receipt handles follow the topic if it has been relocated.
func (p *Service) doPush(ctx context.Context, id api.SetID, req api.Request) (*api.Reply, error) {
	change, _ := req.Call.(*api.ChangeVisibility)
	if change != nil && change.Failure != "" && p.cfg.Meta.Table().SharedLevel() < api.FeatureDeliveryTools {
		return nil, api.ErrUpgradePending // older nodes would show the response to users who may not subscribe
	}
	result, reported := req.By.PushResult()
	req.By = (api.CallerInfo{Node: p.cfg.Self}).Caller()
	if reported {
		req.By = req.By.WithPushResult(result)
	}
	if api.HandlesIn(req.Call) != nil {
		return p.cfg.Router.Follow(ctx, req)
	}
	reply, err := p.cfg.Router.DoHere(ctx, id, req)
	if err != nil || len(reply.Messages) == 0 {
		return reply, err
	}
	table := p.cfg.Meta.Table()
	if p.applied.Load() != table {
		p.Update() // the messages may have been published right after a change of their subscription
	}
	salts := table.Sites().IDSalts
	for i := range reply.Messages {
		reply.Messages[i].Salt = salts.Of(reply.Messages[i].ID)
	}
	return reply, nil
}

// Protocols returns the protocols that subscriptions may use on this node. Mail and SMS need a configured server.
func (p *Service) Protocols() []api.Protocol {
	all := []api.Protocol{api.ProtocolQueue, api.ProtocolHTTP, api.ProtocolFunction}
	if p.cfg.Mail.Addr != "" {
		all = append(all, api.ProtocolMail)
	}
	if p.cfg.SMS.URL != "" {
		all = append(all, api.ProtocolSMS)
	}
	return all
}

// Stop waits up to stopTimeout for deliveries in progress.
func (p *Service) Stop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	p.dispatcher.Close(ctx)
	p.endpoints.Close()
	if p.gateway != nil {
		p.gateway.Close()
	}
}

// OwnAddresses returns the listening addresses of this cluster and of the other site. It omits addresses that are given as host
// names.
func (p *Service) OwnAddresses() (all []netip.AddrPort) {
	for _, l := range p.cfg.Listeners {
		if l == nil {
			continue
		}
		if a, ok := l.Addr().(*net.TCPAddr); ok {
			all = append(all, a.AddrPort())
		}
	}
	for _, s := range p.advertisedAddresses() {
		if a, err := netip.ParseAddrPort(s); err == nil {
			all = append(all, a)
		}
	}
	return all
}

// nodeHosts implements guard.Config.NodeHosts.
func (p *Service) nodeHosts() (hosts []string) {
	for _, address := range p.advertisedAddresses() {
		if host, _, err := net.SplitHostPort(address); err == nil && host != "" {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// advertisedAddresses returns HOST:PORT of each listener of the nodes of both sites. Entries may be empty.
func (p *Service) advertisedAddresses() []string {
	table := p.cfg.Meta.Table()
	sites := table.Sites()
	all := slices.Concat(sites.Other.HTTP, sites.Other.TCP, sites.Other.Addrs)
	for _, o := range table.Nodes() {
		all = append(all, o.HTTP, o.TCP, o.Peer, o.Admin, sites.Addrs[o.ID])
	}
	return all
}

// CheckEndpoint validates an endpoint URL, as far as that is possible without connecting. The error is
// api.ErrEndpointFormat if every node and agent refuses the URL, whatever its settings are.
func (p *Service) CheckEndpoint(url string) error {
	if _, err := guard.Endpoint(url); err != nil {
		return api.ErrEndpointFormat.Because("%s", err.Error())
	}
	return p.endpoints.Check(url)
}

// Run tells the push dispatcher which subscriptions to deliver: those on the sets that this node leads, except
// subscriptions that agents deliver.
func (p *Service) Run() {
	for p.cfg.Context.Err() == nil {
		changed := p.cfg.MetadataChanged()
		p.Update()
		select {
		case <-p.cfg.Context.Done():
		case <-changed:
		case <-p.leadershipChanged:
		}
		clock.Wait(p.cfg.Context, p.cfg.Clock, outletsMinInterval, nil)
	}
}

// Update passes the current subscriptions to the dispatcher. Run calls it soon after each change.
func (p *Service) Update() {
	p.updateMu.Lock()
	defer p.updateMu.Unlock()
	table := p.cfg.Meta.Table()
	defer p.applied.Store(table)
	led := slices.DeleteFunc(table.DataSets(), func(set api.SetID) bool { return p.cfg.Leader(set) != p.cfg.Self })
	if p.listed == nil || !slices.Equal(p.led, led) {
		p.listed, p.led = table, led
		p.dispatcher.Update(p.outletsOf(table.PushSubscriptions()))
		return
	}
	ids := append(table.ChangedResources(p.listed), p.undecrypted...)
	slices.Sort(ids)
	var shards []api.ShardID
	var changed []*api.Subscription
	for _, id := range slices.Compact(ids) {
		shard := api.SubscriptionID(id).Shard()
		shards = append(shards, shard)
		if s := table.SubscriptionByShard(shard); s != nil && s.Protocol != api.ProtocolQueue {
			changed = append(changed, s)
		}
	}
	p.listed = table
	p.dispatcher.UpdateSome(shards, p.outletsOf(changed))
}

// outletsOf selects the push subscriptions that this node delivers, and sets p.undecrypted. The caller holds p.updateMu.
func (p *Service) outletsOf(subscriptions []*api.Subscription) (list []push.Outlet) {
	p.undecrypted = nil
	for _, s := range subscriptions {
		topic := p.listed.TopicByID(s.Topic)
		if s.ByAgent() || topic == nil || !slices.Contains(p.led, topic.Set) {
			continue
		}
		plain, ok := p.cfg.Decrypt(topic.Name, s)
		if !ok {
			p.undecrypted = append(p.undecrypted, api.QueueID(s.ID))
			continue
		}
		list = append(list, push.Outlet{Set: topic.Set, Topic: topic, Subscription: plain, MayWatch: true})
	}
	return list
}

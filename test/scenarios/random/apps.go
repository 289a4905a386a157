package random

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// An application creates queues and topics, uses them through all nodes, and deletes them. It retries during faults.
// Its rules say what must happen. It sends nothing while it waits for a message, so no later request hides a lost
// wake-up. It does not allow for steps that lose data, such as a forced failover.
var applications = map[string]func(*app){
	"workers": (*app).workers, "waiters": (*app).waiters, "sqs-json": (*app).sqsJSON, "groups": (*app).groups,
	"sessions": (*app).sessions, "transactions": (*app).transactions, "reminders": (*app).reminders,
	"redrive": (*app).redrive, "rewind": (*app).rewind, "expiry": (*app).expiry, "cleanup": (*app).cleanup,
	"browse": (*app).browse, "fan-out": (*app).fanOut, "fifo-topic": (*app).fifoTopic, "push": (*app).push,
	"agent": (*app).agent, "bulk": (*app).bulk, "failed": (*app).failed, "coupons": (*app).coupons,
	"new-secret": (*app).newSecret, "give-up-backlog": (*app).giveUpBacklog, "replay": (*app).replay,
	"uneven-backlogs": (*app).unevenBacklogs, "held-replays": (*app).heldReplays,
	"long-pauses": (*app).longPauses, "late-failure": (*app).lateFailure,
	"outbox": (*app).outbox,
	"repair": (*app).repair,
}

func applicationNames() []string { return slices.Sorted(maps.Keys(applications)) }

// The time limits without faults. After a fault, convergenceLimit counts from the step "await-apps".
const (
	deliveryLimit = time.Second     // from a ready message to its waiting consumer or subscriber
	requestLimit  = 5 * time.Second // for a request, with its retries
)

// appsState is what the applications of a run share.
type appsState struct {
	running   sync.WaitGroup
	started   int
	disturbed atomic.Bool  // a step may have delayed requests
	healedAt  atomic.Int64 // when the present "await-apps" began; 0 outside that step
}

type app struct {
	*run
	choice  *rand.Rand // only for the application's first goroutine
	kind    string
	prefix  string   // of its queues and topics
	home    *machine // for clients with other options
	sdks    []*client.Client
	reaches map[*client.Client]*machine // the node of each of sdks
	amazon  []awsclient.Client
	control *adminapi.Client
	sets    []api.SetID
	sent    atomic.Int64
	booked  atomic.Int64 // the acknowledged messages of produce that are in a book
	atEnd   []func()     // run in reverse order
}

// configureForApps allows endpoints on the network in memory, retentions of a few seconds, and small queues.
func configureForApps(o *node.Options) {
	nodetest.AllowLoopback(o)
	o.Limits = api.DefaultLimits()
	o.Limits.MsgRetentionSeconds.Min, o.Limits.MaxTimeToLive.Min = 1, 1
	o.Limits.TopicRetention.Min = 1
	o.Limits.MaxMsgHeapNum.Min = 1
	o.TestServer.InterceptSets = func(sets route.Local) route.Local { return slowWorkers{sets} }
}

// slowWorkers delays the replies from which a node's workers learn whether there is work, as a busy processor does. On
// virtual time, nothing could otherwise happen between such a reply and the worker's reaction.
type slowWorkers struct{ route.Local }

func (s slowWorkers) Start(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	if kind := req.Call.Kind(); kind != api.KindTransferList && kind != api.KindWatch {
		return s.Local.Start(set, req, done)
	}
	return s.Local.Start(set, req, func(reply *api.Reply, err error) {
		time.AfterFunc(rand.N(30*time.Millisecond), func() { done(reply, err) })
	})
}

// beforeStep tells the clients of a step that is not their own.
func (r *run) beforeStep(s step) {
	if !slices.Contains([]string{"use", "await-apps", "wait", "focus", "jitter"}, s.verb) {
		r.apps.disturbed.Store(true)
	}
	if s.verb == "heal" {
		r.expireHeldPurges()
	}
}

// use starts an application. The number decides its choices.
func (r *run) use(args arguments) error {
	return r.startApp(args[0], args.number(1), application(args[0]))
}

func (r *run) startApp(kind string, choice int, program func(*app)) error {
	table := r.sites[0].table()
	if table == nil {
		return errors.New("no node runs")
	}
	r.apps.started++
	a := &app{
		run: r, choice: rand.New(rand.NewPCG(uint64(choice), 0)), kind: kind, home: r.machine("a1"),
		prefix: fmt.Sprintf("app%d-", r.apps.started), control: r.admin(r.sites[0]), sets: table.DataSets(),
		reaches: map[*client.Client]*machine{},
	}
	for _, m := range r.nodes() {
		for _, protocol := range []string{"http", "tcp"} {
			sdk := caller{at: m, protocol: protocol}.sdk()
			a.sdks, a.reaches[sdk] = append(a.sdks, sdk), m
		}
		a.amazon = append(a.amazon, m.aws())
	}
	r.apps.running.Go(func() {
		defer a.end()
		program(a)
		r.count("checked: application "+a.kind, 1)
	})
	return nil
}

func (a *app) end() {
	for _, sdk := range a.sdks {
		defer sdk.Close()
	}
	for _, f := range a.atEnd {
		defer f()
	}
}

// awaitApps heals all faults, and waits until the applications have ended.
func (r *run) awaitApps(arguments) error {
	r.healAll()
	r.apps.healedAt.Store(int64(r.now()))
	r.apps.running.Wait()
	r.apps.healedAt.Store(0)
	return nil
}

func (a *app) sdk() *client.Client             { return a.sdks[rand.N(len(a.sdks))] }
func (a *app) queue(name string) *client.Queue { return a.sdk().Queue(name) }
func (a *app) topic(name string) *client.Topic { return a.sdk().Topic(name) }

func (a *app) connect(options ...client.Option) *client.Client {
	return a.platform.sdkClient(a.home, options...)
}

// expect reports a finding unless ok is true.
func (a *app) expect(ok bool, rule string, details ...any) {
	if !ok {
		a.report(finding{a.kind + ": " + rule, strings.TrimSpace(a.prefix + " " + fmt.Sprintln(details...))})
	}
}

func (a *app) overdue(began, limit time.Duration) bool {
	if !a.apps.disturbed.Load() {
		return a.now() > began+limit
	}
	healed := time.Duration(a.apps.healedAt.Load())
	return healed != 0 && a.now() > max(began, healed)+a.limits.convergence
}

// eventually repeats an attempt until it succeeds. If that takes too long, it reports a finding and ends the goroutine.
func (a *app) eventually(rule string, limit time.Duration, attempt func() error) {
	for began := a.now(); ; <-time.After(20*time.Millisecond + (a.now()-began)/10) {
		err := attempt()
		if err == nil {
			if a.apps.disturbed.Load() && a.now() > began+limit {
				a.exempt("an application may be served late after a fault")
			}
			a.log("    %s %s: %s", a.prefix, a.kind, rule)
			return
		}
		if a.overdue(began, limit) {
			a.expect(false, rule, "not after", a.now()-began, err)
			runtime.Goexit()
		}
	}
}

// must retries a request that is safe to repeat. The errors in repeated say that an earlier attempt has succeeded.
func (a *app) must(rule string, request func(context.Context) error, repeated ...error) {
	unknown := false
	a.eventually(rule, requestLimit, func() error {
		err := request(a.context())
		if unknown && slices.ContainsFunc(repeated, func(e error) bool { return errors.Is(err, e) }) {
			return nil
		}
		if err != nil {
			a.log("    %s %s: %s: failed: %v", a.prefix, a.kind, rule, err)
		}
		unknown = unknown || !hadNoEffect(err)
		return err
	})
}

// once is must for a request that is not safe to repeat. The application ends if a fault leaves the outcome unknown.
func (a *app) once(rule string, request func(context.Context) error) {
	a.must(rule, func(ctx context.Context) error {
		err := request(ctx)
		if err != nil && !hadNoEffect(err) {
			a.expect(a.apps.disturbed.Load(), rule, err)
			a.exempt("an application ended early, because the outcome of a request is unknown")
			a.count(exemptMessages, int(a.booked.Load()))
			runtime.Goexit()
		}
		return err
	})
}

// get is must for a request with a result.
func get[T any](a *app, rule string, request func(context.Context) (T, error)) (result T) {
	a.must(rule, func(ctx context.Context) (err error) {
		result, err = request(ctx)
		return err
	})
	return result
}

func errorOf[T any](_ T, err error) error { return err }

// inBackground repeats f until stop is called or the application ends.
func (a *app) inBackground(f func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var loop sync.WaitGroup
	loop.Go(func() {
		for ctx.Err() == nil {
			request, cancel := context.WithTimeout(ctx, longPoll+requestTimeout)
			if err := f(request); err != nil && ctx.Err() == nil {
				a.log("    %s %s: %v", a.prefix, a.kind, err)
				<-time.After(200 * time.Millisecond)
			}
			cancel()
		}
	})
	stop = func() {
		cancel()
		loop.Wait()
	}
	a.atEnd = append(a.atEnd, stop)
	return stop
}

// newQueue creates a queue that is deleted when the application ends. Half of them get several shards.
func (a *app) newQueue(name string, settings client.Settings) string {
	return a.newQueueWithShards(name, settings, 1+a.choice.IntN(2))
}

func (a *app) newQueueWithShards(name string, settings client.Settings, shards int) string {
	name, settings.VisibilityTimeout = a.prefix+name, new(lock)
	split := len(a.sets) > 1 && shards > 1
	if split && settings.FIFO != nil {
		settings.Shards, settings.DedupPerGroup = &shards, new(true)
	}
	a.createQueue(name, settings)
	a.atEnd = append(a.atEnd, func() { a.deleteQueue(name) })
	if split && settings.FIFO == nil {
		a.changePlacement(adminapi.PlacementChange{Name: name, Do: "split", Shards: shards})
	}
	return name
}

func (a *app) createQueue(name string, settings client.Settings) {
	a.must("a queue is created", func(ctx context.Context) error {
		return errorOf(a.sdk().CreateQueue(ctx, name, settings))
	}, client.ErrQueueExists)
}

func (a *app) deleteQueue(name string) {
	a.must("a queue is deleted", func(ctx context.Context) error {
		return a.sdk().DeleteQueue(ctx, name)
	}, client.ErrQueueNotExist)
}

// maybeMove may start to move a queue or topic to another set.
func (a *app) maybeMove(subject adminapi.Subject) {
	if to := a.sets[a.choice.IntN(len(a.sets))]; a.choice.IntN(3) == 0 {
		change := adminapi.PlacementChange{Subject: subject, Do: "move", To: []api.SetID{to}}
		if !subject.Topic {
			change.Method = []string{"sealing", "copying"}[a.choice.IntN(2)]
		}
		a.changePlacement(change)
	}
}

// changePlacement may be refused, like an operator's step.
func (a *app) changePlacement(change adminapi.PlacementChange) {
	_, err := adminapi.ChangePlacement.Call(a.context(), a.control, &change)
	for tries := 0; err != nil && adminapi.CodeOf(err) == adminapi.CodeBusy && tries < 30; tries++ {
		<-time.After(100 * time.Millisecond) // a new queue or topic cannot move until its shards are open
		_, err = adminapi.ChangePlacement.Call(a.context(), a.control, &change)
	}
	a.log("    %s %s: %v", change.Do, change.Name, err)
	<-time.After(rand.N(200 * time.Millisecond))
}

// useApplications puts an episode before the others, in which applications run, half of the time with a fault.
func (g *generator) useApplications(seed uint64) {
	first := 0
	for first < len(g.steps) && g.steps[first].verb == "jitter" {
		first++
	}
	later := slices.Clone(g.steps[first:])
	g.steps = g.steps[:first]
	const perRun = 2 // in turn, so that a few consecutive seeds use all applications
	names := applicationNames()
	for i := range uint64(perRun) {
		g.add("use", names[(seed*perRun+i)%uint64(len(names))], 1+g.IntN(1000))
	}
	g.add("use", g.oneOf([]string{"waiters", g.oneOf(names), g.oneOf(names)}), 1+g.IntN(1000))
	if g.chance(50) {
		g.add("wait", fmt.Sprint(1+g.IntN(1200), "ms"))
		site := g.site()
		switch node := g.node(site); g.IntN(3) {
		case 0:
			g.add(g.pick("crash crash silence hang-disk restart"), node)
		case 1:
			g.add("crash", g.oneOf([]string{node, site}))
		default:
			g.linkFault(node, g.site())
		}
		g.add("wait", g.pick("100ms 2s 4s"))
	}
	g.add("await-apps")
	g.steps = append(g.steps, later...)
}

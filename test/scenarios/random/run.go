package random

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/oidc"
	"github.com/opencmq/cmq/internal/iam/oidc/oidctest"
	"github.com/opencmq/cmq/internal/sim/check"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// requestTimeout is how long clients and the operator wait for a response. A node gives up earlier.
const requestTimeout = 8 * time.Second

// run is one execution of a script. Its fields belong to the goroutine that executes the steps, unless noted.
type run struct {
	t         *testing.T
	platform  platform
	limits    limits
	verbs     map[string]verb
	began     time.Time
	sites     []*site // without a site that was unlinked
	witness   *machine
	arbiter   *nodetest.Witness
	issuer    oidc.Config
	resources []*resource
	faults    []fault // since the last "heal"
	fullDisks []fullDisk
	crashing  atomic.Bool  // a node is losing its disk, so it may report a failure
	events    atomic.Int64 // changes before and after each step that may disturb a request
	sitesState
	apps appsState
	timeline

	initialLevel             api.ClusterLevel
	packetJitter, syncJitter time.Duration
	backupDir                string             // of the last complete backup
	otherQueues              []adminapi.Subject // the script does not name them, but they switch sites with its resources
	backupBegan              time.Duration
	probesBegan              time.Duration
	survivors                []string // the topics that have their first subscription at the end

	foreground, background sync.WaitGroup // client steps

	mu       sync.Mutex // for the fields below
	lastTime time.Duration
	history  check.History
	result
}

type result struct {
	findings []finding
	counts   map[string]int // of steps, checks and exemptions
}

// finding is a violation of a rule.
type finding struct {
	rule string
	text string
}

func (f finding) String() string { return f.rule + ": " + f.text }

// execute runs a script on new nodes, on virtual time.
func execute(t *testing.T, s script) result {
	r := newRun(s.initialLevel(), virtualLimits, verbs)
	r.platform = virtual{r}
	synctest.Test(t, func(t *testing.T) {
		r.t, r.began = t, time.Now()
		t.Cleanup(func() { <-time.After(time.Minute) }) // a request at a crashed node ends only with its timeout
		r.issuer = oidctest.New(t).FileConfig("corp")
		r.startMachines(s)
		r.createResources(s)
		watched := map[*nodetest.Node]bool{}
		r.executeAndCheck(s, func(next step) {
			r.watchNewNodes(s, watched)
			r.execute(next)
		})
		r.count("virtual seconds", int(r.now().Seconds()))
	})
	return r.result
}

func newRun(level api.ClusterLevel, l limits, verbs map[string]verb) *run {
	return &run{initialLevel: level, limits: l, verbs: verbs, counts: map[string]int{}}
}

// executeAndCheck passes each step to execute, heals all faults, and checks the rules.
func (r *run) executeAndCheck(s script, execute func(step)) {
	subscriptions := r.subscriptionIDs()
	for _, step := range s.steps {
		execute(step)
	}
	r.foreground.Wait()
	_ = r.awaitApps(nil)
	r.background.Wait()
	<-time.After(r.limits.heldRequests) // requests that the faults have held arrive before the queues are emptied
	r.checkConvergence()
	r.mustConverge("backup and encryption records", r.checkProtections)
	r.findSurvivors(subscriptions)
	r.checkHistory()
}

func (r *run) execute(s step) {
	v := r.verbs[s.verb]
	if v.client == nil {
		r.foreground.Wait()
		r.beforeStep(s)
		r.maybeBeginTrouble(s)
		if s.verb != "wait" && s.verb != "busy" {
			r.events.Add(1)
			defer r.events.Add(1)
		}
		r.ended(s, v.run(r, s.args))
		return
	}
	c := caller{r, r.resource(s.args[0]), r.machine(s.args[1]), "http"}
	if s.mark == inBackground {
		r.background.Go(func() { r.ended(s, c.call(s)) })
		return
	}
	previous, done := c.res.lastStep, make(chan struct{})
	c.res.lastStep = done
	r.foreground.Go(func() {
		defer close(done)
		if previous != nil {
			<-previous
		}
		r.ended(s, c.call(s))
	})
}

func (r *run) ended(s step, err error) {
	r.log("%v: %v", s, err)
	if err == nil {
		r.count("step "+s.verb, 1)
		return
	}
	r.count("step "+s.verb+", refused", 1)
	if s.mark == mustSucceed {
		r.report(finding{rule: "script", text: fmt.Sprintf("%v: %v", s, err)})
	}
}

func (r *run) log(format string, args ...any) {
	if os.Getenv("CMQ_RANDOM_LOG") != "" {
		fmt.Fprintf(r.t.Output(), "%8.3f %s\n", r.now().Seconds(), fmt.Sprintf(format, args...))
	}
}

// now returns the time since the start. Many events share an instant of virtual time, so it adds nanoseconds to keep
// their order.
func (r *run) now() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastTime = max(r.lastTime+1, time.Since(r.began))
	return r.lastTime
}

func (r *run) count(what string, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts[what] += n
}

// exempt counts a case to which a rule does not apply.
func (r *run) exempt(reason string) { r.count("exemption: "+reason, 1) }

func (r *run) report(f finding) {
	r.log("%v", f)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.findings = append(r.findings, f)
}

// context returns the context for one request.
func (r *run) context() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	r.t.Cleanup(cancel)
	return ctx
}

func (r *run) wait(a arguments) error {
	<-time.After(a.duration(0))
	return nil
}

// within repeats an attempt until it succeeds or the time is over, and returns its last error.
func within(limit time.Duration, attempt func() error) error {
	began := time.Now()
	for {
		err := attempt()
		if err == nil || time.Since(began) >= limit {
			return err
		}
		<-time.After(200*time.Millisecond + time.Since(began)/10)
	}
}

// concurrently calls f for all items at once, so that their waits overlap.
func concurrently[T any](items []T, f func(T)) {
	var group sync.WaitGroup
	for _, item := range items {
		group.Go(func() { f(item) })
	}
	group.Wait()
}

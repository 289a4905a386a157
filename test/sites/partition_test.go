//go:build linux && faults

package sites

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/cluster"
)

// partitionCase describes how two running sites lose contact, and what the operators then do.
type partitionCase struct {
	name              string
	linkStaysUp       bool    // the link between the sites is not partitioned
	isolated          place   // this site cannot reach the witness
	frozen            place   // this site's processes are frozen until the failover is over
	forcers           []place // the sites that force a failover, at the same time
	falseConfirmation bool    // the operators falsely confirm that the other site is stopped
}

// control is a case without a witness, in which queues get two owners. It shows that the test would detect that.
var control = partitionCase{name: "no witness, B forces with a false confirmation", forcers: []place{placeB}, falseConfirmation: true}

var partitionCases = []partitionCase{
	{name: "B forces", forcers: []place{placeB}},
	{name: "both force", forcers: []place{placeA, placeB}},
	{name: "A is frozen, B forces", frozen: placeA, forcers: []place{placeB}},
	{name: "A forces", forcers: []place{placeA}},
	{name: "A is without the witness, B forces", isolated: placeA, forcers: []place{placeB}},
	{name: "B is without the witness and forces", isolated: placeB, forcers: []place{placeB}},
	{name: "B is without the witness, both force", isolated: placeB, forcers: []place{placeA, placeB}},
	{name: "B is frozen and without the witness, A forces", frozen: placeB, isolated: placeB, forcers: []place{placeA}},
	{name: "A is frozen behind a sound link, B forces", linkStaysUp: true, frozen: placeA, forcers: []place{placeB}},
	{name: "both force over a sound link", linkStaysUp: true, forcers: []place{placeA, placeB}},
}

// partitionScene is two sites with a witness. Each site is active for half of the queues.
type partitionScene struct {
	n      *network
	sites  map[place]*site
	queues map[place][]string
	all    []string
	j      *journal
}

// TestNeverTwoOwners has producers at both sites for all queues. A message's id shows which site acknowledged it. In the order of a
// queue's acknowledgements, the site may change only to a site that has forced a failover, and at most once to each.
// The order leaves out replies that a freeze has delayed: see freeze.delayed.
func TestNeverTwoOwners(t *testing.T) {
	if !isolated(t) {
		return
	}
	n := newNetwork(t, placeA, placeB, placeW)
	a, b := startPair(t, n, nodesOfSite(t, 3))
	all := names(2, asyncQueues, syncQueues, degradeQueues)
	p := &partitionScene{n, map[place]*site{placeA: a, placeB: b}, map[place][]string{placeA: all[:3], placeB: all[3:]}, all, newJournal()}
	a.create(time.Minute, all...)
	a.awaitInSync(len(all), waitTimeout)
	require.NotEmpty(t, p.runCase(t, control), "two owners are not noticed")
	startWitness(t, n, a)
	first, twice := cluster.Size(t, "CMQ_E2E_FIRST_PARTING", 0), 0
	for i := range cluster.Size(t, "CMQ_E2E_PARTINGS", 3) {
		found := p.runCase(t, partitionCases[(first+i)%len(partitionCases)])
		for queue, history := range found {
			t.Errorf("%s had two owners at a time: %s", queue, history)
		}
		twice += len(found)
	}
	atMost(t, "queues with two owners at a time", twice, 0)
	p.j.drain(a, all)
	p.j.exactlyOnce(t)
}

func startWitness(t *testing.T, n *network, of *site) {
	dir, addr := t.TempDir(), placeW.addr(1)+":7675"
	command := n.spaces[placeW].Enter(binary, "witness", "--addr", addr, "--data-dir", dir)
	background(t, exec.Command(command[0], command[1:]...))
	await(t, waitTimeout, func() error {
		_, err := of.Try(t.Context(), "site", "witness", addr, "--code-file", filepath.Join(dir, "code"))
		return err
	})
}

// runCase runs one case, and describes the changes of owner for each queue that had two owners at a time.
func (p *partitionScene) runCase(t *testing.T, how partitionCase) map[string]string {
	a, b, twice := p.sites[placeA], p.sites[placeB], map[string]string{}
	p.share()
	began, producers := time.Now(), p.j.produce(t, 50*len(p.all), 256, p.all, a, b)
	cluster.Elapse(time.Second)
	p.wires(how, p.n.partition)
	frozen := p.freeze(how.frozen)
	var took []place
	waited := timed(func() { took = p.forceFailover(t, how) })
	forced := time.Now()
	cluster.Elapse(time.Second)
	frozen.resume()
	cluster.Elapse(3 * time.Second)
	afterFailover := p.j.since(forced).filter((*message).confirmed)
	p.wires(how, p.n.heal)
	healed := timed(func() { a.awaitInSync(len(p.all), waitTimeout) })
	cluster.Elapse(time.Second)
	producers.stop()

	confirmed, pauses := p.j.since(began).filter((*message).confirmed), []time.Duration(nil)
	delayed, ordered := confirmed.filter(frozen.delayed), slices.DeleteFunc(slices.Clone(confirmed), frozen.delayed)
	for home, queues := range p.queues {
		for _, queue := range queues {
			of := func(m *message) bool { return m.queue == queue }
			history := ordered.filter(of)
			owners, between := ownersOf(history)
			pauses = append(pauses, between...)
			if !p.mayOwn(owners, home, took) {
				twice[queue] = fmt.Sprintf("sites %v in the case %q%v%s", owners, how.name, frozen, changesOf(history))
			}
			if len(took) == 1 && queue != p.queues[took[0]][1] { // that queue waits for the other site
				assert.NotEmpty(t, afterFailover.filter(of), "%s: %s is not served after the switch", how.name, queue)
			}
		}
	}
	if len(delayed) > 0 {
		t.Logf("%s: the freeze has delayed %d acknowledgements", how.name, len(delayed))
		missing := delayed.filter((*message).sync, onlyAtOldSite(a))
		requireNone(t, "acknowledged by a synchronous queue, but missing at the new site", missing)
	}
	brought := cluster.Ask[struct{ Messages int }](a.Cluster, "site", "reconcile", "--restore")[0].Messages
	t.Logf("%s: %v took over, after %v; %d changes of owner, with at least %v between two; in step %v after the healing; %d confirmed, %d brought",
		how.name, took, brief(waited), len(pauses), brief(quantile(pauses, 0)), brief(healed), len(confirmed), brought)
	return twice
}

// share makes each site the active one for its queues.
func (p *partitionScene) share() {
	for _, at := range []place{placeA, placeB} {
		command := []string{"site", "switch", "--to", p.sites[at].name()}
		for _, queue := range p.queues[at] {
			command = append(command, "--queue", queue)
		}
		p.sites[at].awaitInSync(len(p.all), waitTimeout)
		p.sites[at].Run(command...)
	}
	p.sites[placeA].awaitInSync(len(p.all), waitTimeout)
}

func (p *partitionScene) wires(how partitionCase, do func(a, b place)) {
	if !how.linkStaysUp {
		do(placeA, placeB)
	}
	if how.isolated != 0 {
		do(how.isolated, placeW)
	}
}

// freeze is a period in which no process of a site runs.
type freeze struct {
	site     *site     // nil: the case freezes no site
	from, to time.Time // no thread runs between these times
}

// freeze stops the processes at a place, if there is one, and waits until they have stopped.
func (p *partitionScene) freeze(at place) *freeze {
	if at == 0 {
		return &freeze{}
	}
	s := p.sites[at]
	s.signal(syscall.SIGSTOP) // first, because Freeze would stop the nodes one by one
	for _, n := range s.Nodes {
		s.Freeze(n)
	}
	return &freeze{site: s, from: time.Now()}
}

func (f *freeze) resume() {
	if f.site != nil {
		f.to = time.Now()
		f.site.signal(syscall.SIGCONT)
	}
}

// delayed reports whether the frozen site acknowledged a send that began before the freeze, and the reply arrived after
// it. A node can be frozen between the last check of its fence and the write to the socket, so the arrival of such a
// reply does not show when the site was the owner (invariant 1 in internal/site/DESIGN.md).
//
// A client cannot tell this from a reply that has skipped the last check. TestFenceAppliesToRequestsInFlight in package
// engine tests that check.
func (f *freeze) delayed(m *message) bool {
	return f.site != nil && m.site() == f.site.number && m.started.Before(f.from) && m.answered.After(f.to)
}

func (f *freeze) String() string {
	if f.site == nil {
		return ""
	}
	return fmt.Sprintf(", with %s frozen from %s to %s", f.site.name(), f.from.Format(micros), f.to.Format(micros))
}

// micros is a time format that shows the order of replies.
const micros = "15:04:05.000000"

// onlyAtOldSite returns a predicate that tells from the reconciliation report whether the new site lacks a message.
func onlyAtOldSite(s *site) func(*message) bool {
	ids := map[string]bool{}
	for _, entry := range exported(s) {
		if entry.Kind == api.OnlyAtOldSite {
			ids[entry.ID.String()] = true
		}
	}
	return func(m *message) bool { return ids[m.id] }
}

// refusal matches the error message of a failed command.
var refusal = regexp.MustCompile(`"message": ?".*"`)

// forceFailover forces a failover at each site in how.forcers, and returns the places where it succeeded. A site that cannot reach
// the witness must refuse. Of two simultaneous failovers, one may be refused.
func (p *partitionScene) forceFailover(t *testing.T, how partitionCase) (took []place) {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	errs := make([]error, len(how.forcers))
	var operators sync.WaitGroup
	for i, at := range how.forcers {
		operators.Go(func() {
			_, errs[i] = p.sites[at].Try(ctx, "site", "switch", "--to", p.sites[at].name(), "--force", "--yes", fmt.Sprint("--old-site-is-stopped=", how.falseConfirmation))
		})
	}
	operators.Wait()
	require.NoError(t, ctx.Err(), "%s: %v", how.name, errs)
	for i, at := range how.forcers {
		if errs[i] == nil {
			took = append(took, at)
		} else {
			t.Logf("%s: refused at %v: %s", how.name, at, refusal.FindString(errs[i].Error()))
		}
	}
	assert.NotContains(t, took, how.isolated, "%s: it has taken over without the witness", how.name)
	if !slices.Equal(how.forcers, []place{how.isolated}) {
		assert.NotEmpty(t, took, "%s: %v", how.name, errs)
	}
	return took
}

// ownersOf lists the sites that acknowledged messages, in the order of the responses, with one entry for each run from the same
// site. between has the pauses between the runs.
func ownersOf(confirmed messages) (owners []int, between []time.Duration) {
	slices.SortFunc(confirmed, func(a, b *message) int { return a.answered.Compare(b.answered) })
	for i, m := range confirmed {
		if i == 0 {
			owners = []int{m.site()}
		} else if before := confirmed[i-1]; m.site() != before.site() {
			owners, between = append(owners, m.site()), append(between, m.answered.Sub(before.answered))
		}
	}
	return owners, between
}

// changesOf prints the messages before and after the first changes of owner. ownersOf must have sorted the messages.
func changesOf(confirmed messages) string {
	const maxChanges = 10
	describe := func(m *message) string {
		return fmt.Sprintf("site %d acknowledged %s as %s: sent %s, answered %s",
			m.site(), m.key, m.id, m.started.Format(micros), m.answered.Format(micros))
	}
	var changes []string
	for i := 1; i < len(confirmed) && len(changes) < maxChanges; i++ {
		if before, m := confirmed[i-1], confirmed[i]; m.site() != before.site() {
			changes = append(changes, fmt.Sprintf("\n%s\n  then %s", describe(before), describe(m)))
		}
	}
	return strings.Join(changes, "")
}

// mayOwn reports whether a sequence of owners is allowed for a queue: first its home site, and then each site that failed over, at
// most once.
func (p *partitionScene) mayOwn(owners []int, home place, took []place) bool {
	var may []int
	for _, at := range took {
		may = append(may, p.sites[at].number)
	}
	if len(owners) == 0 || owners[0] != p.sites[home].number {
		return false
	}
	return len(owners)-1 <= len(may) && !slices.ContainsFunc(owners[1:], func(site int) bool { return !slices.Contains(may, site) })
}

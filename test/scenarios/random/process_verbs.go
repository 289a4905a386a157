//go:build soak && unix

package random

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/cluster"
)

// sameVerbs run the same code as on virtual time. So do all verbs of clients.
var sameVerbs = strings.Fields(`focus busy crash wake start heal settle restart encrypt report-backup backup restore
	recover replace-disk replace-node await-copies await-merge replicas revoke block narrow-rule switch failover go-on
	link unlink check-available check-fenced check-revoked use await-apps`)

// processVerbs have their usual meaning, and need other code for it.
var processVerbs = map[string]func(*processes, arguments) error{
	"wait": (*processes).waitLonger, "suspend": (*processes).suspendAll,
	"finalize": (*processes).upgradeAndFinalize, "relocate": (*processes).relocateWithLoad,
}

// limitation says why real processes cannot run a step as it is written.
type limitation struct {
	reason  string
	instead func(*processes, arguments) error // nil: the step is skipped
}

const (
	needsFilter = "a packet filter needs root; the relay separates sites, and other machines are suspended"
	needsShaper = "traffic shaping needs root"
	needsDisk   = "the nodes share one real disk"
	needsMemory = "no setting gives a process so little memory"
)

// limitations has all other verbs, and the applications that cannot run. The output counts each use.
var limitations = map[string]limitation{
	"cut":         {needsFilter, separate(linkHolds)},
	"cut-one-way": {needsFilter, separate(linkHolds)},
	"stall":       {needsFilter, separate(linkHolds)},
	"reject":      {needsFilter, separate(linkRejects)},
	"silence":     {"a packet filter needs root; the machines are suspended", (*processes).suspendAll},
	"hang-disk":   {needsDisk + "; the node is suspended", (*processes).suspendAll},
	"damage-disk": {"the step edits a simulated disk; the node is killed and started", (*processes).killAndStart},

	"jitter":           {reason: "real links and disks have latencies of their own"},
	"narrow":           {reason: needsShaper},
	"latency":          {reason: needsShaper},
	"lag":              {reason: "only a hook inside the node can delay one service of the link"},
	"shift-clock":      {reason: "the nodes share one real clock"},
	"slow-disk":        {reason: needsDisk},
	"fill-disk":        {reason: needsDisk},
	"nearly-fill-disk": {reason: needsDisk},
	"await-leave":      {reason: "no disk is full"},
	"limit-memory":     {reason: needsMemory},
	"starve-memory":    {reason: needsMemory},
	"fill-memory":      {reason: needsMemory},
	"fill-due-times":   {reason: needsMemory},
	"await-move":       {reason: "the application busy-topic does not run"},
	"use busy-topic":   {reason: "a cluster with the last release gathers no queues"},
	"use held-replays": {reason: "no setting allows a queue of 20 messages"},
	"use long-pauses":  {reason: "no setting allows a retention of six seconds"},
	"use late-failure": {reason: "no setting allows a retention of six seconds"},
	"use expiry":       {reason: "no setting allows a retention of two seconds"},

	"use busy-sns-topic": {reason: "a cluster with the last release gathers no queues of SNS"},
}

// requireVerbsClassified fails for a new verb, even if no script of this batch has it.
func requireVerbsClassified(t *testing.T) {
	listed := slices.Concat(sameVerbs, slices.Collect(maps.Keys(processVerbs)))
	for name := range limitations {
		if !strings.HasPrefix(name, "use ") {
			listed = append(listed, name)
		}
	}
	ofClient := func(name string) bool { return verbs[name].client != nil }
	wanted := slices.DeleteFunc(slices.Collect(maps.Keys(verbs)), ofClient)
	require.ElementsMatch(t, wanted, listed, "each verb must be in exactly one table of process_verbs.go")
}

func (p *processes) verbTable() map[string]verb {
	table := maps.Clone(verbs)
	for name := range verbs {
		f := processVerbs[name]
		if f == nil {
			f = limitations[name].instead
		}
		if f != nil {
			table[name] = verb{run: func(_ *run, a arguments) error { return f(p, a) }}
		}
	}
	return table
}

func (p *processes) executeOrSkip(s step) {
	name := s.verb
	if name == "use" {
		name += " " + s.args[0]
	}
	switch l, limited := limitations[name]; {
	case limited && l.instead == nil:
		p.foreground.Wait()
		p.count(fmt.Sprintf("skipped %s: %s", name, l.reason), 1)
		return
	case limited:
		p.count(fmt.Sprintf("replaced %s: %s", name, l.reason), 1)
	case slices.Contains(undoing, name):
		p.foreground.Wait()
		p.interruptSteadyLoad()
	}
	began := time.Now()
	p.execute(s)
	if name == "check-available" || name == "check-revoked" {
		const minFault = 4 * time.Second // longer than an election and a lease
		cluster.Elapse(minFault - time.Since(began))
	}
}

// waitLonger extends a wait just above transitTime to the longer limit, so the next step excuses no earlier message.
func (p *processes) waitLonger(a arguments) error {
	d := a.duration(0)
	if d > transitTime && d < 2*transitTime {
		d += p.limits.transit - transitTime
	}
	cluster.Elapse(d)
	return nil
}

func (p *processes) suspendAll(a arguments) error {
	for _, m := range p.machines(a[0]) {
		p.freeze(m)
		p.faults = append(p.faults, fault{machines: []*machine{m}, wake: func() { p.thaw(m) }})
	}
	return nil
}

// separate returns a step that breaks the link between two sites. For any other link, it suspends one end.
func separate(state linkState) func(*processes, arguments) error {
	return func(p *processes, a arguments) error {
		switch ends := a[0] + " " + a[1]; {
		case len(p.sites) > 1 && (ends == "a b" || ends == "b a"):
			p.link.set(state)
			p.faults = append(p.faults, fault{machines: p.machines("a"), others: p.machines("b")})
			return nil
		case a[1] == "w":
			return p.suspendAll(a[1:])
		}
		return p.suspendAll(a)
	}
}

func (p *processes) killAndStart(a arguments) error { return errors.Join(p.crash(a), p.start(a)) }

// upgradeAndFinalize heals all faults, and gives every node the new program. The finalization must then succeed.
func (p *processes) upgradeAndFinalize(a arguments) error {
	p.expireHeldPurges()
	p.healAll()
	for _, m := range p.machines(a[0]) {
		p.upgrade(m)
	}
	p.mustConverge("finalization", func() error { return p.finalize(a) })
	return nil
}

// relocateWithLoad relocates the queue of the steady load in the same way as the script's resource.
func (p *processes) relocateWithLoad(a arguments) error {
	err := p.relocate(a)
	if p.relocateSubject(p.steady.queue, adminapi.Subject{Name: p.steady.queue}, p.site(a[1]), a[2]) == nil {
		p.count("relocations of the steady load", 1)
	}
	return err
}

//go:build linux && faults

package sites

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/cluster"
)

// disaster records one destruction of the active site, as seen by the clients and by the replication lag gauge.
type disaster struct {
	began   time.Time // start of the load
	sampled time.Time // when the gauge was read
	forced  time.Time // when the failover was ordered; the old site was already dead, so later responses are from the new site
	gauge   int
	old     int // number of the destroyed site
}

// totals sums up the outcomes of all disasters.
type totals struct {
	confirmed           int
	syncLost, asyncLost int
	bound               int // sum of the gauges, plus the messages acknowledged after each reading
	aboveGauge          int // disasters that lost more than the gauge showed
	unlisted, untrue    int
	lines               map[api.DiscrepancyKind]int
	forcing             []time.Duration
}

// disasterScene is a pair of sites whose active site is destroyed repeatedly.
type disasterScene struct {
	t               *testing.T
	n               *network
	active, standby *site
	numbers         int // site numbers used so far
	j               *journal
	*totals
}

// The prompt queues are consumed at once. In the sluggish queues, messages wait and then stay locked for a while.
var (
	promptQueues   = []string{asyncQueues + "prompt", syncQueues + "prompt"}
	sluggishQueues = []string{asyncQueues + "sluggish", syncQueues + "sluggish"}
	disasterQueues = slices.Concat(promptQueues, sluggishQueues)
)

// TestDisasters kills the active site at a random moment under load, usually shortly after its link has failed. The other site takes
// over in a forced failover. Every fourth time the disks are lost too, and a new site is linked. Otherwise the old site comes back,
// and the messages that only it had are restored. Every second time the queues fail back; otherwise the sites have swapped roles.
func TestDisasters(t *testing.T) {
	if !isolated(t) {
		return
	}
	n, all, sum := newNetwork(t, placeA, placeB), cluster.Size(t, "CMQ_E2E_DISASTERS", 4), &totals{lines: map[api.DiscrepancyKind]int{}}
	for done := 0; done < all && !t.Failed(); {
		t.Run(fmt.Sprint("from-", done+1), func(t *testing.T) {
			s := &disasterScene{t: t, n: n, numbers: 2, j: newJournal(), totals: sum}
			s.active, s.standby = startPair(t, n, nodesOfSite(t, 3))
			s.active.create(2*time.Second, disasterQueues...)
			for ; done < all && s.numbers < int(api.LastSite) && !t.Failed(); done++ {
				s.round(done + 1)
			}
			s.j.requireGenuine(t)
		})
	}
	t.Logf("%d messages confirmed; the forced switch takes: %s\nlines of the lists: %v", sum.confirmed, spread(sum.forcing), sum.lines)
	atMost(t, "lost by synchronous queues", sum.syncLost, 0)
	atMost(t, "never came to the other site from asynchronous queues", sum.asyncLost, sum.bound)
	atMost(t, "disasters that took more than the gauge said", sum.aboveGauge, 0)
	atMost(t, "losses and repetitions that are not in the list", sum.unlisted, 0)
	atMost(t, "lines that are not true", sum.untrue, 0)
}

func (s *disasterScene) round(number int) {
	old, survivor, withDisks := s.active, s.standby, number%4 == 0
	survivor.awaitInSync(len(disasterQueues), waitTimeout)
	d := &disaster{began: time.Now(), old: old.number}
	producers := s.j.produce(s.t, cluster.Size(s.t, "CMQ_E2E_RATE", 400), 1024, disasterQueues, old, survivor)
	doomed, spared := s.consumers(old), s.consumers(survivor)
	s.destroy(d)
	cluster.Elapse(100 * time.Millisecond) // lets the killed site's last responses arrive
	for _, l := range doomed {
		l.abort()
	}
	d.forced = time.Now()
	s.forcing = append(s.forcing, timed(func() {
		survivor.Run("site", "switch", "--to", survivor.name(), "--force", "--old-site-is-stopped", "--yes")
	}))
	s.n.awaitSilence(old.place)
	s.n.heal(placeA, placeB)
	if !withDisks {
		old.restart()
	}
	cluster.Elapse(500 * time.Millisecond)
	producers.abort()
	spared = append(spared, s.j.consume(s.t, 0, sluggishQueues, survivor))
	survivor.awaitEmpty(disasterQueues, waitTimeout)

	var v verdict
	if withDisks {
		v = s.rebuild(d)
	} else {
		v = s.reconcile(d)
	}
	for _, l := range spared {
		l.stop()
	}
	s.count(d, &v, fmt.Sprintf("%d: %s at %v, disks gone: %v, %v", number, old.name(), old.place, withDisks, brief(time.Since(d.began))))
	if number%2 == 1 {
		survivor.Run("site", "return")
	} else {
		s.active, s.standby = survivor, s.active
	}
}

func (s *disasterScene) consumers(at *site) []*load {
	return []*load{s.j.consume(s.t, 0, promptQueues, at), s.j.consume(s.t, 400*time.Millisecond, sluggishQueues, at)}
}

// destroy reads the active site's lag gauge and then kills the site.
func (s *disasterScene) destroy(d *disaster) {
	cluster.Elapse(time.Second + rand.N(time.Second))
	if rand.N(4) > 0 {
		s.n.partition(placeA, placeB)
		cluster.Elapse(rand.N(time.Second))
	}
	d.sampled = time.Now()
	d.gauge = s.active.lag()
	cluster.Elapse(rand.N(20 * time.Millisecond))
	s.active.KillAll()
}

// reconcile waits for the reconciliation report of the returned site, checks it, and resolves its entries. Afterwards no message may
// be missing.
func (s *disasterScene) reconcile(d *disaster) verdict {
	survivor := s.standby
	survivor.awaitInSync(len(disasterQueues), waitTimeout)
	v := d.checkReport(s.j.since(d.began), exported(survivor))
	survivor.Run("site", "reconcile", "--restore")
	survivor.awaitEmpty(disasterQueues, waitTimeout)
	survivor.Run("site", "reconcile", "--dismiss", "--all")
	requireNone(s.t, "missing after --restore", s.j.since(d.began).filter((*message).confirmed, d.unfinished))
	return v
}

// rebuild checks the reconciliation result that is available without the old site, and links a new site in its place.
func (s *disasterScene) rebuild(d *disaster) verdict {
	survivor := s.standby
	for _, n := range s.active.Nodes {
		require.NoError(s.t, os.RemoveAll(n.Dir))
	}
	v := d.checkIntervals(s.j.since(d.began), survivor)
	survivor.Run("site", "unlink", "--yes")
	s.numbers++
	s.active = startSite(s.t, s.n, s.active.place, s.numbers, len(survivor.Nodes))
	survivor.Link(s.active.Cluster)
	return v
}

// count adds a disaster to the totals.
func (s *disasterScene) count(d *disaster, v *verdict, title string) {
	confirmed := s.j.since(d.began).filter((*message).confirmed)
	since := len(confirmed.filter((*message).async, d.byOldSite, func(m *message) bool { return m.answered.After(d.sampled) }))
	syncLost, asyncLost := v.missing.filter((*message).sync), len(v.missing.filter((*message).async))
	s.t.Logf("%s: %d confirmed; never came: %d sync, %d async (gauge %d, and %d confirmed after it); list: %v", title, len(confirmed), len(syncLost), asyncLost, d.gauge, since, v.lines)
	requireNone(s.t, "lost by a synchronous queue", syncLost)
	requireNone(s.t, "lost or repeated, and not in the list", v.unlisted)
	for _, line := range v.untrue[:min(len(v.untrue), 5)] {
		s.t.Errorf("not true, one of %d: %s", len(v.untrue), line)
	}
	s.confirmed += len(confirmed)
	s.syncLost += len(syncLost)
	s.asyncLost += asyncLost
	s.bound += d.gauge + since
	if asyncLost > d.gauge+since {
		s.aboveGauge++
	}
	s.unlisted += len(v.unlisted)
	s.untrue += len(v.untrue)
	for kind, n := range v.lines {
		s.lines[kind] += n
	}
}

package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/test/support/tier"
)

func TestStandbyNeedsNoMoreSpaceThanTheActiveSite(t *testing.T) {
	for name, c := range map[string]struct {
		mode   api.SiteMode
		outage bool
		hit    string
	}{
		"asynchronous":    {api.SiteAsync, false, "messages borrowed to spread"},
		"synchronous":     {api.SiteWait, false, "messages borrowed to spread"},
		"after an outage": {api.SiteAsync, true, "messages borrowed to stage"},
	} {
		t.Run(name, func(t *testing.T) {
			var worlds []*world
			cfg := Config{Steps: 8000, Nodes: 1, Sites: true}
			runScenario(t, cfg, tier.Size(1, 10), func(w *world, happened func()) bool {
				w.knobs.fanOut = true
				w.knobs.fanOutAwaitsLink = false
				w.knobs.relocates = false
				w.knobs.pageRanges = 0 // tiny pages make the seeds begin far apart
				w.when(func() bool { return true }, func() {
					for _, q := range w.pair.units {
						w.pair.setMode(q, c.mode)
					}
				})
				count := func() {
					worlds = append(worlds, w)
					happened()
				}
				w.when(func() bool { return w.pair.pendingWork() == "" }, func() {
					if !c.outage {
						count()
						return
					}
					(&fault{w: w, name: "linkcut"}).cutWAN(w.sites, time.Hour) // until the load ends
					w.when(func() bool { return slices.ContainsFunc(w.fanOut.subscriptions, mirrorLags) }, func() {
						w.home().nodes[0].kill(vfs.KillProcess, "crash") // the next leaders have no changes to send
						count()
					})
				})
				return !w.knobs.operations && w.knobs.level == api.NewestLevel
			})
			for _, w := range worlds {
				require.NotZero(t, w.stats.hits["bytes of standbys compared"], "seed %d", w.cfg.Seed)
				require.NotZero(t, w.stats.hits[c.hit], "seed %d", w.cfg.Seed)
			}
		})
	}
}

// mirrorLags reports whether the mirror of a subscription's queue lacks several messages, which no consumer deletes.
func mirrorLags(sub *subscription) bool {
	w := sub.to.w
	sides := w.pair.historyOf(sub.to).sides
	return sub.to.noConsumers && sides[w.home()].Position.Messages > sides[w.home().other].Position.Messages+5
}

// Each message is delivered once, by the final drain. Some were sent at the other site.
func TestFIFOQueueCountsAsManyBytesOutAsInAfterTwoSwitchovers(t *testing.T) {
	var switched []*queue
	cfg := Config{Steps: 6000, Nodes: 1, Sites: true}
	runScenario(t, cfg, tier.Size(1, 5), func(w *world, happened func()) bool {
		w.knobs.relocates = false
		w.knobs.clears = false
		var q *queue
		activeAt := func(s *site) func() bool {
			return func() bool { return q != nil && w.pair.serves(s, q) && w.pair.pendingSwitch() == nil }
		}
		switchTo := func(s *site, then func()) {
			var request func()
			request = func() {
				if w.phase == loading && !w.pair.serves(s, q) {
					w.pair.requestSwitch(s, failover.SwitchRequest{To: s.id, Only: []api.QueueID{q.unit}})
					w.after(time.Second, request)
				}
			}
			w.after(time.Second, request)
			w.when(activeAt(s), then)
		}
		w.when(func() bool { return w.pair.linked }, func() {
			q = w.addQueue("ledger", w.home().setIDs()[0])
			q.noConsumers = true
			q.attrs.Groups.FIFO = true
			q.attrs.Groups.MaxGroups = groupsPerQueue
			q.attrs.Site = api.SitePolicy{Home: w.home().id, Mode: api.SiteWait}
			w.pair.openLinked(q, 9000)
			switchTo(w.home().other, func() {
				switchTo(w.home(), func() {
					switched = append(switched, q)
					happened()
				})
			})
		})
		return !w.knobs.operations && w.knobs.groups
	})
	for _, q := range switched {
		var sum api.Counts
		for _, n := range q.w.nodes {
			for _, p := range n.replicas {
				_, list := p.m.Broker().Meters(0)
				api.ReadMetered(list, func(one *api.Metered) {
					if one.Shard.Queue() == q.id {
						sum.Add(&one.Counts)
					}
				})
			}
		}
		require.NotZero(t, sum.In)
		require.Equal(t, sum.In, sum.Out, "seed %d", q.w.cfg.Seed)
		require.Equal(t, sum.InBytes, sum.OutBytes, "seed %d", q.w.cfg.Seed)
	}
}

// pendingSwitch returns a site that has a switch in progress, or nil.
func (p *sitePair) pendingSwitch() *site {
	i := slices.IndexFunc(p.w.sites, func(s *site) bool { return s.metadata.table().Sites().Switch.InProgress() })
	if i < 0 {
		return nil
	}
	return p.w.sites[i]
}

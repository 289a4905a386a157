package replay

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// pair is two sites of one node each. Its world sends the requests to the site at which the topic is active.
type pair struct {
	*world
	t       *testing.T
	standby *nodetest.Cluster
}

// startPair creates the topic at site 1, and does not link the sites yet.
func startPair(t *testing.T) *pair {
	shortLease := func(o *node.Options) { o.LeaseTerm = time.Second }
	w := &world{Cluster: nodetest.StartSite(t, 1, 1, shortLease, nodetest.AllowLoopback)}
	_, err := w.router().CreateTopic(w.Context(), owner, topic, api.TopicSettings{RewindSeconds: seconds(time.Hour)})
	require.NoError(t, err)
	return &pair{w, t, nodetest.StartSite(t, 2, 1, shortLease, nodetest.AllowLoopback)}
}

func (p *pair) link() {
	nodetest.LinkSites(p.t, p.Node(1), p.standby.Node(1))
	p.awaitMirrors()
}

// awaitMirrors waits until the standby has all that the active site has.
func (p *pair) awaitMirrors() {
	p.t.Helper()
	status := func(c *nodetest.Cluster, unit api.ShardID, ofTopic bool) (s api.MirrorStatus) {
		call := &api.MirrorControl{Step: api.MirrorGetStatus, Topic: ofTopic}
		if reply, err := c.Node(1).Router.Here(c.Context(), api.Request{Shard: unit, Call: call}); err == nil {
			s, _ = api.ReadPayload[api.MirrorStatus](reply.Payload)
		}
		return s
	}
	for _, u := range p.Node(1).Meta.Table().Units() {
		nodetest.Await(p.t, func() bool {
			mirror := status(p.standby, u.Shard, u.Topic)
			return mirror.Role == api.MirrorStandby && mirror.Position == status(p.Cluster, u.Shard, u.Topic).Position
		})
	}
}

func (p *pair) switchOver() {
	p.Node(1).MustSwitch(p.t, adminapi.SwitchChange{To: p.standby.Node(1).Options.SiteName}, p.Node(1))
	p.Cluster, p.standby = p.standby, p.Cluster
	p.awaitMirrors()
}

// failOver runs unreplicated at the active site while the link is paused, promotes the standby, and waits for the report.
func (p *pair) failOver(unreplicated func()) {
	p.awaitMirrors()
	p.Node(1).MustChangeLink(p.t, adminapi.LinkChange{Do: adminapi.Pause})
	unreplicated()
	p.Cluster, p.standby = p.standby, p.Cluster
	n := p.Node(1)
	n.MustSwitch(p.t, adminapi.SwitchChange{To: n.Options.SiteName, Force: true, OperatorConfirmed: true}, n)
	n.MustChangeLink(p.t, adminapi.LinkChange{Do: adminapi.Resume})
	p.awaitMirrors()
}

// report returns the entries of the topic and its subscriptions, as "KIND SUBSCRIPTION BODY" or "KIND SUBSCRIPTION xCOUNT".
func (p *pair) report() (lines []string) {
	ctx := api.WithActor(p.Context(), api.Actor{Account: api.Operators, Address: "127.0.0.1:1"})
	for from := new(api.Position); from != nil; {
		answer, err := p.Node(1).Site.Reports.Reconcile(ctx, &adminapi.Reconcile{Entries: &api.Reconcile{From: *from, Bodies: true}})
		require.NoError(p.t, err)
		for _, e := range answer.Page.Entries {
			what := string(e.Body)
			if e.Count > 0 {
				what = fmt.Sprint("x", e.Count)
			}
			if e.Topic != "" {
				require.Zero(p.t, e.Due)
				lines = append(lines, fmt.Sprintf("%s %s %s", e.Kind, e.Subscription, what))
			}
		}
		from = answer.Page.Next
	}
	return lines
}

func TestReplayContinuesAtTheOtherSiteAfter(t *testing.T) {
	for name, interrupt := range map[string]func(*pair){
		"a switchover": (*pair).switchOver,
		"a forced failover": func(p *pair) {
			p.failOver(func() {})
		},
		"a failback and an unlink": func(p *pair) {
			p.failOver(func() {})
			p.switchOver()
			p.Node(1).MustChangeLink(p.t, adminapi.LinkChange{Do: adminapi.Unlink})
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				p := startPair(t)
				p.link()
				want := p.beginPausedReplay()
				p.awaitMirrors()
				interrupt(p)
				p.finishReplay(want)
			})
		})
	}
}

func TestLinkCarriesARunningReplay(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := startPair(t)
		want := p.beginPausedReplay()
		p.link()
		p.switchOver()
		p.finishReplay(want)
	})
}

func TestLinkCarriesATopicThatHasOnlyAWindow(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := startPair(t)
		p.publish(3)
		p.link()
		p.publish(2)
		p.switchOver()
		p.publish(1)
		require.EqualValues(t, 6, p.keptMessages())

		p.setTopic(api.TopicSettings{RewindSeconds: seconds(0)})
		p.setTopic(api.TopicSettings{RewindSeconds: seconds(time.Hour)})
		p.publish(4)
		p.failOver(func() {})
		require.EqualValues(t, 4, p.keptMessages())
	})
}

func TestReportOmitsTheCopiesOfAReplay(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := startPair(t)
		p.link()
		want := p.beginPausedReplay()
		p.failOver(func() {
			p.publish(2)
			p.setSubscription("shop", api.SubscriptionSettings{Paused: new(false)})
			p.awaitFinished("shop")
			mark()
		})
		lines := p.report()
		require.Len(t, lines, 20+2, "only the messages that have waited behind the replay")
		require.Equal(t, []string{"done-there shop ", "done-there shop "}, lines[20:])
		p.finishReplay(want)
	})
}

// The messages behind a replay get their transfer numbers late, so the two sites give them different ones.
func TestQueueThatIsAheadOfThePromotedTopicMissesNothing(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := startPair(t)
		p.link()
		want := p.beginPausedReplay()
		onlyQueue := adminapi.SwitchChange{To: "site-2", Only: []adminapi.Subject{{Name: "shop"}}}
		p.Node(1).MustSwitch(t, onlyQueue, p.Node(1))
		shop := (&world{Cluster: p.standby}).consume("shop", nil)
		heal := nodetest.Lag(p.standby.Machines(1), link.Replication, time.Hour)
		p.setSubscription("shop", api.SubscriptionSettings{Paused: new(false)})
		shop.await(len(want))
		p.Stop(1)
		heal()

		p.Cluster = p.standby
		p.Node(1).MustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true, OperatorConfirmed: true}, p.Node(1))
		last := p.publish(1)
		p.awaitFinished("shop")
		nodetest.Await(t, func() bool { return slices.Contains(bodiesOf(shop.all()), last[0]) })
		got := bodiesOf(shop.all())
		require.Greater(t, len(got), len(want)+1, "the new site has continued the replay")
		slices.Sort(got)
		require.Equal(t, slices.Sorted(slices.Values(slices.Concat(want, last))), slices.Compact(got))
	})
}

func TestReportListsEachPublishOnce(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := startPair(t)
		p.link()
		working, paused := p.endpoint(nil), p.endpoint(nil)
		working.settings.Tags = &[]string{"done"}
		paused.settings.Tags = &[]string{"waits"}
		paused.settings.Paused = new(true)
		p.subscribe("working", working.settings)
		p.subscribe("paused", paused.settings)
		from := mark()
		replicated := p.publish(1, "unwanted")
		var waits, unwanted []string
		p.failOver(func() {
			p.publish(1, "done")
			waits = p.publish(1, "waits")
			unwanted = p.publish(2, "unwanted")
			working.await(1)
		})
		published := time.Now()
		require.ElementsMatch(t, []string{
			"done-there working ", "only-there paused " + waits[0], "only-there  " + unwanted[0], "only-there  " + unwanted[1],
		}, p.report())

		mark()
		onlyThere := adminapi.ReportQuery{Kinds: []api.DiscrepancyKind{api.OnlyAtOldSite}}
		restore := &adminapi.SettleUncertain{Settle: api.Restored, ReportQuery: onlyThere}
		page, err := p.Node(1).Site.Reports.SettleUncertain(p.Context(), restore)
		require.NoError(t, err)
		require.EqualValues(t, 3, page.Done)
		late := p.endpoint(nil)
		late.settings.Tags = &[]string{"unwanted"}
		late.settings.ReplayFrom = new(from.UnixMilli())
		p.subscribe("late", late.settings)
		got := late.await(3)
		require.ElementsMatch(t, slices.Concat(replicated, unwanted), bodiesOf(got))
		for _, d := range got {
			require.LessOrEqual(t, d.Published, published.Unix())
		}
	})
}

package node

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// workOfLinkedSites returns the work of two idle sites, and of some pages. The sites have n queues, topics, push subscriptions and
// expiring keys, and a tenth as many users.
func workOfLinkedSites(t *testing.T, n int) map[string]uint64 {
	// The watches of idle subscriptions are renewed after almost 6 and after 11 minutes.
	const page, settle, idle = 50, 7 * time.Minute, time.Minute
	options := func(o *Options) {
		o.Limits, o.Logger = api.DefaultLimits(), slog.New(slog.DiscardHandler)
		o.Limits.QueuesPerOwner, o.Limits.TopicsPerOwner = n, n
	}
	north, south := startSite(t, 1, options, allowLoopback), startSite(t, 2, options, allowLoopback)
	ctx, a, b := t.Context(), north.nodes[0], south.nodes[0]
	url, requests := snsEndpoint(t, func(string) int { return http.StatusOK })
	last := numberedName(n - 1)
	forEachName(t, n, func(name string) error {
		_, noQueue := a.router.CreateQueue(ctx, "1", name, api.QueueSettings{})
		_, noTopic := a.router.CreateTopic(ctx, "1", name, api.TopicSettings{})
		_, noSubscription := a.router.Subscribe(ctx, "1", name, "web", api.SubscriptionSettings{Protocol: new(api.ProtocolHTTP), Endpoint: &url})
		key := api.AccessKey{ID: name, Secret: "secret", Owner: "1", Enabled: true, Expires: time.Now().AddDate(1, 0, 0).UnixMilli()}
		var noUser error
		if strings.HasSuffix(name, "0") {
			key.User = "9" + name[1:]
			noUser = a.meta.ChangeIAM(ctx, &meta.CreateUser{User: api.User{Number: key.User, Account: "1", Name: name, Enabled: true}})
		}
		return cmp.Or(noQueue, noTopic, noSubscription, noUser, a.meta.ChangeIAM(ctx, &meta.AddKey{Key: key}))
	})
	_, err := a.calls().Send(ctx, "1", last, [][]byte{[]byte("m")}, 0)
	require.NoError(t, err)
	linkSites(t, a, b)
	<-time.After(settle)

	work := map[string]uint64{"idle": allocatedBy(func() { <-time.After(idle) })}
	work["idle, keys are in use"] = allocatedBy(func() {
		for range idle / time.Second {
			require.NoError(t, cmp.Or(a.meta.RecordKeyUse(ctx, []string{last}), b.meta.RecordKeyUse(ctx, []string{last})))
			<-time.After(time.Second)
		}
	})
	work["a subscription changes every second"] = allocatedBetweenSnapshots(func(i int) {
		require.NoError(t, a.router.SetSubscriptionAttributes(ctx, "1", last, "web", api.SubscriptionSettings{Rate: new(int64(100 + i))}))
	})
	for site, r := range map[string]calls{"active site": a.calls(), "mirror": b.calls()} {
		work["a page of loads at the "+site] = allocatedBy(func() {
			list, err := r.QueueLoads(ctx, "1", api.LoadQuery{By: "active", Limit: page})
			require.NoError(t, err)
			require.Equal(t, []any{n, page, 0, last, int64(1)}, []any{list.Total, len(list.Queues), list.Unknown, list.Queues[0].Queue.Name, list.Sum.Active})
		})
		work["the count for a backlog quota at the "+site] = allocatedBy(func() {
			messages, incomplete := r.StoredMessages(ctx, []string{"1", "7"})
			require.Equal(t, map[string]int64{"1": 1, "7": 0}, messages)
			require.False(t, incomplete["1"])
		})
	}
	work["the jobs"] = allocatedBy(func() {
		_, err := a.router.Jobs(ctx, "1")
		require.NoError(t, err)
	})
	work["the subscriptions of a dead-letter queue"] = allocatedBy(func() {
		require.Empty(t, a.router.KnownSubscriptionsUsing("1", a.meta.Table().Queue("1", last).ID))
	})
	work["the subscriptions of an agent"] = allocatedBy(func() {
		_, _, err := a.router.AgentSubscriptions(ctx, "1", "agent", api.Presence{})
		require.NoError(t, err)
	})
	publish := func(at *Node) {
		began := time.Now()
		_, err := at.calls().Publish(ctx, "1", last, [][]byte{[]byte("m")}, api.Publication{})
		require.NoError(t, err)
		require.Less(t, nextRequest(t, requests).at.Sub(began), time.Second)
	}
	publish(a)
	work["a scrape"] = allocatedBy(func() { require.Contains(t, scrapeText(t, north), `cmq_topic_published_total{topic="`+last+`"} 1`) })
	work["a scrape without new traffic"] = allocatedBy(func() {
		require.Contains(t, scrapeText(t, north), `cmq_topic_published_total{topic="`+last+`"} 1`)
	})

	// Without the other site, its queues are unknown and not empty.
	north.stop(0)
	list, err := b.router.QueueLoads(ctx, "1", api.LoadQuery{Limit: page})
	require.NoError(t, err)
	require.Equal(t, n, list.Unknown)
	return work
}

// It does not run in parallel, because it counts the allocations of the whole process.
func TestWorkOfLinkedSitesDoesNotGrowWithTheirResources(t *testing.T) {
	const fewOfEach = api.MaxSelectedShards + 100
	var few, many map[string]uint64
	synctest.Test(t, func(t *testing.T) { few = workOfLinkedSites(t, fewOfEach) })
	synctest.Test(t, func(t *testing.T) { many = workOfLinkedSites(t, 2*fewOfEach) })
	for what := range few {
		t.Logf("%s: %d bytes, and %d with twice the resources", what, few[what], many[what])
		assert.LessOrEqual(t, many[what], few[what]*6/5+4096, what)
	}
}

func TestIdleSubscriptionIsDeliveredAtOnceAtEitherSite(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		north, south := startSite(t, 1, allowLoopback), startSite(t, 2, allowLoopback)
		ctx, a, b := t.Context(), north.nodes[0], south.nodes[0]
		linkSites(t, a, b)
		url, requests := snsEndpoint(t, func(string) int { return http.StatusOK })
		_, err := a.router.CreateTopic(ctx, "1", "news", api.TopicSettings{})
		require.NoError(t, err)
		_, err = a.router.Subscribe(ctx, "1", "news", "web", api.SubscriptionSettings{Protocol: new(api.ProtocolHTTP), Endpoint: &url})
		require.NoError(t, err)
		for _, sites := range [][2]*Node{{a, b}, {b, a}} {
			from, to := sites[0], sites[1]
			<-time.After(45 * time.Second) // the workers of both sites have just begun a watch
			to.mustSwitch(t, adminapi.SwitchChange{To: fmt.Sprint("site-", to.opt.Site)}, from)
			for _, pause := range []time.Duration{0, 25 * time.Second} {
				<-time.After(pause)
				began := time.Now()
				_, err = to.calls().Publish(ctx, "1", "news", [][]byte{[]byte("m")}, api.Publication{})
				require.NoError(t, err)
				require.Less(t, nextRequest(t, requests).at.Sub(began), time.Second)
			}
		}
	})
}

// It does not run in parallel, because it counts the allocations of the whole process.
func TestIdleSubscriptionsDoNotPollWhileTheirTopicIsStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const subscriptions = 100
		silent := func(o *Options) { o.Limits, o.Logger = api.DefaultLimits(), slog.New(slog.DiscardHandler) }
		north, south := startSite(t, 1, silent, allowLoopback), startSite(t, 2, silent, allowLoopback)
		ctx, a := t.Context(), north.nodes[0]
		linkSites(t, a, south.nodes[0])
		url, requests := snsEndpoint(t, func(string) int { return http.StatusOK })
		_, err := a.router.CreateTopic(ctx, "1", "news", api.TopicSettings{SiteMode: new(api.SiteWait)})
		require.NoError(t, err)
		stalledMinute := func() uint64 {
			<-time.After(time.Minute)
			south.stop(0)
			<-time.After(7 * time.Minute)
			_, err := a.calls().Publish(ctx, "1", "news", [][]byte{[]byte("m")}, api.Publication{})
			require.ErrorIs(t, err, api.ErrSiteDown)
			defer south.startAgain()
			return allocatedBy(func() { <-time.After(time.Minute) })
		}
		subscribe := func(name string) error {
			_, err := a.router.Subscribe(ctx, "1", "news", name, api.SubscriptionSettings{Protocol: new(api.ProtocolHTTP), Endpoint: &url})
			return err
		}
		require.NoError(t, subscribe("first"))
		one := stalledMinute()
		<-time.After(time.Minute)
		forEachName(t, subscriptions-1, subscribe)
		many := stalledMinute()
		t.Logf("%d bytes with one subscription, and %d with %d", one, many, subscriptions)
		require.Less(t, many, one*3/2)

		<-time.After(time.Minute)
		began := time.Now()
		_, err = a.calls().Publish(ctx, "1", "news", [][]byte{[]byte("m")}, api.Publication{})
		require.NoError(t, err)
		for range subscriptions {
			require.Less(t, nextRequest(t, requests).at.Sub(began), time.Second)
		}
	})
}

package messages

import (
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/doctor"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// awaitAlarm waits until the rule has an alarm, and returns it.
func (c snsTopic) awaitAlarm(rule string) (found api.Alarm) {
	require.Eventually(c.T, func() bool {
		list, _ := c.Node(1).Monitoring.Monitor.Alarms(nodetest.Context(c.T), "")
		i := slices.IndexFunc(list, func(a api.Alarm) bool { return a.Rule == rule })
		if i >= 0 {
			found = list[i]
		}
		return i >= 0
	}, time.Minute, 100*time.Millisecond)
	return found
}

func sampleEverySecond(o *node.Options) { o.Monitor.Interval = time.Second }

func TestDeliveryOutsidePushAllowWaitsAndRaisesAnAlarm(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{}, sampleEverySecond)
		_, err := c.Node(1).Router.Subscribe(nodetest.Context(t), "1", "news", "hook", fixture.ToHTTP(newReceiver(t).URL))
		require.NoError(t, err)
		c.publish("a", api.MessageAttributes{})

		require.Equal(t, "news/hook", c.awaitAlarm("delivery-blocked").Name)
		reports, err := doctor.Running(nodetest.Context(t), c.Node(1).AdminClient(), false, nil, time.Now())
		require.NoError(t, err)
		require.True(t, slices.ContainsFunc(reports[0].Findings, func(f doctor.Finding) bool {
			return f.Level == doctor.Warning && strings.HasSuffix(f.What, "blocks the deliveries of 1 subscription")
		}), "%v", reports)
		s, waiting, err := c.Node(1).Router.SubscriptionAttributes(nodetest.Context(t), "1", "news", "hook")
		require.NoError(t, err)
		require.Equal(t, []any{int64(1), true, "refused"}, []any{waiting, s.Push.Status.Blocked, s.Push.Status.LastError})
	})
}

func TestDeadLettersKeepTheErrorOfTheirLastAttempt(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{}, nodetest.AllowLoopback)
		hook := nodetest.NewHTTPServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			status, _ := strconv.Atoi(string(body))
			w.WriteHeader(status)
		}))
		t.Cleanup(hook.Close)
		c.createQueue("dead", api.QueueSettings{})
		_, err := c.Node(1).Router.Subscribe(nodetest.Context(t), "1", "news", "hook", fixture.ToHTTP(hook.URL, func(s *api.SubscriptionSettings) {
			s.DeadLetter, s.Strategy, s.Format = new("dead"), new(api.BackoffRetry), new(api.FormatSimplified)
		}))
		require.NoError(t, err)
		c.publish("503", api.MessageAttributes{})
		c.publish("404", api.MessageAttributes{})
		require.Eventually(t, func() bool {
			_, status, err := c.Node(1).Router.QueueAttributes(nodetest.Context(t), "1", "dead")
			return err == nil && status.Active == 2
		}, 5*time.Minute, time.Second)
		for range 2 {
			m := c.next("dead")
			require.Equal(t, []any{api.CauseReceives, "status " + string(m.Body)}, []any{m.Source.Cause, m.Source.Why})
		}
	})
}

func TestBackupIsAuditedBeforeItReadsData(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		n := startSNSTopic(t, api.TopicSettings{}, fixture.KeepAudit).Node(1)
		for range 2 { // the request is empty, so the leader returns no data
			_, err := adminapi.ReadReplica.CallWithQuery(nodetest.Context(t), n.AdminClient(), url.Values{"set": {"0"}, "who": {"7"}}, new([]byte))
			require.Error(t, err)
		}
		fixture.RequireAuditedOnce(t, n, "CreateBackup")
	})
}

func TestDeletingAQueueOrSubscriptionIsTracedAsADiscard(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{})
		router := c.Node(1).Router
		c.subscribeQueue("billing", api.FormatSNSRaw)
		delivered := c.publish("a", api.MessageAttributes{}).IDs[0]
		require.Eventually(t, func() bool { // the subscription keeps its copy until the queue has confirmed the arrival
			_, backlog, err := router.SubscriptionAttributes(nodetest.Context(t), "1", "news", "billing")
			return err == nil && backlog == 0
		}, time.Minute, 10*time.Millisecond)
		c.pauseSubscription("billing")
		waiting := c.publish("b", api.MessageAttributes{}).IDs[0]
		require.NoError(t, router.DeleteQueue(nodetest.Context(t), "1", "billing"))
		require.NoError(t, router.Unsubscribe(nodetest.Context(t), "1", "news", "billing"))
		require.NoError(t, router.DeleteTopic(nodetest.Context(t), "1", "news")) // the account now uses no set

		for _, id := range []api.MsgID{delivered, waiting} {
			trace, err := router.Trace(nodetest.Context(t), "1", id)
			require.NoError(t, err)
			require.Len(t, trace.Steps, 1)
			last := trace.Steps[0]
			require.Equal(t, []any{api.StepDropped, "owner-deleted", api.StateDropped}, []any{last.Kind, last.Text, trace.Copies[0].State})
			trace, err = router.Trace(nodetest.Context(t), "2", id)
			require.NoError(t, err)
			require.Empty(t, trace.Steps, "another account")
		}
	})
}

func TestUsageAndAuditNameTheDestinationOfASubscription(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{}, fixture.KeepAudit, func(o *node.Options) { o.KeepUsage = time.Hour })
		c.subscribeQueue("billing", api.FormatSNSRaw)
		c.publish("a", api.MessageAttributes{})
		c.next("billing")
		admin := c.Node(1).AdminClient()
		check := func(auditRecords int) {
			rows := fixture.MustGet(t, admin, adminapi.GetUsage, "").Rows
			i := slices.IndexFunc(rows, func(r adminapi.UsageRow) bool { return r.Subscription != "" })
			require.Equal(t, "queue billing", rows[i].Destination)
			records := fixture.MustGet(t, admin, adminapi.ListAuditRecords, "search=news/billing").Records
			require.Len(t, records, auditRecords)
			for _, r := range records {
				require.Equal(t, "queue billing", r.Destination, r.Action)
			}
		}
		check(1)
		require.NoError(t, c.Node(1).Router.Unsubscribe(nodetest.Context(t), "1", "news", "billing"))
		check(2)
	})
}

func TestDiscardIsTracedInASetThatTheAccountNoLongerUses(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, queues := startThreeSetCluster(t), []string{"a", "b", "c"}
		router := m.Node(1).Router
		for _, name := range queues {
			m.create(name, api.QueueSettings{})
		}
		m.topicForwardingTo(queues...)
		published := mustAsk(t, m.Node(1), "news", &api.Publish{Bodies: [][]byte{[]byte("x")}}).IDs[0]
		for _, name := range queues {
			require.Eventually(t, func() bool { return m.counts(name).Active == 1 }, nodetest.StepTimeout, 10*time.Millisecond)
		}
		discards := func(id api.MsgID) int {
			trace, err := router.Trace(m.Context(), "1", id)
			require.NoError(t, err)
			return len(slices.DeleteFunc(trace.Steps, func(s api.Step) bool { return s.Kind != api.StepDropped }))
		}
		for i, name := range queues {
			require.NoError(t, router.DeleteQueue(m.Context(), "1", name))
			require.Equal(t, i+1, discards(published), "the other copies do not end the search")
		}

		moved := m.create("moved", api.QueueSettings{})
		for m.layout(moved).Shards[0].Set != m.layout(meta.Subject{Owner: "1", Name: "news", Topic: true}).Shards[0].Set {
			m.relocate(moved, api.Copying, 1)
		}
		sent := m.put("moved", "x")
		m.relocate(moved, api.Copying, 1)
		require.Zero(t, discards(sent), "a move is no discard")
		require.NoError(t, router.DeleteQueue(m.Context(), "1", "moved"))
		require.Equal(t, 1, discards(sent), "the topic's set has only the earlier steps")
	})
}

package replay

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/doctor"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestWindowCountsForTheQuotaAndAsStorage(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 3, time.Hour, func(o *node.Options) { o.KeepUsage = time.Hour })
		stored := func() int64 {
			messages, incomplete := w.router().StoredMessages(w.Context(), []string{owner})
			require.False(t, incomplete[owner])
			return messages[owner]
		}
		w.publish(10)
		require.EqualValues(t, 10, stored())
		<-time.After(time.Minute)
		var usage api.Counts
		for _, row := range fixture.MustGet(t, w.Admin(1), adminapi.GetUsage, "").Rows {
			require.Equal(t, topic, row.Topic)
			usage.Add(&row.Counts)
		}
		require.EqualValues(t, 10, usage.In)
		require.InEpsilon(t, 60*usage.InBytes, usage.ByteSeconds, 0.1)

		w.moveTopic()
		require.EqualValues(t, 10, stored())
		w.setTopic(api.TopicSettings{RewindSeconds: seconds(0)})
		require.Zero(t, stored())
	})
}

// alarms returns the subjects of the active alarms, as "RULE SCOPE".
func (w *world) alarms() (list []string) {
	for _, a := range fixture.MustGet(w.T, w.Admin(1), adminapi.ListAlarms, "").Active {
		list = append(list, fmt.Sprint(a.Rule, " ", a.Scope))
	}
	return list
}

func (w *world) alarmAbove(name string, metric api.Metric, threshold float64) {
	scopes := []api.Scope{api.ScopeAccount, api.ScopeSubscription}
	rule := api.AlarmRule{Name: name, Scopes: scopes, Metric: metric, Threshold: threshold}
	_, err := adminapi.ChangeAlarms.Call(w.Context(), w.Admin(1), &adminapi.AlarmChange{Do: adminapi.PutRule, Rule: rule})
	require.NoError(w.T, err)
}

func TestWindowIsNoBacklog(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 1, 2*time.Minute)
		w.alarmAbove("many", api.MetricActive, 1)
		w.alarmAbove("old", api.MetricOldest, 1)
		w.publish(777)
		<-time.After(time.Minute)
		require.Empty(t, w.alarms())
		loads, err := w.router().TopicLoads(w.Context(), []*api.Topic{w.record()})
		require.NoError(t, err)
		require.Zero(t, loads[0].Messages())
		response, err := nodetest.HTTPClient().Get("http://" + w.Machine(1).Addr.Admin + "/metrics")
		require.NoError(t, err)
		defer response.Body.Close()
		metrics, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.NotRegexp(t, `(?m)^cmq_\w*(messages|backlog)(\{.*\})? 777$`, string(metrics))
		reply, err := w.router().Do(w.Context(), w.record().Set, api.Request{Call: &api.ListLoads{Changed: true}})
		require.NoError(t, err)
		api.ReadLoads(reply.Loads, func(_ api.ShardID, l *api.Load) { require.Zero(t, l.Messages()) })

		<-time.After(2 * time.Minute)
		require.Zero(t, w.keptMessages())
		require.Empty(t, w.alarms())
	})
}

func TestHeldMessagesAreABacklog(t *testing.T) {
	forEachSubscriber(t, func(t *testing.T, kind subscriber) {
		w := start(t, 1, time.Hour)
		from := mark()
		w.publish(longHistory)
		shop := kind.newSink(w, "shop")
		shop.settings.Paused = new(true)
		shop.settings.ReplayFrom = new(from.UnixMilli())
		w.subscribe("shop", shop.settings)
		mark()
		copies := w.status("shop").Replay.Accepted
		w.publish(20)
		<-time.After(time.Minute)
		loads, err := w.router().TopicLoads(w.Context(), []*api.Topic{w.record()})
		require.NoError(t, err)
		require.Equal(t, copies+20, loads[0].Messages())
		require.GreaterOrEqual(t, loads[0].Oldest, time.Minute.Milliseconds())
	})
}

func (w *world) findings() string {
	view, err := doctor.Cluster(w.Context(), w.Admin(1))
	require.NoError(w.T, err)
	var text strings.Builder
	for _, f := range view.Findings {
		fmt.Fprintln(&text, f.What, f.Do)
	}
	return text.String()
}

func TestShorterWindowFreesAFullDiskAndTheReplayContinues(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const reserve = 16 << 20
		w := start(t, 1, time.Hour, func(o *node.Options) {
			o.Storage.SoftFree = reserve
			o.Storage.HardFree = reserve / 4
		})
		disk := w.Machine(1).Disk
		large := &api.Publish{Bodies: slices.Repeat([][]byte{bytes.Repeat([]byte("x"), 60<<10)}, 8)}
		for range 40 {
			require.NoError(t, w.call(large))
		}
		<-time.After(5 * time.Minute)
		from := mark()
		want := w.publish(30)
		disk.SetBudget(disk.Used() + reserve*3/4)
		require.Eventually(t, func() bool {
			return strings.Contains(w.findings(), "cmq topic set events --rewind 0s")
		}, time.Minute, time.Second)
		require.Regexp(t, `the rewind window of topic events \(account \w+\) keeps about 1\d.* messages: 350`, w.findings())
		require.ErrorIs(t, w.call(large), api.ErrDiskFull)

		late := w.endpoint(nil)
		late.settings.ReplayFrom = new(from.UnixMilli())
		w.subscribe("late", late.settings)
		<-time.After(10 * time.Second)
		require.Equal(t, api.ReplayAwaitsDiskSpace, w.status("late").Replay.WaitsFor)
		require.Empty(t, late.all())

		w.setTopic(api.TopicSettings{RewindSeconds: seconds(5 * time.Minute)})
		require.ElementsMatch(t, want, bodiesOf(late.await(30)))
		require.NoError(t, w.call(large))
	})
}

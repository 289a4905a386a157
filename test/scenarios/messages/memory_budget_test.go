package messages

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/doctor"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// Only node 3 has a limit, of 700 ids. It leads at most one of the queues, so other leaders must act on its reports.
func TestOperatorsSeeTheMemoryFillAndOnlyItsUsersAreRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3, nodetest.Quiet, func(o *node.Options) {
			if o.ID == 3 {
				o.Memory = 200_000
			}
		})
		c.AwaitNewestLevel()
		ctx, sdk, next := t.Context(), c.CMQ(1, client.WithRetries(0)), 0
		for _, name := range []string{"ids", "a", "b", "c"} {
			_, err := sdk.CreateQueue(ctx, name, client.Settings{DedupWindow: new(time.Hour), DedupByContent: new(true)})
			require.NoError(t, err)
		}
		send := func(queue string, n int) error {
			var bodies []string
			for range n {
				next++
				bodies = append(bodies, strconv.Itoa(next))
			}
			_, err := sdk.Queue(queue).BatchSend(ctx, bodies, 0)
			return err
		}
		alarmFires := func() bool {
			return slices.ContainsFunc(c.Node(1).Meta.Table().Alarms(), func(a *api.Alarm) bool { return a.Rule == "memory-filling" })
		}
		for range 50 {
			require.NoError(t, send("ids", 10))
		}
		require.Eventually(t, alarmFires, time.Minute, time.Second, "before any refusal")

		state, err := adminapi.GetState.Call(ctx, c.Admin(3), nil)
		require.NoError(t, err)
		require.Equal(t, &adminapi.MemoryBudget{Budget: 200_000, Limit: 70_000, Used: 50_000, Largest: []adminapi.MemoryUser{
			{Account: api.FirstAccount, Name: "ids", Bytes: 50_000, Mostly: "deduplication ids"},
		}, HolesLimit: 40_000}, state.Memory)
		status := func() *doctor.ClusterView {
			view, err := doctor.Cluster(ctx, c.Admin(3))
			require.NoError(t, err)
			return view
		}
		const advice = "deduplication window of queue ids"
		filling := status()
		require.Contains(t, fmt.Sprint(filling.Unprotected), advice)
		require.NotContains(t, fmt.Sprint(filling.Findings), advice, "a finding would change the exit code")
		admin := c.Admin(3)
		response, err := (&http.Client{Transport: admin.Transport}).Get(admin.URL + "/metrics")
		require.NoError(t, err)
		defer response.Body.Close()
		metrics, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.Contains(t, string(metrics), "cmq_state_memory_bytes 50000\n")
		require.Contains(t, string(metrics), `cmq_state_memory_user_bytes{account="",name="ids",type="queue"} 50000`)

		for range 20 {
			require.NoError(t, send("ids", 10))
		}
		<-time.After(time.Second) // for the report of node 3
		require.ErrorContains(t, send("ids", 1), "shorten its deduplication window")
		full := status()
		require.Contains(t, fmt.Sprint(full.Findings), advice)
		require.NotContains(t, fmt.Sprint(full.Unprotected), advice)
		for _, name := range []string{"a", "b", "c"} {
			require.NoError(t, send(name, 1))
		}

		require.NoError(t, sdk.Queue("ids").SetAttributes(ctx, client.Settings{DedupWindow: new(time.Minute)}))
		require.Eventually(t, func() bool { return !alarmFires() }, 5*time.Minute, time.Second)
		require.NoError(t, send("ids", 1))
	})
}

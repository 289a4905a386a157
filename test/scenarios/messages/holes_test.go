package messages

import (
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
	"github.com/opencmq/cmq/test/support/nodetest"
)

// Only node 3 has a limit, which is reached by 11,000 holes.
func TestJobWaitsForHolesAndAJobWithoutAFilterFreesThem(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3, nodetest.Quiet, func(o *node.Options) {
			if o.ID == 3 {
				o.Memory = 1_320_000
			}
		})
		c.AwaitNewestLevel()
		ctx, sdk := t.Context(), c.CMQ(1)
		_, err := sdk.CreateQueue(ctx, "orders", client.Settings{})
		require.NoError(t, err)
		orders := sdk.Queue("orders")
		for range 1500 {
			_, err = orders.BatchSend(ctx, slices.Repeat([]string{"keep", "drop"}, 8), 0)
			require.NoError(t, err)
		}
		awaitJob := func(reached func(client.Job) bool) (job client.Job) {
			require.Eventually(t, func() bool {
				jobs, err := sdk.Jobs(ctx)
				require.NoError(t, err)
				job = jobs[0]
				return reached(job)
			}, 5*time.Minute, time.Second)
			return job
		}
		admin := c.Admin(3)
		memory := func() *adminapi.MemoryBudget {
			state, err := adminapi.GetState.Call(ctx, admin, nil)
			require.NoError(t, err)
			return state.Memory
		}

		// The rate leaves node 3 the time to report to another leader.
		_, err = orders.DeleteMessages(ctx, client.JobOptions{Which: client.PeekOptions{Word: "drop"}, Rate: 500})
		require.NoError(t, err)
		job := awaitJob(func(j client.Job) bool { return j.WaitReason != "" || j.Over() })
		require.Regexp(t, "^holes, .* cancel the job and move all messages to another queue$", job.WaitReason)
		alarmed := func() bool {
			return slices.ContainsFunc(c.Node(1).Meta.Table().Alarms(), func(a *api.Alarm) bool {
				return a.Rule == "memory-filling"
			})
		}
		require.Eventually(t, alarmed, 20*time.Second, time.Second)
		full := memory()
		require.True(t, full.HolesFull())
		require.Zero(t, full.Percent())
		require.Equal(t, []any{full.Holes, "holes"}, []any{full.Largest[0].Bytes, full.Largest[0].Mostly})
		response, err := (&http.Client{Transport: admin.Transport}).Get(admin.URL + "/metrics")
		require.NoError(t, err)
		defer response.Body.Close()
		metrics, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		for _, name := range []string{"cmq_state_memory_bytes", "cmq_state_memory_holes_bytes"} {
			require.Contains(t, string(metrics), name+" "+strconv.FormatUint(full.Holes, 10)+"\n")
		}

		_, err = orders.CancelJob(ctx, job.ID)
		require.NoError(t, err)
		_, err = sdk.CreateQueue(ctx, "rest", client.Settings{})
		require.NoError(t, err)
		_, err = orders.MoveMessages(ctx, "rest", client.JobOptions{})
		require.NoError(t, err)
		rest := awaitJob(func(j client.Job) bool { return j.Over() })
		require.EqualValues(t, 24_000, job.Moved+rest.Moved)
		require.Eventually(t, func() bool { return memory().Holes == 0 }, time.Minute, time.Second)
		require.Eventually(t, func() bool { return !alarmed() }, 2*time.Minute, time.Second)
	})
}

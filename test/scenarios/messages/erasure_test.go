package messages

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/ops/doctor"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

const eraseDeadline = 16 * time.Second

func withEraseDeadline(t *testing.T) nodetest.Option {
	onDisk := nodetest.OnUnsyncedDisk(t)
	return func(o *node.Options) {
		onDisk(o)
		o.Storage.EraseDeadline, o.Monitor.Interval = eraseDeadline, time.Second
	}
}

// filesWith lists the files of the node that contain the text.
func filesWith(t *testing.T, n *nodetest.Node, text string) (found []string) {
	t.Helper()
	require.NoError(t, filepath.WalkDir(n.Options.DataDir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || strings.HasPrefix(e.Name(), "ballast") {
			return nil
		}
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(text)) { // the node may have removed the file
			found = append(found, path)
		}
		return nil
	}))
	return found
}

// sendMarker sends a random text, and returns it.
func sendMarker(t *testing.T, n *nodetest.Node, queue string) string {
	t.Helper()
	marker := rand.Text()
	_, err := n.Calls().Send(nodetest.Context(t), "1", queue, [][]byte{[]byte(marker)}, 0)
	require.NoError(t, err)
	return marker
}

func receiveOne(t *testing.T, n *nodetest.Node, queue string) []api.Handle {
	t.Helper()
	got, err := n.Calls().Receive(nodetest.Context(t), "1", queue, 1, new(time.Second), 0)
	require.NoError(t, err)
	require.Len(t, got, 1)
	return api.HandlesOf(got)
}

func deleteOne(t *testing.T, n *nodetest.Node, queue string) {
	t.Helper()
	_, err := n.Calls().Delete(nodetest.Context(t), "1", queue, receiveOne(t, n, queue))
	require.NoError(t, err)
}

func mustCreateQueue(t *testing.T, n *nodetest.Node, name string, settings api.QueueSettings) {
	t.Helper()
	_, err := n.Router.CreateQueue(nodetest.Context(t), "1", name, settings)
	require.NoError(t, err)
}

// whyOverdue returns what cmq doctor and cmq cluster status say about the node's erasures, and checks that the metric agrees.
func whyOverdue(t *testing.T, n *nodetest.Node) (why string) {
	t.Helper()
	state := n.State(nodetest.Context(t))
	for _, f := range doctor.Judge(doctor.Health{}, doctor.Health{}, &state) {
		if strings.Contains(f.What, "storage.erase_deadline") {
			why += f.What + "\n"
		}
	}
	require.Equal(t, why != "", n.ErasureOverdue(nodetest.Context(t)) > 0)
	return why
}

func TestDeletedDataLeavesBothSitesByTheDeadline(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a, b := nodetest.StartSite(t, 1, 1, withEraseDeadline(t)).Node(1), nodetest.StartSite(t, 2, 1, withEraseDeadline(t)).Node(1)
		nodetest.LinkSites(t, a, b)
		mustCreateQueue(t, a, "dead", api.QueueSettings{})
		mustCreateQueue(t, a, "orders", api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: "dead", Policy: api.PolicyReceives, MaxReceiveCount: 9}})
		mustCreateQueue(t, a, "dropped", api.QueueSettings{})
		for _, queue := range []string{"dead", "orders", "dropped"} { // a later seed would not bring the deleted data
			nodetest.Await(t, func() bool { return b.MirrorOf(nodetest.Context(t), queue).Role == api.MirrorStandby })
		}
		gone := map[string]string{"deleted": sendMarker(t, a, "orders"), "dead letter": sendMarker(t, a, "orders"), "deleted queue": sendMarker(t, a, "dropped")}
		last := sendMarker(t, a, "orders")
		var kept []string
		for range 20 { // so that compaction alone rewrites nothing
			kept = append(kept, sendMarker(t, a, "orders"))
		}
		deleteOne(t, a, "orders")
		gone["reason"] = rand.Text()
		gone["handler's error"] = rand.Text()
		handles := receiveOne(t, a, "orders")
		_, err := api.Await(nodetest.Context(t), func(done func(*api.Reply, error)) api.Pending {
			return a.Router.Start("", "1", "orders", &api.ChangeVisibility{Handles: handles, Failure: gone["handler's error"]}, done)
		})
		require.NoError(t, err)
		require.NotEmpty(t, filesWith(t, a, gone["handler's error"]))
		_, err = a.Calls().DeadLetterNow(nodetest.Context(t), "1", "orders", handles, gone["reason"])
		require.NoError(t, err)
		deleteOne(t, a, "dead")
		nodetest.Await(t, func() bool {
			return len(filesWith(t, b, gone["reason"])) > 0 && len(filesWith(t, b, gone["deleted queue"])) > 0
		})
		require.NoError(t, a.Router.DeleteQueue(nodetest.Context(t), "1", "dropped"))
		check := func() {
			t.Helper()
			<-time.After(eraseDeadline)
			for _, n := range []*nodetest.Node{a, b} {
				for what, marker := range gone {
					require.Empty(t, filesWith(t, n, marker), what)
				}
				require.NotEmpty(t, filesWith(t, n, kept[0]))
				require.Empty(t, whyOverdue(t, n))
			}
		}
		check()

		deleteOne(t, a, "orders") // it is in a compacted file now, as the only dead message
		gone = map[string]string{"deleted later": last}
		check()

		segments := func() (numbers []uint64) {
			for _, h := range slices.Concat(a.Sets.All(), b.Sets.All()) {
				_, active := h.Store.Log().Numbers()
				numbers = append(numbers, active)
			}
			return numbers
		}
		before := segments()
		kept = append(kept, sendMarker(t, a, "orders"))
		<-time.After(3 * eraseDeadline) // includes a keepalive entry
		require.Equal(t, before, segments(), "nothing was deleted, so no erasure has begun")
		for _, marker := range kept {
			got, err := a.Calls().Receive(nodetest.Context(t), "1", "orders", 1, new(time.Duration), 0)
			require.NoError(t, err)
			require.Equal(t, marker, string(got[0].Body))
		}
	})
}

func TestStoppedNodeIsReportedUntilItHasErased(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3, withEraseDeadline(t))
		n, stopped := c.Node(1), c.Node(3)
		nodetest.Await(t, func() bool {
			l, ok, err := n.Upgrade.Finalize(nodetest.Context(t))
			return err == nil && ok && len(l.Behind) == 0
		})
		mustCreateQueue(t, n, "orders", api.QueueSettings{})
		marker := sendMarker(t, n, "orders")
		nodetest.Await(t, func() bool { return len(filesWith(t, stopped, marker)) > 0 })
		c.Stop(3)
		deleteOne(t, n, "orders")
		<-time.After(eraseDeadline + 3*time.Second)
		require.Empty(t, slices.Concat(filesWith(t, n, marker), filesWith(t, c.Node(2), marker)), "the leader keeps no log for the stopped node")
		require.Contains(t, whyOverdue(t, n)+whyOverdue(t, c.Node(2)), "node 3 does not answer")
		snsTopic{Cluster: c}.awaitAlarm("erasure-overdue")

		c.Restart(3)
		<-time.After(eraseDeadline / 2)
		for _, n := range c.Nodes() {
			require.Empty(t, filesWith(t, n, marker))
			require.Empty(t, whyOverdue(t, n))
		}
	})
}

func TestRunningBackupThatDelaysErasureIsReported(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		n := nodetest.StartSite(t, 1, 1, withEraseDeadline(t)).Node(1)
		mustCreateQueue(t, n, "orders", api.QueueSettings{})
		marker, asked := sendMarker(t, n, "orders"), false
		_, err := backup.Create(nodetest.Context(t), fixture.BackupSource(n, func() {}), backup.Dir(t.TempDir()), backup.Options{Progress: func(string) {
			if asked {
				return
			}
			asked = true
			deleteOne(t, n, "orders")
			<-time.After(eraseDeadline + time.Second)
			require.NotEmpty(t, filesWith(t, n, marker))
			require.Contains(t, whyOverdue(t, n), "a running backup")
		}})
		require.NoError(t, err)
		require.Eventually(t, func() bool { return whyOverdue(t, n) == "" }, time.Minute, time.Second)
		require.Empty(t, filesWith(t, n, marker))
	})
}

func TestOtherSiteAndReconciliationThatDelayErasureAreReported(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx := nodetest.Context(t)
		a, b := nodetest.StartSite(t, 1, 1, withEraseDeadline(t)).Node(1), nodetest.StartSite(t, 2, 1, withEraseDeadline(t)).Node(1)
		mustCreateQueue(t, a, "orders", api.QueueSettings{})
		nodetest.LinkSites(t, a, b)
		nodetest.Await(t, func() bool { return b.MirrorOf(ctx, "orders").Role == api.MirrorStandby })
		deleted := sendMarker(t, a, "orders")
		nodetest.Await(t, func() bool { return b.MirrorOf(ctx, "orders").Position.Messages == 1 })
		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
		deleteOne(t, a, "orders")
		unreplicated := sendMarker(t, a, "orders")
		<-time.After(eraseDeadline + 2*time.Second)
		require.Empty(t, filesWith(t, a, deleted))
		require.NotEmpty(t, filesWith(t, b, deleted))
		require.Contains(t, whyOverdue(t, a), "may not have been replicated")

		q, order := a.Meta.Table().Queue("1", "orders").ID, api.SwitchID(0).Next(2)
		require.NoError(t, b.Site.Metadata.ChangeSites(ctx, "", func(s *api.Sites) error {
			s.Failover = &api.Switch{SwitchID: order, To: 2, Forced: true, Only: []api.QueueID{q}, Began: 1, LastContact: 1, Ended: 1}
			return nil
		}))
		_, err := b.Router.Here(ctx, api.Request{Shard: q.Shard(0), Call: &api.MirrorControl{Step: api.MirrorPromote, SwitchID: order}})
		require.NoError(t, err)
		deleteOne(t, b, "orders")
		<-time.After(eraseDeadline + time.Second)
		require.NotEmpty(t, filesWith(t, b, deleted))
		require.Contains(t, whyOverdue(t, b), "until the reconciliation report of a forced failover is written")

		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Resume})
		nodetest.Await(t, func() bool { return a.MirrorOf(ctx, "orders").Role == api.MirrorStandby })
		<-time.After(eraseDeadline + time.Second)
		require.Contains(t, whyOverdue(t, b), "the reconciliation report has open entries")
		local := api.WithActor(nodetest.Context(t), api.Actor{Account: api.Operators, Address: "127.0.0.1:1"})
		for _, how := range []api.Settlement{api.Restored, api.Dismissed} {
			_, err = b.Site.Reports.Reconcile(local, &adminapi.Reconcile{Entries: &api.Reconcile{Settle: how}})
			require.NoError(t, err)
		}
		deleteOne(t, b, "orders")
		<-time.After(eraseDeadline)
		for _, n := range []*nodetest.Node{a, b} {
			require.Empty(t, slices.Concat(filesWith(t, n, deleted), filesWith(t, n, unreplicated)))
			require.Empty(t, whyOverdue(t, n))
		}
	})
}

func TestExpiredMessageLeavesTheMirror(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a, b := nodetest.StartSite(t, 1, 1, withEraseDeadline(t)).Node(1), nodetest.StartSite(t, 2, 1, withEraseDeadline(t)).Node(1)
		nodetest.LinkSites(t, a, b)
		mustCreateQueue(t, a, "orders", api.QueueSettings{MsgRetentionSeconds: new(int64(60))})
		marker := sendMarker(t, a, "orders")
		<-time.After(time.Minute - time.Second)
		require.NotEmpty(t, filesWith(t, b, marker))
		<-time.After(eraseDeadline)
		require.Empty(t, slices.Concat(filesWith(t, a, marker), filesWith(t, b, marker)))
	})
}

func TestMessageBehindAWaitingOneLeavesAfterItsRewindWindow(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const window = 2 * eraseDeadline
		a, b := nodetest.StartSite(t, 1, 1, withEraseDeadline(t)).Node(1), nodetest.StartSite(t, 2, 1, withEraseDeadline(t)).Node(1)
		nodetest.LinkSites(t, a, b)
		mustCreateQueue(t, a, "orders", api.QueueSettings{RewindSeconds: new(int64(window.Seconds()))})
		waiting, deleted := sendMarker(t, a, "orders"), sendMarker(t, a, "orders")
		shard := a.Meta.Table().Queue("1", "orders").ID.Shard(0)
		reply, err := a.Router.Here(nodetest.Context(t), api.Request{Shard: shard, Call: &api.Discard{Spans: []api.Span{{Seq: 1, N: 1}}}})
		require.NoError(t, err)
		require.Equal(t, []uint64{1}, reply.Removed)
		<-time.After(window - time.Second)
		require.NotEmpty(t, filesWith(t, a, deleted))
		<-time.After(eraseDeadline)
		for _, n := range []*nodetest.Node{a, b} {
			require.Empty(t, filesWith(t, n, deleted))
			require.NotEmpty(t, filesWith(t, n, waiting))
		}
	})
}

func TestDeadlineAtTheStandbyCountsFromTheOriginalDeletion(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a, b := nodetest.StartSite(t, 1, 1, withEraseDeadline(t)).Node(1), nodetest.StartSite(t, 2, 1, withEraseDeadline(t)).Node(1)
		nodetest.LinkSites(t, a, b)
		mustCreateQueue(t, a, "orders", api.QueueSettings{})
		deleted, dropped := sendMarker(t, a, "orders"), sendMarker(t, a, "orders")
		<-time.After(eraseDeadline)
		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
		deleteOne(t, a, "orders")
		<-time.After(eraseDeadline * 5 / 8)
		require.NotEmpty(t, filesWith(t, b, deleted))
		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Resume})
		<-time.After(eraseDeadline * 3 / 8)
		require.Empty(t, filesWith(t, b, deleted))

		require.NotEmpty(t, filesWith(t, b, dropped))
		require.NoError(t, a.Router.DeleteQueue(nodetest.Context(t), "1", "orders"))
		<-time.After(eraseDeadline * 3 / 8)
		require.Empty(t, filesWith(t, b, dropped), "the standby does not know when the queue was deleted, so it does not wait")
	})
}

func TestFilterOfAnEndedJobIsErasedAtBothSites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		first, second := nodetest.StartSites(t, 1, withEraseDeadline(t))
		a, value := first.Node(1), rand.Text()
		for queue, filter := range map[string]api.Peek{
			"word": {Word: []byte(value)}, "group": {GroupID: &value}, "header": {Header: "card", HeaderValue: &value},
			"reason": {Dead: &api.DeadLetterFilter{Error: &value}},
		} {
			mustCreateQueue(t, a, queue, api.QueueSettings{})
			_, err := frontend.Ask(first.Context(), a.FrontendRouter, "1", queue, &api.Job{ID: 1, Spec: &api.JobSpec{Delete: true, Filter: filter}})
			require.NoError(t, err)
		}
		require.NotEmpty(t, filesWith(t, a, value))
		<-time.After(eraseDeadline)
		for _, n := range []*nodetest.Node{a, second.Node(1)} {
			require.Empty(t, filesWith(t, n, value))
			require.Empty(t, filesWith(t, n, base64.StdEncoding.EncodeToString([]byte(value))))
		}
	})
}

func TestFilterOfAPausedJobIsReportedUntilItIsErased(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1, withEraseDeadline(t))
		c.AwaitNewestLevel()
		n, value := c.Node(1), rand.Text()
		mustCreateQueue(t, n, "cards", api.QueueSettings{})
		for range 10 {
			_, err := c.CMQ(1).Queue("cards").Send(c.Context(), value)
			require.NoError(t, err)
		}
		steer := func(job *api.Job) {
			_, err := frontend.Ask(c.Context(), n.FrontendRouter, "1", "cards", job)
			require.NoError(t, err)
		}
		steer(&api.Job{ID: 1, Spec: &api.JobSpec{Delete: true, Rate: 1, Filter: api.Peek{Word: []byte(value)}}})
		steer(&api.Job{ID: 1, State: api.JobPaused})
		<-time.After(2 * eraseDeadline)
		require.Positive(t, n.ErasureOverdue(c.Context()))
		steer(&api.Job{ID: 1, State: api.JobRunning})
		<-time.After(2 * eraseDeadline)
		require.Zero(t, n.ErasureOverdue(c.Context()))
		require.Empty(t, filesWith(t, n, base64.StdEncoding.EncodeToString([]byte(value))))
	})
}

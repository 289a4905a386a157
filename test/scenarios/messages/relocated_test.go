package messages

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	adminserver "github.com/opencmq/cmq/internal/admin/server"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/vault"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/ops/inspect"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// These tests cover traces, usage records, backups and recovery after queues have been relocated.

// threeSetCluster has three nodes and three data sets. Its methods send their requests to node 1.
type threeSetCluster struct{ *nodetest.Cluster }

func startThreeSetCluster(t *testing.T) threeSetCluster {
	m := threeSetCluster{nodetest.New(t)}
	m.startAll()
	require.Eventually(t, func() bool {
		l, ok, err := m.Node(1).Upgrade.Finalize(m.Context())
		return err == nil && ok && len(l.Behind) == 0
	}, nodetest.StepTimeout, time.Millisecond)
	return m
}

func (m threeSetCluster) startAll() {
	three := []api.NodeID{1, 2, 3}
	for _, id := range three {
		m.StartNode(id, three)
	}
	m.AwaitReady()
}

func (m threeSetCluster) stopAll() { m.StopTogether(m.IDs()...) }

func queueNamed(name string) meta.Subject { return meta.Subject{Owner: "1", Name: name} }

// layout waits until a queue or topic has no relocation in progress, and returns its layout.
func (m threeSetCluster) layout(s meta.Subject) (q *api.Queue) {
	m.T.Helper()
	n := m.Node(1)
	require.NoError(m.T, n.Meta.Sync(m.Context()))
	require.Eventually(m.T, func() bool {
		table := n.Meta.Table()
		q, _ = table.Layout(s)
		return table.Relocation(q.ID) == nil && len(table.Tasks()) == 0
	}, nodetest.StepTimeout, time.Millisecond, "the relocation of %s does not end", s.Name)
	return q
}

// begin starts a relocation to the sets at the given offsets from the set of the first active shard, wrapping around.
func (m threeSetCluster) begin(s meta.Subject, way api.RelocationMethod, further ...api.SetID) {
	m.T.Helper()
	q := m.layout(s)
	from := q.ActiveShards()[0]
	c := &meta.Relocate{Subject: s, Epoch: q.Placement.Epoch(), Way: way, Ordinal: from.ID.Ordinal()}
	for _, n := range further {
		c.Sets = append(c.Sets, (from.Set-1+n)%3+1)
	}
	require.NoError(m.T, m.Node(1).Meta.Change(m.Context(), c))
}

func (m threeSetCluster) relocate(s meta.Subject, way api.RelocationMethod, further ...api.SetID) *api.Queue {
	m.T.Helper()
	m.begin(s, way, further...)
	q := m.layout(s)
	past := m.Node(1).Meta.Table().EndedRelocations()
	require.Equal(m.T, api.Finished, past[len(past)-1].Stage, past[len(past)-1].Reason)
	return q
}

func (m threeSetCluster) create(name string, s api.QueueSettings) meta.Subject {
	_, err := m.Node(1).Router.CreateQueue(m.Context(), "1", name, s)
	require.NoError(m.T, err)
	return queueNamed(name)
}

func (m threeSetCluster) put(queue, body string) api.MsgID {
	m.T.Helper()
	ids, err := m.Node(1).Calls().Send(m.Context(), "1", queue, [][]byte{[]byte(body)}, 0)
	require.NoError(m.T, err)
	return ids[0]
}

func (m threeSetCluster) take(queue string) []api.Handle {
	m.T.Helper()
	got, err := m.Node(1).Calls().Receive(m.Context(), "1", queue, 1, new(10*time.Second), 0)
	require.NoError(m.T, err)
	require.Len(m.T, got, 1)
	return []api.Handle{got[0].Handle}
}

// drain receives all messages that a queue has now.
func (m threeSetCluster) drain(queue string) (bodies []string) {
	m.T.Helper()
	for {
		got, err := m.Node(1).Calls().Receive(m.Context(), "1", queue, 16, new(time.Duration), 0)
		require.NoError(m.T, err)
		if len(got) == 0 {
			return bodies
		}
		for _, msg := range got {
			bodies = append(bodies, string(msg.Body))
		}
	}
}

// traces waits until the trace of a message equals want.
func (m threeSetCluster) traces(id api.MsgID, want ...string) {
	m.T.Helper()
	require.EventuallyWithT(m.T, func(t *assert.CollectT) {
		trace, err := m.Node(1).Router.Trace(m.Context(), "1", id)
		require.NoError(t, err)
		var got []string
		for _, s := range trace.Steps {
			got = append(got, fmt.Sprint(s.At, " ", s.Kind))
		}
		for _, c := range trace.Copies {
			got = append(got, fmt.Sprint(c.At, " is ", c.State))
		}
		require.Equal(t, want, got)
		require.False(t, trace.Incomplete)
	}, nodetest.StepTimeout, time.Millisecond)
}

func TestTraceFollowsAMessageFromSetToSet(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		ctx, calls := m.Context(), m.Node(1).Calls()
		dead := m.create("dead", api.QueueSettings{})
		work := m.create("work", api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: "dead", Policy: api.PolicyReceives, MaxReceiveCount: 9}})
		m.relocate(dead, api.Sealing, 1, 2)

		id := m.put("work", "m")
		m.relocate(work, api.Copying, 1)
		m.traces(id, "work sent", "work is ready")
		handles := m.take("work")
		m.relocate(work, api.Copying, 2) // back
		m.traces(id, "work sent", "work received", "work is locked")
		_, err := calls.DeadLetterNow(ctx, "1", "work", handles, "")
		require.NoError(t, err)
		_, err = calls.Delete(ctx, "1", "dead", m.take("dead"))
		require.NoError(t, err)

		m.relocate(work, api.Sealing, 1)
		q := m.layout(work)
		_ = m.Node(1).Meta.Change(ctx, &meta.Relocate{Subject: work, Epoch: q.Placement.Epoch(), Way: api.Retiring}) // the controller may be quicker
		require.Eventually(t, func() bool { return len(m.layout(work).Shards) == 1 }, nodetest.StepTimeout, time.Millisecond)
		m.traces(id, "work sent", "work received", "work died", "dead arrived", "dead received", "dead deleted", "dead is deleted")
	})
}

func TestTraceOfAMessageWhoseTopicHasMoved(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		ctx, calls, news := m.Context(), m.Node(1).Calls(), meta.Subject{Owner: "1", Name: "news", Topic: true}
		_, err := calls.CreateTopic(ctx, "1", "news", api.TopicSettings{})
		require.NoError(t, err)
		_, err = calls.Subscribe(ctx, "1", "news", "reader", toQueue("later"))
		require.NoError(t, err)
		ids, err := calls.Publish(ctx, "1", "news", [][]byte{[]byte("m")}, api.Publication{})
		require.NoError(t, err)
		m.relocate(news, api.Copying, 1)
		m.traces(ids[0], "news/reader published", "news/reader is moving")
		m.create("later", api.QueueSettings{})
		m.traces(ids[0], "news/reader published", "later arrived", "later is ready")
	})
}

func TestRelocatedQueueIsCountedOnce(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		q := m.create("q", api.QueueSettings{})
		m.put("q", "a")
		m.relocate(q, api.Copying, 1)
		m.put("q", "b")
		m.relocate(q, api.Sealing, 0, 1, 2)
		m.put("q", "c")
		m.put("q", "d")

		usage, err := adminapi.GetUsage.Call(m.Context(), m.Node(1).AdminClient(), url.Values{"per": {"day"}})
		require.NoError(t, err)
		require.Len(t, usage.Rows, 1)
		require.EqualValues(t, 4, usage.Rows[0].Counts.In)

		require.Eventually(t, func() bool { // a set reports nothing while it has no leader
			active := 0
			for _, n := range m.Nodes() {
				active += sumOfMetrics(t, n, "/metrics/queues", `cmq_queue_messages\{.*state="active"\}`)
			}
			return active == 4
		}, nodetest.TestTimeout, 10*time.Millisecond)
	})
}

// TestBackupWhileQueuesAreRelocated starts relocations before the backup barrier, and lets them advance as far as they can at every
// step of the backup.
func TestBackupWhileQueuesAreRelocated(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		n, sent := m.Node(1), map[string]map[api.MsgID]string{}
		put := func(queue string) {
			body := fmt.Sprint(queue, "-", len(sent[queue]))
			sent[queue][m.put(queue, body)] = body
		}
		const moments = 3*3 + 1
		for i := range 2 * moments {
			name := fmt.Sprint("q", i)
			m.create(name, api.QueueSettings{})
			sent[name] = map[api.MsgID]string{}
			put(name)
		}
		for _, name := range []string{"q0", "q1"} { // a sealed shard and an active one on the same set
			m.relocate(queueNamed(name), api.Sealing, 1)
			put(name)
			m.relocate(queueNamed(name), api.Copying, 2)
			put(name)
		}
		next := 0
		moment := func() {
			if next < 14 { // stay within the limit on concurrent relocations
				m.begin(queueNamed(fmt.Sprint("q", next)), api.Copying, 1)
				m.begin(queueNamed(fmt.Sprint("q", next+1)), api.Sealing, 1, 2)
				next += 2
				wait, stop := context.WithTimeout(m.Context(), 30*time.Millisecond) // times out while the backup barrier holds
				defer stop()
				r := n.Meta.Table().Queue("1", fmt.Sprint("q", next-1))
				for changed := n.MetadataCache.Changed(); wait.Err() == nil && n.Meta.Table().Relocation(r.ID) != nil; changed = n.MetadataCache.Changed() {
					clock.Wait(wait, clock.Real(), nodetest.StepTimeout, changed)
				}
			}
		}
		ctx, place := m.Context(), backup.Dir(t.TempDir())
		_, err := backup.Create(ctx, fixture.BackupSource(n, moment), place, backup.Options{})
		require.NoError(t, err)
		m.stopAll()

		for _, name := range []string{"q0", "q1", "q12", "q13"} {
			require.Equal(t, sent[name], backedUp(t, place, name))
		}
		counts := rehearsed(t, place)
		m.restore(place)
		for name, bodies := range sent {
			require.Equal(t, len(bodies), counts[name], name)
			m.layout(queueNamed(name))
			m.put(name, "new")
			require.ElementsMatch(t, append(slices.Collect(maps.Values(bodies)), "new"), m.drain(name))
		}
	})
}

// TestBackupOfAQueueWithoutAnOwner covers the moment when the old set has handed the queue over and the copy has not taken
// ownership.
func TestBackupOfAQueueWithoutAnOwner(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		q, n := m.create("q", api.QueueSettings{}), m.Node(1)
		id := m.put("q", "m")
		from := m.layout(q).Shards[0]
		ctx, place := m.Context(), backup.Dir(t.TempDir())
		m.handOver(from)
		asked := 0
		_, err := backup.Create(ctx, fixture.BackupSource(n, func() {
			asked++
			if asked == 4 { // the backup barrier is in place
				m.begin(q, api.Copying, 1)
				assert.Empty(t, slowRelocations(t, n, time.Now()))
				assert.Len(t, slowRelocations(t, n, time.Now().Add(time.Hour)), 1, "for the doctor")
			}
		}), place, backup.Options{})
		require.NoError(t, err)
		m.stopAll()
		require.Equal(t, map[api.MsgID]string{id: "m"}, backedUp(t, place, "q"))
		require.Equal(t, map[string]int{"q": 1}, rehearsed(t, place))
		m.restore(place)
		require.NotEqual(t, from.Set, m.layout(q).Shards[0].Set, "the move goes on")
		require.Equal(t, []string{"m"}, m.drain("q"))
	})
}

// handOver makes a shard give up its ownership without updating the metadata.
func (m threeSetCluster) handOver(shard api.Shard) {
	for _, step := range []api.HandoverStep{api.StepAllowExport, api.StepHandOver} {
		reply, err := m.Node(1).Router.Do(m.Context(), shard.Set, api.Request{Shard: shard.ID, Call: &api.Handover{Step: step, Epoch: shard.Epoch + 1}})
		require.NoError(m.T, err)
		require.Nil(m.T, reply.Err)
	}
}

func backedUp(t testing.TB, place backup.Destination, queue string) map[api.MsgID]string {
	all := map[api.MsgID]string{}
	require.NoError(t, backup.Messages(t.Context(), place, backup.Queue{Name: queue, Temp: t.TempDir()}, func(msg *api.Message, _ api.State, _ api.IDSalt) error {
		require.NotContains(t, all, msg.ID)
		all[msg.ID] = string(msg.Body)
		return nil
	}))
	return all
}

// restore starts node 1 as a single node, from a backup.
func (m threeSetCluster) restore(place backup.Destination) {
	m.EmptyDisks(1)
	r, err := backup.Restore(m.Context(), place, backup.Target{FS: m.Machine(1).Disk.Mount(), Dir: "data", Node: 1})
	require.NoError(m.T, err)
	require.Zero(m.T, r.Missing)
	m.StartNode(1, []api.NodeID{1}, nodetest.WithoutPeers)
	m.AwaitReady()
}

// rewinder saves the files of node 1, and returns a function that restores the files of one set.
func (m threeSetCluster) rewinder() (rewind func(api.SetID)) {
	fs, files := m.Machine(1).Disk.Mount(), map[api.SetID]map[string][]byte{}
	for id := range api.SetID(4) {
		names, err := fs.ReadDir(datadir.SetDir("data", id))
		require.NoError(m.T, err)
		files[id] = map[string][]byte{}
		for _, name := range names {
			path := filepath.Join(datadir.SetDir("data", id), name)
			files[id][path], err = vfs.ReadFile(fs, path)
			require.NoError(m.T, err)
		}
	}
	return func(id api.SetID) {
		fs := m.Machine(1).Disk.Mount()
		require.NoError(m.T, store.RemoveDir(fs, datadir.SetDir("data", id), func() error { return nil }))
		require.NoError(m.T, vfs.MakeDirs(fs, datadir.SetDir("data", id)))
		for path, data := range files[id] {
			f, err := fs.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
			require.NoError(m.T, err)
			_, err = f.WriteAt(data, 0)
			require.NoError(m.T, errors.Join(err, f.Close()))
		}
	}
}

// TestRecoveryOfSetsWithOlderState copies a queue, moves a second queue by sealing, and copies a topic, all from one set to the
// next. Then some sets are reset to their earlier state.
func TestRecoveryOfSetsWithOlderState(t *testing.T) {
	t.Parallel()
	const metadata, source, target = 0, 1, 2
	for name, row := range map[string]struct {
		back           []api.SetID
		copied, sealed []string
		says           string
	}{
		"none":                {nil, []string{"old", "new"}, []string{"old", "new"}, ""},
		"the metadata":        {[]api.SetID{metadata}, []string{"old", "new"}, []string{"old", "new"}, "New messages go to replica set 2."},
		"the source":          {[]api.SetID{source}, []string{"old", "new"}, []string{"old", "new"}, "Replica set 1 deletes its outdated copy of shard 0."},
		"the target":          {[]api.SetID{target}, nil, []string{"old"}, "The messages of shard 0 are lost: the shard restarts empty, because the surviving replica of set 2"},
		"both":                {[]api.SetID{source, target}, []string{"old"}, []string{"old"}, "New messages go to replica set 1."},
		"metadata and target": {[]api.SetID{metadata, target}, nil, []string{"old"}, "Shard 0 on replica set 1 accepts new messages again."},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				m := startThreeSetCluster(t)
				copied, sealed, news := m.create("copied", api.QueueSettings{}), m.create("sealed", api.QueueSettings{}), meta.Subject{Owner: "1", Name: "news", Topic: true}
				m.create("reader", api.QueueSettings{})
				_, err := m.Node(1).Router.CreateTopic(m.Context(), "1", "news", api.TopicSettings{})
				require.NoError(t, err)
				_, err = m.Node(1).Router.Subscribe(m.Context(), "1", "news", "s", toQueue("reader"))
				require.NoError(t, err)
				for _, s := range []meta.Subject{copied, sealed, news} {
					if at := m.layout(s).Shards[0].Set; at != source {
						m.relocate(s, api.Copying, 3+source-at)
					}
				}
				m.put("copied", "old")
				m.put("sealed", "old")
				m.AwaitReplicated()
				m.stopAll()
				rewind := m.rewinder()

				m.startAll()
				m.relocate(copied, api.Copying, 1)
				m.relocate(sealed, api.Sealing, 1)
				m.relocate(news, api.Copying, 1)
				m.put("copied", "new")
				m.put("sealed", "new")
				m.AwaitReplicated()
				m.stopAll()
				for _, set := range row.back {
					rewind(set)
				}

				plan := fixture.RecoverFrom(m.Cluster, 1)
				require.Contains(t, plan.Text(), row.says)
				require.Equal(t, row.says == "", len(plan.Relocated) == 0)
				require.NotContains(t, plan.Text(), "Not resolved")
				m.StartNode(1, []api.NodeID{1, 2, 3})
				m.AwaitReady()
				for queue, want := range map[string][]string{"copied": row.copied, "sealed": row.sealed} {
					m.put(queue, "recovered")
					m.relocate(queueNamed(queue), api.Copying, 2) // this would fail if the target set had a second owner of the queue
					require.ElementsMatch(t, append(want, "recovered"), m.drain(queue), queue)
				}
				m.relocate(news, api.Copying, 2)
				_, err = m.Node(1).Calls().Publish(m.Context(), "1", "news", [][]byte{[]byte("m")}, api.Publication{})
				require.NoError(t, err)
				m.take("reader")
			})
		})
	}
}

// inspected returns the output of cmq inspect for the entries and shards of node 1.
func (m threeSetCluster) inspected() (text string) {
	nodes, err := inspect.Find(m.Machine(1).Disk.Mount(), "data")
	require.NoError(m.T, err)
	names, err := nodes[0].Names()
	require.NoError(m.T, err)
	for _, d := range nodes[0].Sets {
		s := nodes[0].Open(d)
		defer s.Close()
		entries, err := s.Entries(inspect.Range{Count: 1000}, names.Of)
		require.NoError(m.T, err)
		for _, e := range entries {
			text += fmt.Sprintln(e.Summary)
		}
		shards, _, err := s.Queues(names)
		require.NoError(m.T, err)
		for _, q := range shards {
			text += fmt.Sprintln(q.Name, q.DescribeOwnership())
		}
	}
	return text
}

func TestRecoveryRestoresOwnershipAfterIncompleteHandOver(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		q := m.create("q", api.QueueSettings{})
		m.put("q", "m")
		<-time.After(2 * vault.SecretCheckTimeout) // until then, the nodes may purge the log of set 0
		m.handOver(m.relocate(q, api.Copying, 1).Shards[0])
		m.AwaitReplicated()
		m.stopAll()
		text := m.inspected()
		for _, want := range []string{"relocate q by copying", "the copy of q applies", "stage 1 × 1 B to q", "hand over q: yield, epoch 3", "q was handed over", "q has moved to another set"} {
			require.Contains(t, text, want)
		}
		require.Contains(t, fixture.RecoverFrom(m.Cluster, 1).Text(), "serves shard 0 again")
		m.StartNode(1, []api.NodeID{1, 2, 3})
		m.AwaitReady()
		require.Equal(t, []string{"m"}, m.drain("q"))
	})
}

// slowRelocations returns the relocations that the node's state would list as slow at the given time.
func slowRelocations(t *testing.T, n *nodetest.Node, now time.Time) []adminapi.Relocation {
	state, err := adminapi.GetState.Call(t.Context(), n.AdminClientWith(func(cfg *adminserver.Config) {
		cfg.Diagnostics.State = func(context.Context) adminapi.State { return adminapi.State{Now: now} }
	}), nil)
	assert.NoError(t, err)
	return state.SlowRelocations
}

// sumOfMetrics reads Prometheus metrics from a path of the admin address, and adds up the series that match a regular expression.
func sumOfMetrics(t testing.TB, n *nodetest.Node, path, series string) (sum int) {
	response := httptest.NewRecorder()
	n.AdminHandler().ServeHTTP(response, httptest.NewRequest(http.MethodGet, path, nil))
	assert.Equal(t, http.StatusOK, response.Code)
	for _, match := range regexp.MustCompile(`(?m)^`+series+` (.+)$`).FindAllStringSubmatch(response.Body.String(), -1) {
		value, err := strconv.Atoi(match[1])
		assert.NoError(t, err)
		sum += value
	}
	return sum
}

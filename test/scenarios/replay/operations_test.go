package replay

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/ops/inspect"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// longHistory is more than a paused replay copies.
const longHistory = 3200

func (w *world) record() *api.Topic { return w.router().KnownTopic(owner, topic) }

func (w *world) keptMessages() int64 {
	status, err := w.router().HistoryStatus(w.Context(), w.record())
	require.NoError(w.T, err)
	return status.Messages
}

// subscribeQueue creates a queue without a consumer, and subscribes it.
func (w *world) subscribeQueue(name string, settings api.SubscriptionSettings) {
	_, err := w.router().CreateQueue(w.Context(), owner, name, api.QueueSettings{})
	require.NoError(w.T, err)
	settings.Protocol = new(api.ProtocolQueue)
	settings.Endpoint = &name
	w.subscribe(name, settings)
}

// beginPausedReplay leaves the subscription "shop" with a replay that has read a part of the history, and with new
// messages behind it. It returns all messages.
func (w *world) beginPausedReplay() []string {
	from := mark()
	old := w.publish(longHistory)
	w.subscribeQueue("shop", api.SubscriptionSettings{Paused: new(true), ReplayFrom: new(from.UnixMilli())})
	fresh := w.publish(20)
	mark()
	accepted := w.status("shop").Replay.Accepted
	require.Positive(w.T, accepted)
	require.Less(w.T, accepted, int64(longHistory))
	return slices.Concat(old, fresh)
}

// finishReplay resumes the replay of beginPausedReplay. The queue must get each message once, and the window must have all.
func (w *world) finishReplay(want []string) {
	w.T.Helper()
	want = append(want, w.publish(5)...)
	require.EqualValues(w.T, len(want), w.keptMessages())
	shop := w.consume("shop", nil)
	w.setSubscription("shop", api.SubscriptionSettings{Paused: new(false)})
	subscribers["queue"].requireOrder(w.T.(*testing.T), want, bodiesOf(shop.await(len(want))))
	status := w.awaitFinished("shop")
	require.Equal(w.T, []int64{longHistory, longHistory, 0}, []int64{status.Total, status.Accepted, status.Missed})
}

func (w *world) createBackup(source backup.Source) backup.Destination {
	place := backup.Dir(w.T.TempDir())
	_, err := backup.Create(w.T.Context(), source, place, backup.Options{Partial: true})
	require.NoError(w.T, err)
	return place
}

// restore replaces the cluster by one stopped node with a backup.
func (w *world) restore(place backup.Destination) {
	w.StopTogether(w.IDs()...)
	w.EmptyDisks(1)
	to := backup.Target{FS: w.Machine(1).Disk.Mount(), Dir: nodetest.DataDir, Node: 1, Generation: 1}
	_, err := backup.Restore(w.T.Context(), place, to)
	require.NoError(w.T, err)
}

// inspect opens a set of the stopped node 1, and finds the topic's window in it.
func (w *world) inspect(id api.SetID) (*inspect.Set, *inspect.Names, inspect.Queue) {
	nodes, err := inspect.Find(w.Machine(1).Disk.Mount(), nodetest.DataDir)
	require.NoError(w.T, err)
	n := nodes[0]
	names, err := n.Names()
	require.NoError(w.T, err)
	set := n.Open(n.Sets[slices.IndexFunc(n.Sets, func(d inspect.SetDir) bool { return d.ID == id })])
	require.NoError(w.T, set.Load())
	queues, _, err := set.Queues(names)
	require.NoError(w.T, err)
	queues = slices.DeleteFunc(queues, func(q inspect.Queue) bool { return !q.IsHistory() })
	require.Len(w.T, queues, 1)
	return set, names, queues[0]
}

func (w *world) moveTopic() {
	subject, to := meta.Subject{Owner: owner, Name: topic, Topic: true}, w.record().Set%3+1
	move := &meta.Relocate{Subject: subject, Epoch: w.record().Placed.Epoch(), Way: api.Copying, Sets: []api.SetID{to}}
	require.NoError(w.T, w.Node(1).Meta.Change(w.Context(), move))
	nodetest.Await(w.T, func() bool { return w.record().Set == to && len(w.Node(1).Meta.Table().Relocations()) == 0 })
}

func TestReplayContinuesAfter(t *testing.T) {
	for name, interrupt := range map[string]func(*world){
		"a restore": func(w *world) {
			place := w.createBackup(fixture.BackupSource(w.Node(1), func() {}))
			rehearsal := backup.Rehearsal{Temp: w.T.TempDir(), Secret: nodetest.NewRing(w.T)}
			rehearsed, err := backup.Rehearse(w.T.Context(), place, rehearsal)
			require.NoError(w.T, err)
			require.Equal(w.T, longHistory+20, rehearsed.Messages-rehearsed.Subscriptions[0].Messages)
			w.restore(place)
			fixture.StartAgain(w.Cluster)
		},
		"a recovery": func(w *world) {
			w.AwaitReplicated()
			w.StopTogether(w.IDs()...)
			fixture.RecoverFrom(w.Cluster, 1)
			fixture.StartAgain(w.Cluster)
		},
		"a move": (*world).moveTopic,
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				w := start(t, 3, time.Hour)
				want := w.beginPausedReplay()
				interrupt(w)
				w.finishReplay(want)
			})
		})
	}
}

// withoutSet is a cluster in which one set does not answer a backup.
type withoutSet struct {
	backup.Source
	id api.SetID
}

func (c withoutSet) Ask(ctx context.Context, id api.SetID, q *api.AskReplica) ([]byte, error) {
	if id == c.id {
		return nil, backup.ErrBusy
	}
	return c.Source.Ask(ctx, id, q)
}

func TestWindowWorksAfterARestoreWithoutItsSet(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 3, time.Hour)
		w.publish(3)
		w.moveTopic()
		missing := w.record().Set
		w.restore(w.createBackup(withoutSet{fixture.BackupSource(w.Node(1), func() {}), missing}))
		set, _, window := w.inspect(missing) // the window exists before the first publish can arrive
		set.Close()
		require.Zero(t, window.Rewind)

		fixture.StartAgain(w.Cluster)
		from := mark()
		want := w.publish(2)
		late := w.endpoint(nil)
		late.settings.ReplayFrom = new(from.Add(-10 * time.Minute).UnixMilli())
		w.subscribe("late", late.settings)
		require.ElementsMatch(t, want, bodiesOf(late.await(2)))
		require.Zero(t, w.awaitFinished("late").Missed)
	})
}

func TestInspectNamesTheWindowAndThePagesOfAReplay(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 1, time.Hour)
		from := mark()
		w.publish(3)
		w.subscribeQueue("shop", api.SubscriptionSettings{Paused: new(true), ReplayFrom: new(from.UnixMilli())})
		mark()
		id := w.record().Set
		w.Stop(1)

		set, names, window := w.inspect(id)
		defer set.Close()
		require.Equal(t, []any{"events/(rewind)", owner, int64(0), int64(3)},
			[]any{window.Name, window.Owner, window.Active, window.Rewind})
		entries, err := set.Entries(inspect.Range{Count: 1000}, names.Of)
		require.NoError(t, err)
		var summaries string
		for _, e := range entries {
			summaries += e.Summary + "\n"
		}
		require.Regexp(t, `(?i)replay.?page 3 × 4 B to events/shop`, summaries)
	})
}

//go:build integration

package golden

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/test/support/cluster"
)

// TestStoredDataOpens opens the data directories of each release and reads everything back: first the available messages, and then
// the delayed and locked ones when they are due. In between the nodes are restarted, so they also read data that they wrote
// themselves.
func TestStoredDataOpens(t *testing.T) {
	if *release != "" {
		makeRelease(t)
	}
	if *oldLevels {
		makeOldLevels(t)
	}
	names, err := filepath.Glob("testdata/*/*.json")
	require.NoError(t, err)
	require.NotEmpty(t, names)
	var all sync.WaitGroup // The subtests mostly wait. t.Parallel would run only as many as there are processors.
	defer all.Wait()
	running := make(chan struct{}, 8) // All clusters share this process. With all at once, requests time out while other packages run.
	for _, name := range names {
		name = strings.TrimSuffix(name, ".json")
		run := func(suffix string, visit func(*visitor)) {
			subtest := strings.TrimPrefix(name, "testdata/") + suffix
			all.Go(func() {
				running <- struct{}{}
				defer func() { <-running }()
				t.Run(subtest, func(t *testing.T) {
					visit(newVisitor(t, load(t, name+".json"), Unpack(t, name+".tar.gz")))
				})
			})
		}
		switch r := load(t, name+".json"); {
		case r.Logs != nil && r.Pair != nil:
			run("", (*visitor).visitOldSites)
		case r.Logs != nil:
			run("", (*visitor).visitLogs)
		case r.OnlyBackup:
			run("", (*visitor).visitBackup)
		case r.Pair != nil && r.Pair.Diverged:
			run("", (*visitor).visitFullSite)
		case r.Pair != nil:
			run("", (*visitor).visitSites)
		case r.Nodes == 5:
			run("", (*visitor).visitFiveNodes)
		case r.Backup:
			run("", (*visitor).visitFeatures)
			run("-restored", (*visitor).visitBackup)
			for number := 1; number < len(r.Generations); number++ {
				run(fmt.Sprint("-generation-", number), func(v *visitor) { v.visitGeneration(number) })
			}
		default:
			run("", (*visitor).visit)
		}
	}
}

// checkReplay checks, for each replica, that its older snapshot and the following log give the state of its newer snapshot. So this
// program applies each entry as the release did.
func (v *visitor) checkReplay() {
	for id := range v.r.Nodes {
		files, err := os.ReadDir(v.dirOf(id + 1))
		require.NoError(v.t, err)
		var sets []api.SetID
		for _, file := range files {
			if set, ok := datadir.SetOf(file.Name()); ok {
				sets = append(sets, set)
			}
		}
		require.Len(v.t, sets, v.r.Nodes+1)
		for _, set := range sets {
			v.checkReplayOf(id+1, set)
		}
	}
}

// checkReplayOf checks one replica, and returns its state.
func (v *visitor) checkReplayOf(node int, set api.SetID) *state {
	keys := v.keys(storageKeyFile)
	older, newer := read(v.t, keys, v.dirOf(node), set, true), read(v.t, keys, v.dirOf(node), set, false)
	require.Less(v.t, older.from, newer.from, "nothing happened between the snapshots of set %d", set)
	require.Equal(v.t, newer.digest(), older.digest(), "node %d, set %d: entries %d to %d give another state", node, set, older.from+1, newer.from)
	return newer
}

func (v *visitor) visit() {
	v.checkReplay()
	v.start(v.r.Time + 1000)
	v.checkAnswers()
	v.checkTasks()
	v.checkSessions()
	v.passRetryPauses()
	v.checkLocks()
	v.decide()
	v.reveal()
	slices.SortStableFunc(v.r.Messages, func(a, b *message) int { return cmp.Compare(a.Due, b.Due) })
	v.receive(0)
	for len(v.r.Messages) > 0 {
		v.stop()
		v.start(v.r.Messages[0].Due - 3000)
		for at := v.r.Messages[0].Due; len(v.r.Messages) > 0 && v.r.Messages[0].Due < at+time.Hour.Milliseconds(); {
			v.await()
		}
	}
	v.checkEmpty()
}

// due returns the messages that can be received by the given time.
func (v *visitor) due(at int64) (now []*message) {
	for _, m := range v.r.Messages {
		if m.Due <= at {
			now = append(now, m)
		}
	}
	return now
}

// checkAnswers repeats the recorded requests and compares the responses.
func (v *visitor) checkAnswers() {
	for _, was := range v.r.Answers {
		var now map[string]any
		require.NoError(v.t, v.c.Call(v.ctx, was.Action, was.Params, &now))
		if was.Action == "ListQueue" { // some queues were created just before the kill
			delete(was.Answer, "totalCount")
		}
		if oldest, ok := was.Answer["minMsgTime"].(float64); ok { // release 0.1.0 counted the age of a delayed message before it was due
			require.GreaterOrEqual(v.t, now["minMsgTime"], oldest, "%v", was.Params)
			delete(was.Answer, "minMsgTime")
		}
		require.True(v.t, contains(now, was.Answer), "%s %v\nnow %v\nwas %v", was.Action, was.Params, now, was.Answer)
	}
}

// checkTasks uses the queues whose creation, change or deletion was in progress. No client was told that these were complete, so the
// nodes may serve clients before they have completed them.
func (v *visitor) checkTasks() {
	admin := &adminapi.Client{URL: "http://" + v.at.admin}
	require.Eventually(v.t, func() bool {
		state, err := adminapi.GetState.Call(v.ctx, admin, nil)
		return err == nil && state.Metadata.Tasks == 0
	}, waitTimeout, 10*time.Millisecond)
	for _, name := range v.r.Tasks.Deleted {
		_, err := v.c.Queue(name).Attributes(v.ctx)
		require.ErrorIs(v.t, err, client.ErrQueueNotExist, name)
		_, err = v.c.CreateQueue(v.ctx, name, client.Settings{})
		require.NoError(v.t, err)
	}
	for _, name := range slices.Concat(v.r.Tasks.Made, v.r.Tasks.Changed, v.r.Tasks.Deleted) {
		q := v.c.Queue(name)
		_, err := q.Send(v.ctx, name)
		require.NoError(v.t, err)
		before := v.clock.Now()
		m, err := q.Receive(v.ctx, 0)
		require.NoError(v.t, err)
		if slices.Contains(v.r.Tasks.Changed, name) {
			require.GreaterOrEqual(v.t, m.NextVisible.Unix(), before.Unix()+changedTo-10, name)
		}
		require.NoError(v.t, q.Delete(v.ctx, m.Handle))
	}
}

// checkSessions repeats the last request of each producer session, which must be recognized as a duplicate.
func (v *visitor) checkSessions() {
	for _, one := range v.r.Sessions {
		id, err := one.send(v.ctx, v.c)
		require.NoError(v.t, err)
		require.Equal(v.t, one.MsgID, id)
	}
}

// passRetryPauses advances the clock until the retries of scene.failing are due. Otherwise the resume of their
// subscription would hurry them, and an early attempt does not count.
func (v *visitor) passRetryPauses() {
	const longestPause = 16 * time.Second // after the fifth attempt
	v.clock.goTo(v.clock.Now().Add(longestPause).UnixMilli() + margin)
}

// checkLocks uses the receipt handles of locked messages. It deletes some messages, releases some, and leaves the others locked.
func (v *visitor) checkLocks() {
	for i, m := range slices.Clone(v.r.Messages) {
		switch p := v.place(m.Place); {
		case m.Handle == "" || i%3 == 0:
		case i%3 == 1:
			require.NoError(v.t, p.delete(m.Handle))
			v.forget(m)
		default:
			require.NoError(v.t, p.release(m.Handle))
			m.Due = 0
		}
	}
}

// decide commits prepared messages and rolls some back.
func (v *visitor) decide() {
	for i, m := range slices.Clone(v.r.Messages) {
		if m.Hidden != prepared {
			continue
		}
		d := client.Decision{ID: m.ID, State: client.Commit}
		if i%3 == 0 {
			d.State = client.Rollback
			v.forget(m)
		}
		require.NoError(v.t, v.c.Queue(m.Place).Confirm(v.ctx, d))
		m.Hidden = ""
	}
}

// reveal makes hidden messages receivable: it creates the missing queue, and rewinds the queue whose messages are deleted.
func (v *visitor) reveal() {
	_, err := v.c.CreateQueue(v.ctx, "stadium", client.Settings{})
	require.NoError(v.t, err)
	require.NoError(v.t, v.c.Queue("again").Rewind(v.ctx, time.UnixMilli(v.r.Time).Add(-time.Hour)))
	for _, m := range v.r.Messages {
		m.Hidden = ""
	}
}

// receive drains each queue and subscription that has a message due by the time upTo.
func (v *visitor) receive(upTo int64) {
	places := map[string]bool{}
	for _, m := range v.due(upTo) {
		places[m.Place] = true
	}
	for name := range places {
		for p, more := v.place(name), true; more; {
			var got []delivery
			missing := slices.DeleteFunc(v.due(upTo), func(m *message) bool { return m.Place != name })
			require.NoError(v.t, cluster.Eventually(waitTimeout, func() (err error) {
				got, err = p.receive()
				if len(missing) == 0 && errors.Is(err, client.ErrNoMessage) {
					return nil
				}
				return err
			}), "%s: %d messages are missing", name, len(missing))
			v.take(name, p, got)
			more = len(got) > 0
		}
	}
}

// take checks and deletes received messages. On a busy machine they may include more than the expected ones, but none that is not
// yet due.
func (v *visitor) take(name string, from place, got []delivery) {
	due := slices.DeleteFunc(v.due(v.clock.Now().UnixMilli()+margin), func(m *message) bool { return m.Place != name })
	var handles []string
	for _, d := range got {
		i := slices.IndexFunc(due, d.is)
		require.GreaterOrEqual(v.t, i, 0, "%s gives %+v, which is not expected now", name, d)
		require.False(v.t, name == "plain" && i > 0, "messages come in the order of their sending")
		v.check(due[i], &d)
		v.forget(due[i])
		due = slices.Delete(due, i, i+1)
		handles = append(handles, d.handle)
	}
	if len(handles) > 0 {
		require.NoError(v.t, from.delete(handles...))
	}
}

// check compares a delivery with the record of the message.
func (v *visitor) check(m *message, got *delivery) {
	require.Equal(v.t, m.body(), got.body)
	// A change of leader can lose the answer to a receive. The message then comes again when its lock ends, and that receive has counted.
	if lostReceive := got.receives == m.Receives+2 && v.sumOfTerms() > v.terms; !lostReceive {
		require.Equal(v.t, m.Receives+1, got.receives, "%+v", m)
	}
	require.Equal(v.t, m.Tags, got.tags)
	require.Equal(v.t, m.Key, got.key)
	require.Equal(v.t, m.Headers, got.headers, "%+v", m)
	if m.Enqueued != 0 {
		require.Equal(v.t, m.Enqueued, got.enqueued, "%+v", m)
	}
	if m.First != 0 {
		require.Equal(v.t, m.First, got.first, "%+v", m)
	}
	require.Equal(v.t, m.Died, got.died, "%+v", m)
}

// await advances the clock to the time at which the next messages are due, and checks that they arrive neither earlier nor later.
func (v *visitor) await() {
	first, last := v.r.Messages[0].Due, v.r.Messages[0].Due
	for _, m := range v.r.Messages {
		if m.Due < last+3*margin {
			last = m.Due
		}
	}
	v.clock.goTo(first - margin)
	places := map[string]bool{}
	for _, m := range v.due(last) {
		if places[m.Place] {
			continue
		}
		places[m.Place] = true
		p := v.place(m.Place)
		got, err := p.receive()
		if v.clock.Now().UnixMilli() < first-margin/2 {
			require.ErrorIs(v.t, err, client.ErrNoMessage, "%+v is due later", m)
		}
		v.take(m.Place, p, got) // with a busy machine they may be due by now
	}
	v.clock.goTo(last + margin)
	v.receive(last)
}

// margin is the uncertainty of a due time in milliseconds. Receives report only whole seconds.
const margin = 2000

// checkEmpty checks that all queues and subscriptions are empty.
func (v *visitor) checkEmpty() {
	for _, a := range survey(v.ctx, v.t, v.c) {
		for _, count := range []string{"activeMsgNum", "inactiveMsgNum", "delayMsgNum", "preparedMsgNum", "msgCount"} {
			require.Contains(v.t, []any{nil, 0.}, a.Answer[count], "%s %v", a.Action, a.Params)
		}
	}
}

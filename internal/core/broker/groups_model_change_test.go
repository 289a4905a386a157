package broker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// changeMessage releases, deletes, dead-letters or moves a message, which may be in any state or gone.
func (m *groupModel) changeMessage() {
	if len(m.messages) == 0 {
		return
	}
	x := m.messages[len(m.messages)-1-rapid.IntRange(0, len(m.messages)-1).Draw(m.T, "message")]
	if m.attrs.Groups.FIFO && !m.groupedDelay && m.dueAt(x) > m.now { // see pickDue
		return
	}
	call := &api.ChangeMessage{
		At:     api.ShardPosition(x.at),
		Change: rapid.SampledFrom([]api.Change{api.ChangeRelease, api.ChangeDelete, api.ChangeDeadLetter, api.ChangeMove}).Draw(m.T, "change"),
		Force:  rapid.Bool().Draw(m.T, "force"),
	}
	if call.Change == api.ChangeMove {
		call.To = 8
	}
	var want *api.Error
	switch {
	case x.state == "" || x.state == api.StateDeleted:
		want = api.ErrNoSuchMessage
	case x.state == api.StateDead:
		want = api.ErrInTransit
	case x.state == api.StateLocked && x.lockEnd > m.now && !call.Force:
		want = api.ErrInFlight
	case call.Change == api.ChangeDeadLetter && m.attrs.DeadLetter.Queue == 0:
		want = api.ErrNoDeadLetters
	}
	require.Equal(m, want, m.try(call).Err)
	if want != nil {
		return
	}
	switch {
	case call.Change == api.ChangeRelease && x.state == api.StateFailed:
		x.state = api.StateReady
	case call.Change == api.ChangeRelease:
		x.pauseAt = m.now
		m.passTime()
		return
	case call.Change != api.ChangeDelete:
		x.state = api.StateDead
	case x.due > m.now:
		x.state = ""
	default:
		m.deleted(x)
	}
	if x.due > m.now {
		x.due = 0
	}
	if call.Change == api.ChangeDelete {
		require.Equal(m, []Removed{{Shard: groupShard, How: api.DiscardRemoved, N: 1}}, m.out.Removed)
	}
}

// pause pauses the shard now and then, and otherwise resumes it.
func (m *groupModel) pause() {
	m.attrs.Paused = !m.attrs.Paused && rapid.IntRange(0, 2).Draw(m.T, "pause") == 2
	m.version++
	m.apply(&api.SetShard{Version: m.version, Attributes: m.attrs})
}

// positionOf returns the position of the message with this name.
func (r *groupRig) positionOf(name string) command.LaneSeq {
	for at, named := range r.names {
		if named == name {
			return at
		}
	}
	panic("no message " + name)
}

func (r *groupRig) change(name string, call api.ChangeMessage) *api.Error {
	call.At = api.ShardPosition(r.positionOf(name))
	return r.do(&call).Err
}

func TestTakenMessageRefusesItsReceipt(t *testing.T) {
	r := newGroupRig(t, fair)
	r.send("", "m")
	d := r.do(&api.Receive{Max: 1, ReceiveOptions: api.AllReceiveOptions}).Deliveries[0]
	handles, receipts := []api.Handle{d.Handle}, []api.Receipt{{Lane: d.Lane, Seq: d.Seq, First: d.First, Count: d.Count}}
	require.Nil(t, r.change("m", api.ChangeMessage{Change: api.ChangeRelease, Force: true}))
	require.ErrorIs(t, r.do(&api.ChangeVisibility{Handles: handles, Receipts: receipts, Lock: time.Hour}).Errors[0], api.ErrHandleInvalid)
	require.ErrorIs(t, r.do(&api.Delete{Handles: handles, Receipts: receipts}).Errors[0], api.ErrHandleInvalid)
	require.Equal(t, []string{"m"}, r.receive(&api.Receive{Max: 1}))
}

func TestFailedPushNeedsNoForceAfterARestart(t *testing.T) {
	r := newGroupRig(t, fifo)
	r.send("g", "poison", "good")
	r.receive(&api.Receive{Max: 1})
	r.relock("poison", time.Minute)
	require.Equal(t, api.ErrInFlight, r.change("poison", api.ChangeMessage{Change: api.ChangeDelete}), "the attempt is in progress")
	for range 2 { // the pusher may repeat its request
		require.Nil(t, r.do(&api.ChangeVisibility{Handles: []api.Handle{r.handles["poison"]}, Lock: time.Hour, UntilRetry: true}).Errors[0])
	}
	r.restore()
	require.Equal(t, r.now+time.Hour.Milliseconds(), r.b.NextWake(groupShard, r.now))
	require.Nil(t, r.change("poison", api.ChangeMessage{Change: api.ChangeDelete}))
	require.Equal(t, []string{"good"}, r.receive(&api.Receive{Max: 1}))
}

func TestMoveByIDDoesNotCountForTheJob(t *testing.T) {
	r := newGroupRig(t, fair)
	r.send("", "m")
	r.do(&command.StartJob{ID: 1})
	r.do(&command.SetJobState{ID: 1, State: api.JobDone})
	require.Nil(t, r.change("m", api.ChangeMessage{Change: api.ChangeMove, To: 8}))
	r.restore()
	_, leaving := r.b.Job(groupShard)
	require.Zero(t, leaving)
	require.Equal(t, 1, r.do(&command.Reclaim{Number: 1, State: api.JobFailed}).N, "its target was deleted")
	job, _ := r.b.Job(groupShard)
	require.Equal(t, api.JobDone, job.State)
	require.Equal(t, []string{"m"}, r.receive(&api.Receive{Max: 1}))
}

func TestJobTakesRetriesInOrder(t *testing.T) {
	for name, row := range map[string]struct {
		later   time.Duration
		first   string
		retries bool
		taken   int
	}{
		"the first message waits for its retry": {time.Minute, "a", true, 2},
		"the job does not take retries":         {time.Minute, "a", false, 0},
		"the job does not select that message":  {time.Minute, "b", true, 0},
		"a consumer has the first message":      {0, "a", true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := newGroupRig(t, func(a *api.ShardAttributes) { a.Groups.FIFO, a.Backoff.Delay = true, time.Hour })
			r.send("g", "a", "b")
			r.receive(&api.Receive{Max: 1})
			r.now += row.later.Milliseconds()
			r.do(&command.StartJob{ID: 1})
			pick := &command.Pick{ID: 1, Retries: row.retries, Picked: []command.Picked{{To: 8, LaneSeq: r.positionOf(row.first), N: 2}}}
			require.Equal(t, row.taken, r.do(pick).N)
			require.Empty(t, r.receive(&api.Receive{Max: 1}))
		})
	}
}

// purge clears the shard if it has messages that must survive that.
func (m *groupModel) purge() {
	if len(m.in(api.StateDead)) == 0 {
		return
	}
	m.apply(&api.Clear{KeepLeaving: true})
	clear(m.ids)
	clear(m.held)
	m.messages = m.in(api.StateDead)
}

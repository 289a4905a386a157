package engine

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/store"
)

// rig drives a machine that leads a set with one replica. Proposed entries are applied at once, or when the test says so.
type rig struct {
	logged bytes.Buffer

	set   api.SetID
	t     *testing.T
	m     *Machine
	fs    vfs.FS
	log   map[uint64][]byte
	index uint64
	term  uint64
	now   int64
	held  [][]byte // proposed, not applied
	dead  []api.ShardID

	background []func() // work that waits to be run off the loop
	lost       map[store.Ref]error
	peers      map[store.Ref]verdict
	fetched    int
	loads      int
	reads      []int // number of messages in each read
	wire       fakeLink

	exportBytes   int    // Config.ExportBytes from the next restart on; 0: a few messages
	dir           string // of the message index
	withoutBodies bool   // every message is read as empty, so the log need not be kept
}

// verdict is the other replicas' answer about a message: they have it, none has it, or they cannot tell.
type verdict int

const (
	here verdict = iota + 1
	nobody
)

const start = int64(1_700_000_000_000)

var testShard = api.QueueID(7).Shard(0)

func newRig(t *testing.T) *rig { return newRigOf(t, 3, start) }

// newRigOf returns the leader of a new set, which it has raised to the floor.
func newRigOf(t *testing.T, set api.SetID, now int64) *rig {
	r := newFollowerRig(t, set, now)
	r.m.Lead(r.term)
	r.settle()
	return r
}

// newFollowerRig returns a replica of a new set, which does not lead yet.
func newFollowerRig(t *testing.T, set api.SetID, now int64) *rig {
	r := &rig{set: set, t: t, log: make(map[uint64][]byte), index: 1, term: 2, now: now, fs: vfs.NewDisk(rand.New(rand.NewPCG(1, 2))).Mount(),
		lost: make(map[store.Ref]error), peers: make(map[store.Ref]verdict)}
	r.m = New(r.config())
	r.m.Apply(2, r.term, nil)
	r.index = 2
	return r
}

func (r *rig) config() Config {
	return Config{
		Set: r.set, ExportBytes: cmp.Or(r.exportBytes, 256), PageRanges: 3, Node: 1,
		Logger: slog.New(slog.NewTextHandler(&r.logged, nil)),
		FS:     r.fs, Dir: r.dir, Messages: r.messages, Fetch: r.fetch,
		Go: func(work, then func()) {
			r.loads++
			r.background = append(r.background, func() { work(); then() })
		},
		Link:             &r.wire,
		Exec:             func(call func()) bool { call(); return true },
		Read:             func(done func(error)) { done(nil) },
		TransfersPending: func(s, _ api.ShardID) { r.dead = append(r.dead, s) },
	}
}

// messages reads messages from the log, except those marked as lost.
func (r *rig) messages(refs []store.Ref, got func(int, store.Message, error)) {
	r.reads = append(r.reads, len(refs))
	for i, ref := range refs {
		if err := r.lost[ref]; err != nil {
			got(i, store.Message{}, err)
			continue
		}
		got(i, r.message(ref), nil)
	}
}

func (r *rig) message(ref store.Ref) store.Message {
	if r.withoutBodies {
		return store.Message{Ref: ref}
	}
	st, err := command.ReadSlot(bytes.NewReader(r.log[ref.Index]), ref.Slot)
	require.NoError(r.t, err)
	return store.Message{Ref: ref, Origin: st.Origin, Time: st.Time, Body: st.Body}
}

// fetch simulates the other replicas, which answer asynchronously.
func (r *rig) fetch(refs []store.Ref, done func([]store.Message, error)) {
	r.fetched++
	r.background = append(r.background, func() {
		var got []store.Message
		var err error
		for _, ref := range refs {
			switch r.peers[ref] {
			case here:
				got = append(got, r.message(ref))
			case nobody:
				err = cmp.Or(err, maintain.ErrLost)
			default:
				err = errSilent
			}
		}
		done(got, err)
	})
}

var errSilent = errors.New("a replica does not answer")

// runBackground runs all pending background work to its end.
func (r *rig) runBackground() {
	for len(r.background) > 0 {
		f := r.background[0]
		r.background = r.background[1:]
		f()
	}
}

// propose takes one entry from the machine without applying it.
func (r *rig) propose() []byte {
	data := r.m.NextEntry(r.now, 512<<10)
	if data != nil {
		data = slices.Clone(data)
		r.held = append(r.held, data)
	}
	return data
}

func (r *rig) applyHeld() {
	for _, data := range r.held {
		r.index++
		r.log[r.index] = data
		r.m.Apply(r.index, r.term, data)
	}
	r.held = nil
}

// settle proposes and applies entries until no call is queued.
func (r *rig) settle() {
	for range 100 {
		r.runBackground()
		if r.m.Waiting() == 0 {
			return
		}
		r.propose()
		r.applyHeld()
	}
	r.t.Fatal("the machine never comes to rest")
}

// pass advances the time and fires the alarms in order, as the Raft driver would.
func (r *rig) pass(d time.Duration) {
	end := r.now + d.Milliseconds()
	for {
		at := r.m.Wake()
		if at == 0 || at > end {
			break
		}
		r.now = max(r.now, at)
		r.m.Due(r.now)
		r.settle()
	}
	r.now = end
}

type answer struct {
	got *Result
	err error
	n   int
}

func (r *rig) submit(req api.Request) (*answer, *Call) {
	a := &answer{}
	if req.Shard == 0 {
		req.Shard = testShard
	}
	c := r.m.Submit(r.now, req, func(res *Result, err error) {
		a.got, a.err = res, err
		a.n++
		if res == nil {
			return
		}
		r.m.ReadBodies(res)
		if !res.Complete() {
			a.n, a.got = a.n-1, nil
			r.m.ReadRepair(res, func(err error) {
				a.got, a.err = res, err
				a.n++
			})
		}
	})
	return a, c
}

// do submits and settles.
func (r *rig) do(req api.Request) *api.Reply {
	a, _ := r.submit(req)
	r.settle()
	require.Equal(r.t, 1, a.n, "answered once")
	require.NoError(r.t, a.err)
	return &a.got.Reply
}

func (r *rig) open(change func(*api.ShardAttributes)) {
	q := api.DefaultQueueAttributes()
	a := q.ShardAttributes
	if change != nil {
		change(&a)
	}
	require.Nil(r.t, r.do(api.Request{Call: &api.OpenShard{Attributes: a, Version: 1}}).Err)
}

func (r *rig) send(bodies ...string) []api.MsgID {
	send := new(api.Send)
	for _, b := range bodies {
		send.Bodies = append(send.Bodies, []byte(b))
	}
	reply := r.do(api.Request{Call: send})
	require.Nil(r.t, reply.Err)
	return reply.IDs
}

func (r *rig) receive(max int) []api.Message {
	reply := r.do(api.Request{Call: &api.Receive{Max: max}})
	require.Nil(r.t, reply.Err)
	return reply.Messages
}

func (r *rig) delete(handles ...api.Handle) []*api.Error {
	return r.do(api.Request{Call: &api.Delete{Handles: handles}}).Errors
}

func (r *rig) status() api.ShardStatus { return r.do(api.Request{Call: &api.Status{}}).Status }

func bodies(msgs []api.Message) (out []string) {
	for _, m := range msgs {
		out = append(out, string(m.Body))
	}
	return out
}

func TestSendReceiveDelete(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	ids := r.send("a", "b")
	msgs := r.receive(16)
	require.Equal(t, []string{"a", "b"}, bodies(msgs))
	require.Equal(t, ids, []api.MsgID{msgs[0].ID, msgs[1].ID})
	require.Equal(t, api.SetID(3), ids[0].Set())
	require.Equal(t, start, msgs[0].Enqueued.UnixMilli())
	require.Equal(t, start+30_000, msgs[0].NextVisible.UnixMilli())
	require.Equal(t, 1, msgs[0].DequeueCount)
	require.Equal(t, []*api.Error{nil, api.ErrHandleInvalid}, r.delete(msgs[0].Handle, 12345))
	st := r.status()
	require.EqualValues(t, 1, st.Inactive)
	require.EqualValues(t, 0, st.Active)
	require.Equal(t, start, st.MinMsgTime.UnixMilli())
}

// The first deliveries of two queues have different receipt handles.
func TestHandleOfAnotherQueue(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	other := api.QueueID(testShard.Queue() + 1).Shard(0)
	a := api.DefaultQueueAttributes()
	require.Nil(t, r.do(api.Request{Shard: other, Call: &api.OpenShard{Version: 1, Attributes: a.ShardAttributes}}).Err)
	r.send("a")
	require.Nil(t, r.do(api.Request{Shard: other, Call: &api.Send{Bodies: [][]byte{[]byte("b")}}}).Err)
	here := r.receive(1)[0].Handle
	there := r.do(api.Request{Shard: other, Call: &api.Receive{Max: 1}}).Messages[0].Handle
	for _, call := range []api.Call{new(api.Delete), new(api.Release), new(api.ChangeVisibility)} {
		r.do(api.Request{Call: call}.WithHandles([]api.Handle{there}))
	}
	require.EqualValues(t, 1, r.status().Inactive)
	require.Equal(t, []*api.Error{nil}, r.delete(here))
}

// A receive of 20 messages of 1 MiB returns as many as fit, and reports the others as surplus.
func TestLongReplyIsTruncated(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	for range 20 {
		r.send(strings.Repeat("x", 1<<20))
	}
	a, _ := r.submit(api.Request{Call: &api.Receive{Max: 256}})
	r.settle()
	require.Len(t, a.got.Reply.Messages, 16)
	require.Len(t, a.got.Surplus, 4)
	require.Len(t, a.got.Reply.Messages[15].Body, 1<<20)
	require.Nil(t, r.do(api.Request{Call: &api.Release{Handles: a.got.Surplus}}).Err)
	require.Len(t, r.receive(16), 4)
	for range 300 {
		r.send("small")
	}
	require.Len(t, r.receive(256), 256)
}

// A session's send is stored once, whether it is repeated in the same entry, later, or after a restart from a snapshot.
func TestSessionSendIsStoredOnce(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	epoch := r.do(api.Request{Call: &api.OpenSession{ID: 9}}).SessionEpoch
	once := func(number uint64) api.Request {
		return api.Request{Call: &api.Send{
			Bodies:  [][]byte{{'a' + byte(number)}, {'A' + byte(number)}},
			Session: api.Session{ID: 9, Epoch: epoch, Number: number},
		}}
	}
	first, _ := r.submit(once(1))
	again, _ := r.submit(once(1))
	poll, _ := r.submit(api.Request{Call: &api.Receive{Max: 3, Wait: time.Minute}})
	r.settle()
	ids := first.got.Reply.IDs
	require.Len(t, ids, 2)
	require.Equal(t, ids, again.got.Reply.IDs)
	require.Equal(t, []string{"b", "B"}, bodies(poll.got.Reply.Messages))
	r.restart()
	require.Equal(t, ids, r.do(once(1)).IDs)
	require.Len(t, r.do(once(2)).IDs, 2)
	require.Equal(t, []string{"c", "C"}, bodies(r.receive(16)))
	require.EqualValues(t, 2, r.m.Stats().Repeated.Load(), "since the restart")
	require.EqualValues(t, 2, r.m.Stats().Sent.Load())
	require.Equal(t, api.ErrSession, r.do(api.Request{Call: &api.Send{Bodies: [][]byte{{1}}, Session: api.Session{ID: 8, Epoch: 1, Number: 1}}}).Err)
}

func TestEmptyReceiveIsNotProposed(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	before := r.index
	require.Empty(t, r.receive(1))
	require.Equal(t, before, r.index)
}

// A consumer that takes one message at a time needs one entry per message, even if only one message may be in flight.
func TestDeleteAndNextReceiveShareAnEntry(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.MaxInFlight = 1 })
	r.send("first", "second")
	deleted, _ := r.submit(api.Request{Call: &api.Delete{Handles: api.HandlesOf(r.receive(1))}})
	next, _ := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: time.Second}})
	r.propose()
	r.applyHeld()
	require.Equal(t, []int{1, 1}, []int{deleted.n, next.n})
	require.Nil(t, deleted.got.Reply.Errors[0])
	require.Equal(t, "second", string(next.got.Reply.Messages[0].Body))
}

func TestParkedPollSharesEntryWithSend(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	poll, _ := r.submit(api.Request{Call: &api.Receive{Max: 16, Wait: 10 * time.Second}})
	require.Zero(t, r.m.Waiting(), "nothing is proposed for a poll that would come back empty")
	sent, _ := r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("x")}}})
	before := r.index
	r.settle()
	require.Equal(t, before+1, r.index, "both in one entry")
	require.Equal(t, 1, sent.n)
	require.Equal(t, []string{"x"}, bodies(poll.got.Reply.Messages))
}

func TestPollEndsEmptyAfterItsWait(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	poll, _ := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 3 * time.Second}})
	r.pass(2999 * time.Millisecond)
	require.Zero(t, poll.n)
	r.pass(time.Millisecond)
	require.Equal(t, 1, poll.n)
	require.Empty(t, poll.got.Reply.Messages)
}

func TestPollWokenByLockEndAndByDelay(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("locked")
	require.Len(t, r.receive(1), 1)
	poll, _ := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 60 * time.Second}})
	r.pass(29_999 * time.Millisecond)
	require.Zero(t, poll.n)
	r.pass(time.Millisecond)
	require.Equal(t, []string{"locked"}, bodies(poll.got.Reply.Messages))

	r.do(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("later")}, Delay: 12 * time.Second}})
	require.EqualValues(t, 1, r.status().Delayed)
	poll, _ = r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 20 * time.Second}})
	r.pass(11_999 * time.Millisecond)
	require.Zero(t, poll.n)
	r.pass(time.Millisecond)
	require.Equal(t, []string{"later"}, bodies(poll.got.Reply.Messages))
}

// A batch receive waits briefly for delayed messages that are about to be due. It waits no longer than that, and a new send ends the
// wait.
func TestDelayedMessagesAreBatched(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	later := func(body string, delay time.Duration) {
		r.do(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte(body)}, Delay: delay}})
	}
	poll := func(max int, wait time.Duration) *answer {
		a, _ := r.submit(api.Request{Call: &api.Receive{Max: max, Wait: wait}})
		r.settle()
		return a
	}
	for _, body := range []string{"1", "2", "3"} {
		later(body, 5*time.Second)
		r.pass(60 * time.Millisecond)
	}
	later("much later", 8*time.Second)
	batch := poll(16, 10*time.Second)
	r.pass(4900 * time.Millisecond) // the second one is due
	r.status()                      // a status request touches the shard
	r.do(api.Request{Call: &api.Receive{Max: 1}})
	require.Zero(t, batch.n)
	r.pass(40 * time.Millisecond)
	require.Equal(t, []string{"1", "2", "3"}, bodies(batch.got.Reply.Messages))

	batch = poll(16, 10*time.Second)
	r.pass(10 * time.Second)
	require.Equal(t, []string{"much later"}, bodies(batch.got.Reply.Messages))

	for range 50 { // a steady stream of delayed messages
		later("x", time.Second)
		r.pass(10 * time.Millisecond)
	}
	batch, one := poll(16, time.Second), poll(1, time.Second)
	r.pass(700 * time.Millisecond)
	require.Len(t, batch.got.Reply.Messages, 16, "it has all it wants")
	require.Len(t, one.got.Reply.Messages, 1)
	batch = poll(100, time.Second)
	require.Len(t, batch.got.Reply.Messages, 4, "they were there at once")

	batch = poll(100, 5*time.Second)
	later("a", time.Second)
	r.pass(100 * time.Millisecond)
	later("b", time.Second)
	r.pass(950 * time.Millisecond)
	r.send("now")
	require.NotZero(t, batch.n, "what is sent does not wait")

	r.pass(time.Second)
	r.receive(100)
	later("a", time.Second)
	r.pass(100 * time.Millisecond)
	later("b", time.Second)
	batch = poll(100, 950*time.Millisecond)
	r.pass(950 * time.Millisecond)
	require.Equal(t, []string{"a"}, bodies(batch.got.Reply.Messages), "its time is up before the other is due")
}

func TestTwoPollsOneMessage(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	first, _ := r.submit(api.Request{Call: &api.Receive{Max: 16, Wait: time.Second}})
	second, _ := r.submit(api.Request{Call: &api.Receive{Max: 16, Wait: time.Second}})
	r.send("only")
	require.Equal(t, 1, first.n)
	require.Len(t, first.got.Reply.Messages, 1)
	require.Zero(t, second.n)
	r.pass(time.Second)
	require.Equal(t, 1, second.n)
	require.Empty(t, second.got.Reply.Messages)
}

func TestCancelledPollTakesNothing(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	poll, call := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 10 * time.Second}})
	r.m.Cancel(call)
	require.Equal(t, 1, poll.n)
	r.send("kept")
	require.EqualValues(t, 1, r.status().Active)
	require.Equal(t, 1, r.receive(1)[0].DequeueCount)
}

func TestCancelledReceiveNotYetProposedLocksNothing(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("kept")
	got, call := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 10 * time.Second}})
	r.m.Cancel(call)
	r.settle()
	require.Equal(t, 1, got.n)
	require.Empty(t, got.got.Reply.Messages)
	require.Equal(t, []string{"kept"}, bodies(r.receive(1)))
}

func TestCancelledReceiveLeavesItsMessageToAWaitingPoll(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("kept")
	_, call := r.submit(api.Request{Call: &api.Receive{Max: 1}})
	poll, _ := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 10 * time.Second}})
	r.m.Cancel(call)
	r.settle()
	require.Equal(t, 1, poll.n, "the poll still waits")
	require.Equal(t, []string{"kept"}, bodies(poll.got.Reply.Messages))
}

func (r *rig) setVisibility(lock time.Duration, handles ...api.Handle) []*api.Error {
	return r.do(api.Request{Call: &api.ChangeVisibility{Lock: lock, Handles: handles}}).Errors
}

func TestChangeVisibilityMovesTheEndOfALock(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("x")
	h := r.receive(1)[0].Handle
	poll, _ := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: time.Hour}})
	r.pass(29 * time.Second)
	require.Equal(t, []*api.Error{nil, api.ErrHandleInvalid}, r.setVisibility(time.Minute, h, 77))
	r.pass(59_999 * time.Millisecond)
	require.Zero(t, poll.n, "the lock was extended")
	require.Equal(t, []*api.Error{nil}, r.setVisibility(5*time.Second, h))
	r.pass(4_999 * time.Millisecond)
	require.Zero(t, poll.n)
	r.pass(time.Millisecond)
	require.Equal(t, 1, poll.n, "the alarm is where the lock ends now")
	h = poll.got.Reply.Messages[0].Handle

	poll, _ = r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: time.Minute}})
	require.Equal(t, []*api.Error{nil}, r.setVisibility(0, h))
	r.settle()
	require.Equal(t, 1, poll.n, "given back at once")
	require.Equal(t, 3, poll.got.Reply.Messages[0].DequeueCount)
	require.Equal(t, []*api.Error{api.ErrHandleInvalid}, r.setVisibility(time.Minute, h))
}

func TestReleaseUndoesTheReceive(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("m")
	h := r.receive(1)[0].Handle
	require.Nil(t, r.do(api.Request{Call: &api.Release{Handles: []api.Handle{h}}}).Err)
	again := r.receive(1)
	require.Len(t, again, 1)
	require.Equal(t, 1, again[0].DequeueCount)
	require.Equal(t, api.ErrHandleInvalid, r.delete(h)[0])
}

func TestLostLeadership(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	proposedAndKept, _ := r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("kept")}}})
	r.propose()
	proposedAndLost, _ := r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("lost")}}})
	lost := r.propose()
	r.held = r.held[:1]
	notProposed, _ := r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("not proposed")}}})
	parked, _ := r.submit(api.Request{Shard: testShard + 128, Call: &api.Receive{Max: 1, Wait: time.Second}})
	r.m.Follow()
	var nl *api.NotLeaderError
	require.ErrorAs(t, notProposed.err, &nl)
	require.ErrorAs(t, parked.err, &nl)
	require.Zero(t, proposedAndKept.n)

	r.applyHeld() // the new leader commits the first entry of the old one
	require.Equal(t, 1, proposedAndKept.n)
	require.Len(t, proposedAndKept.got.Reply.IDs, 1)
	require.Zero(t, proposedAndLost.n)
	r.index++
	r.m.Apply(r.index, r.term+1, nil) // and then its own empty entry
	require.ErrorIs(t, proposedAndLost.err, api.ErrDropped)

	refused, _ := r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("x")}}})
	require.ErrorAs(t, refused.err, &nl)
	_ = lost
}

func TestTimeOfAnEarlierLeadershipIsForgotten(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.m.Due(start + 5000) // nothing was stored at that time
	r.m.Follow()
	r.index++
	r.m.Apply(r.index, 3, nil)
	r.term = 4
	r.m.Lead(4)
	r.now = start + 100
	r.send("m")
	require.Equal(t, start+100, r.m.Time())
}

func TestCloseLeavesOutcomesUnknown(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	a, _ := r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("x")}}})
	r.propose()
	r.m.Close()
	require.ErrorIs(t, a.err, api.ErrUnknownOutcome)
}

// A snapshot may contain the entry for which a call waits. ErrDropped would make the caller resend a message that is already stored.
func TestRestoreLeavesOutcomesUnknown(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	before, files := r.snapshot()
	a, _ := r.submit(api.Request{Shard: testShard, Call: &api.Send{Bodies: [][]byte{[]byte("a")}}})
	r.propose()
	r.m.Follow()
	require.NoError(t, r.m.Restore(r.index+10, before, files))
	r.m.Apply(r.index+11, r.term+1, nil)
	require.ErrorIs(t, a.err, api.ErrUnknownOutcome)
}

func TestRetention(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.MsgRetention = 60 * time.Second })
	r.send("old")
	r.pass(10 * time.Second)
	r.send("young")
	r.pass(49_999 * time.Millisecond)
	require.EqualValues(t, 2, r.status().Active)
	r.pass(time.Millisecond)
	require.EqualValues(t, 1, r.status().Active)
	require.Equal(t, []string{"young"}, bodies(r.receive(16)))
	// A locked message expires too, without any request.
	r.pass(20 * time.Second)
	require.Empty(t, r.live())
}

func TestRetentionIsJudgedByClusterTime(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.MsgRetention = time.Minute })
	r.send("m")
	r.pass(59 * time.Second)
	require.EqualValues(t, 1, r.status().Active)
	r.pass(time.Second)
	require.EqualValues(t, 0, r.status().Active)
}

func TestRewindByTime(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.Rewind = time.Hour })
	var sent []time.Time
	for i := range 5 {
		sent = append(sent, time.UnixMilli(r.now))
		r.send(fmt.Sprint(i))
		r.pass(10 * time.Second)
	}
	for _, m := range r.receive(16) {
		require.Nil(t, r.delete(m.Handle)[0])
	}
	require.Empty(t, r.receive(16))
	require.EqualValues(t, 5, r.status().Rewindable)
	require.Nil(t, r.do(api.Request{Call: &api.Rewind{Time: sent[2]}}).Err)
	require.Equal(t, []string{"2", "3", "4"}, bodies(r.receive(16)))
	require.Equal(t, api.ErrRewindTime, r.do(api.Request{Call: &api.Rewind{Time: sent[4]}}).Err, "later than the oldest message not deleted")
	require.Equal(t, api.ErrRewindTime, r.do(api.Request{Call: &api.Rewind{Time: sent[0].Add(-2 * time.Hour)}}).Err)
	r.pass(time.Hour)
	require.EqualValues(t, 0, r.status().Rewindable)
}

func TestSecondRewindBringsBackWhatWasDeletedSinceTheFirst(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.Rewind = time.Hour })
	first := time.UnixMilli(r.now)
	for i := range 4 {
		r.send(fmt.Sprint(i))
		r.pass(time.Second)
	}
	got := r.receive(4)
	for _, m := range got[:3] {
		require.Nil(t, r.delete(m.Handle)[0])
	}
	// The last message is still locked, so the first rewind skips it, wherever the cursor is. Then it is deleted.
	require.Nil(t, r.do(api.Request{Call: &api.Rewind{Time: first}}).Err)
	require.Nil(t, r.delete(got[3].Handle)[0])
	require.Nil(t, r.do(api.Request{Call: &api.Rewind{Time: first}}).Err)
	require.Equal(t, []string{"0", "1", "2", "3"}, bodies(r.receive(16)))
}

func TestRewindNeedsTheAttribute(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	require.Equal(t, api.ErrNotRewindable, r.do(api.Request{Call: &api.Rewind{Time: time.UnixMilli(r.now)}}).Err)
}

// A message that is not due for months, or was sent long before it was due, does not prevent a rewind.
func TestRewindWithLongDelayedMessage(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.Rewind, a.MsgRetention = time.Minute, 365*24*time.Hour })
	require.Nil(t, r.sendDelayed(90*24*time.Hour, "in three months"))
	require.Nil(t, r.sendDelayed(5*time.Minute, "in five minutes"))
	r.pass(5*time.Minute + time.Second)
	r.send("order")
	sent := r.now
	for _, m := range r.receive(2) {
		if string(m.Body) == "order" {
			require.Nil(t, r.delete(m.Handle)[0])
		}
	}
	r.pass(10 * time.Second)
	require.Equal(t, api.ErrRewindTime, r.do(api.Request{Call: &api.Rewind{Time: time.UnixMilli(sent)}}).Err, "the other one is due and not deleted")
	require.Nil(t, r.do(api.Request{Call: &api.Rewind{Time: time.UnixMilli(sent - 1000)}}).Err)
	require.Equal(t, []string{"order"}, bodies(r.receive(2)))
}

func TestDeadLettersAreAnnouncedWithoutTraffic(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, Policy: api.PolicyReceives, MaxReceiveCount: 1}
	})
	sent := time.UnixMilli(r.now)
	ids := r.send("poison")
	require.Len(t, r.receive(1), 1)
	r.pass(31 * time.Second)
	require.Contains(t, r.dead, testShard)
	reply := r.do(api.Request{Call: &api.TransferList{Max: 10}})
	require.Equal(t, []string{"poison"}, bodies(reply.Messages))
	require.Equal(t, ids[0], reply.Messages[0].ID)
	require.EqualValues(t, 9, reply.Destination)
	source := api.Source{Queue: testShard.Queue(), Enqueued: reply.Messages[0].Enqueued, DequeueCount: reply.Messages[0].DequeueCount}
	require.Equal(t, api.Source{Queue: testShard.Queue(), Enqueued: sent, DequeueCount: 1}, source)

	other := api.QueueID(9).Shard(0)
	q := api.DefaultQueueAttributes()
	require.Nil(t, r.do(api.Request{Shard: other, Call: &api.OpenShard{Attributes: q.ShardAttributes, Version: 1}}).Err)
	for range 2 { // a repeated transfer changes nothing
		tr := r.do(api.Request{Shard: other, Call: &api.Transfer{From: testShard, Base: reply.CompleteBelow, Number: reply.FirstTransfer,
			IDs: []api.MsgID{reply.Messages[0].ID}, Sources: []api.Source{source}, Bodies: [][]byte{reply.Messages[0].Body}}})
		require.Nil(t, tr.Err)
		require.Equal(t, reply.FirstTransfer+1, tr.NextTransfer)
	}
	require.Nil(t, r.do(api.Request{Call: &api.Forget{Number: reply.FirstTransfer + 1}}).Err)
	require.Empty(t, r.do(api.Request{Call: &api.TransferList{Max: 10}}).Messages)
	r.restart()
	got := r.do(api.Request{Shard: other, Call: &api.Receive{Max: 16}}).Messages
	require.Len(t, got, 1)
	require.Equal(t, ids[0], got[0].ID, "a message keeps its id")
	require.Equal(t, "poison", string(got[0].Body))
	require.Equal(t, 1, got[0].DequeueCount)
	require.Equal(t, &source, got[0].Source)

	// A job moves the message back, and it is dead-lettered again. The transfer list reports that, but a consumer does not see it.
	home := api.Source{Enqueued: time.UnixMilli(sent.UnixMilli())}
	require.Nil(t, r.do(api.Request{Call: &api.Transfer{From: other, IDs: ids, Sources: []api.Source{home}, Bodies: [][]byte{[]byte("poison")}}}).Err)
	require.Nil(t, r.receive(1)[0].Source)
	r.pass(31 * time.Second)
	require.Equal(t, &home, r.do(api.Request{Call: &api.TransferList{Max: 10}}).Messages[0].Source)
	require.Nil(t, r.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}}).Err)
	require.Nil(t, r.do(api.Request{Shard: other, Call: &api.Job{ID: 5, Spec: &api.JobSpec{}}}).Err)
	for number, returned := range []int{0, 1} {
		require.Nil(t, r.do(api.Request{Shard: other, Call: &api.Transfer{From: testShard, Base: 20, Number: uint64(20 + number), Returned: returned,
			IDs: ids, Sources: []api.Source{source}, Bodies: [][]byte{[]byte("poison")}}}).Err)
	}
	status, err := api.ReadPayload[api.JobStatus](r.do(api.Request{Shard: other, Call: &api.Job{}}).Payload)
	require.NoError(t, err)
	require.EqualValues(t, 1, status.Returned, "others died for the first time")
}

func TestDeadByAgeIsAnnouncedWithoutTraffic(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, Policy: api.PolicyAge, MaxTimeToLive: 300 * time.Second}
	})
	r.send("a", "b")
	r.pass(299_999 * time.Millisecond)
	require.Empty(t, r.dead)
	r.pass(time.Millisecond)
	require.Contains(t, r.dead, testShard)
}

func TestUnknownShard(t *testing.T) {
	r := newRig(t)
	require.Equal(t, api.ErrQueueNotExist, r.do(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("x")}}}).Err)
	require.Equal(t, api.ErrQueueNotExist, r.do(api.Request{Call: &api.Receive{Max: 1, Wait: time.Second}}).Err)
	require.Equal(t, api.ErrQueueNotExist, r.do(api.Request{Call: &api.Status{}}).Err)
}

func TestDropEndsParkedPolls(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	poll, _ := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 10 * time.Second}})
	r.do(api.Request{Call: &api.DropShard{}})
	require.Equal(t, api.ErrQueueNotExist, poll.got.Reply.Err)
}

func TestSnapshotRoundTrip(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("a", "b", "c")
	msgs := r.receive(2)
	r.delete(msgs[0].Handle)
	snapshot, files := r.snapshot()
	restored := New(r.config())
	require.NoError(t, restored.Restore(r.index, snapshot, files))
	require.Equal(t, r.m.Broker().Digest(), restored.Broker().Digest())
	require.Equal(t, r.m.Digest(), restored.Digest())
	require.Equal(t, r.m.Time(), restored.Time())
	r.m = restored
	r.m.Lead(r.term)
	require.Equal(t, []string{"c"}, bodies(r.receive(16)))
	require.Error(t, restored.Restore(5, snapshot[:len(snapshot)/2], files))
	require.Error(t, restored.Restore(5, []byte{99}, nil))
	require.NoError(t, restored.Restore(5, nil, nil))
	require.Zero(t, restored.Time())
}

func TestEntriesStaySmall(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	body := make([]byte, 64<<10)
	for range 20 {
		r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{body}}})
	}
	n := 0
	for r.m.Waiting() > 0 {
		require.LessOrEqual(t, len(r.propose()), 512<<10)
		r.applyHeld()
		n++
	}
	require.Equal(t, 3, n)
	require.EqualValues(t, 20, r.status().Active)
}

// Once a shard is touched, the leader keeps proposing entries by itself until the in-flight table has no expired lock left.
func TestManyExpiredLocksAreProcessed(t *testing.T) {
	const n = 10_000
	r := newRig(t)
	r.stopKeepalive() // such an entry would touch the shard
	r.open(nil)
	batch := make([]string, 1000)
	for range n / len(batch) {
		r.send(batch...)
	}
	for range n / len(batch) {
		require.Len(t, r.receive(len(batch)), len(batch))
	}
	r.pass(30 * time.Second)
	require.False(t, r.m.b.HasUnlockBacklog(testShard), "nobody has asked yet")
	r.send("one more")
	require.True(t, r.m.b.HasUnlockBacklog(testShard), "it was too much for one entry")
	before := r.index
	r.pass(100 * time.Millisecond)
	require.False(t, r.m.b.HasUnlockBacklog(testShard))
	require.EqualValues(t, 2, r.index-before, "10,000 locks in turns of 4,096, the first of which went with the send")
	require.EqualValues(t, n+1, r.status().Active)
	require.EqualValues(t, start+(4*24*time.Hour).Milliseconds(), r.m.alarms.next(), "nothing more is to be done before retention")
}

package engine

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
)

// serviceRig is a rig behind a Service. Calls wait until turn is called, as they would wait for a real loop. Readers run in between.
type serviceRig struct {
	*rig
	s     *Service
	calls []set.Timed
	ended bool
}

func newServiceRig(t *testing.T) *serviceRig {
	b := &serviceRig{rig: newRig(t)}
	b.open(nil)
	b.s = &Service{Machine: b.m, Loop: b, Go: func(f func()) { b.background = append(b.background, f) }}
	return b
}

func (b *serviceRig) Exec(call set.Timed) bool {
	if !b.ended {
		b.calls = append(b.calls, call)
	}
	return !b.ended
}

func (b *serviceRig) ExecForNextEntry(call set.Timed) bool { return b.Exec(call) }

// take runs the waiting calls without proposing an entry.
func (b *serviceRig) take() {
	for len(b.calls) > 0 {
		call := b.calls[0]
		b.calls = b.calls[1:]
		call.Run(b.now)
	}
}

// turn runs everything until nothing is left to do.
func (b *serviceRig) turn() {
	for range 100 {
		b.take()
		b.applyHeld()
		b.settle()
		if len(b.calls) == 0 {
			return
		}
	}
	b.t.Fatal("the service never comes to rest")
}

// started holds the answer to a Start once it has arrived.
type started struct {
	api.Pending
	reply *api.Reply
	err   error
	n     int
}

func (b *serviceRig) start(req api.Request) *started {
	req.Shard = testShard
	a := new(started)
	a.Pending = b.s.Start(req, func(reply *api.Reply, err error) {
		a.reply, a.err = reply, err
		a.n++
	})
	return a
}

func (b *serviceRig) canceled(a *started) {
	b.t.Helper()
	require.Equal(b.t, 1, a.n)
	require.ErrorIs(b.t, a.err, context.Canceled)
	require.Nil(b.t, a.reply)
}

func TestServiceAnswers(t *testing.T) {
	b := newServiceRig(t)
	sent := b.start(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("a"), []byte("b")}}})
	got := b.start(api.Request{Call: &api.Receive{Max: 16, Wait: time.Second}})
	require.Zero(t, sent.n+got.n, "nothing happens before the loop turns")
	b.turn()
	require.Equal(t, 1, sent.n)
	require.Len(t, sent.reply.IDs, 2)
	require.Equal(t, 1, got.n)
	require.Equal(t, []string{"a", "b"}, bodies(got.reply.Messages))
	require.Equal(t, sent.reply.IDs[0], got.reply.Messages[0].ID)
	sent.Cancel()
	got.Cancel()
	b.turn()
	require.Equal(t, 2, sent.n+got.n, "answered once")
	require.EqualValues(t, 2, b.status().Inactive, "what was handed over stays locked")
}

// An empty reply would wrongly tell the client that the queue is empty.
func TestReceiveRetriesWhenAllItsMessagesAreLost(t *testing.T) {
	b := newServiceRig(t)
	for _, id := range b.send("a", "b", "c") {
		b.damage(id, nobody)
	}
	b.send("d")
	for _, want := range [][]string{{"d"}, nil} {
		a := b.start(api.Request{Call: &api.Receive{Max: 1}})
		b.turn()
		require.NoError(t, a.err)
		require.Equal(t, want, bodies(a.reply.Messages))
	}
	require.EqualValues(t, 3, b.m.Stats().Quarantined.Load())
}

// At whatever stage a receive is when its client disconnects, the next consumer gets the message, and the abandoned receive does not
// count as a delivery.
func TestReceiveOfAClientThatDisconnected(t *testing.T) {
	for name, goes := range map[string]func(b *serviceRig, a *started){
		"before the loop has it": func(b *serviceRig, a *started) { a.Cancel() },
		"parked":                 func(b *serviceRig, a *started) { b.take(); a.Cancel() },
		"queued":                 func(b *serviceRig, a *started) { b.send0(); b.take(); a.Cancel() },
		"in an entry":            func(b *serviceRig, a *started) { b.send0(); b.take(); b.propose(); a.Cancel() },
		"applied, not read":      func(b *serviceRig, a *started) { b.send0(); b.take(); b.propose(); b.applyHeld(); a.Cancel() },
		"its message is fetched from a replica": func(b *serviceRig, a *started) {
			id := b.send("m")[0]
			b.damage(id, here)
			b.take()
			b.propose()
			b.applyHeld()
			b.background[0]() // the reader finds the damage
			b.background = b.background[1:]
			require.Len(b.t, b.calls, 1)
			a.Cancel()
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newServiceRig(t)
			a := b.start(api.Request{Call: &api.Receive{Max: 1, Wait: time.Minute}})
			goes(b, a)
			b.canceled(a)
			if b.sentNothing() {
				b.send("m")
			}
			b.turn()
			b.canceled(a)
			got := b.receive(1)
			require.Equal(t, []string{"m"}, bodies(got))
			require.Equal(t, 1, got[0].DequeueCount)
		})
	}
}

// send0 submits a send ahead of the waiting calls, so that they share an entry.
func (b *serviceRig) send0() { b.submit(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("m")}}}) }

func (b *serviceRig) sentNothing() bool {
	return b.m.Stats().Sent.Load() == 0 && b.m.Waiting() == 0 && len(b.held) == 0
}

func TestCancelledSendIsNotStored(t *testing.T) {
	b := newServiceRig(t)
	a := b.start(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("m")}}})
	b.take()
	a.Cancel()
	b.canceled(a)
	b.turn()
	b.canceled(a)
	require.True(t, b.sentNothing())
}

func TestServiceOfALoopThatHasEnded(t *testing.T) {
	b := newServiceRig(t)
	b.ended = true
	a := b.start(api.Request{Call: &api.Receive{Max: 1}})
	require.ErrorIs(t, a.err, api.ErrStopping)
	a.Cancel()
	require.Equal(t, 1, a.n)
}

// A reader that waits for the disk does not block the other results, and the number of readers is limited.
func TestReadersPileUp(t *testing.T) {
	b := newServiceRig(t)
	entered, leave := make(chan struct{}, 1000), make(chan struct{})
	var wg sync.WaitGroup
	var q readers
	reading := func() { entered <- struct{}{}; <-leave }
	s := &Service{Machine: b.m, Loop: &slowLoop{reading}}
	for range 1000 {
		t := &task{s: s, req: api.Request{Call: &api.Receive{}}}
		t.settled.Store(true)
		q.add(wg.Go, readJob{t, &Result{Reply: api.Reply{Messages: []api.Message{{Handle: 1}}}}})
	}
	for range maxReaders {
		<-entered
	}
	require.Equal(t, maxReaders, q.running)
	close(leave)
	wg.Wait()
	require.Len(t, entered, 1000-maxReaders)
	require.Zero(t, q.running)
}

// A result that arrives while the only reader waits for the disk gets a reader of its own.
func TestReadersBehindASlowOne(t *testing.T) {
	b := newServiceRig(t)
	entered, leave := make(chan struct{}, 2), make(chan struct{})
	var wg sync.WaitGroup
	var q readers
	s := &Service{Machine: b.m, Loop: &slowLoop{func() { entered <- struct{}{}; <-leave }}}
	for range cap(entered) {
		t := &task{s: s, req: api.Request{Call: &api.Receive{}}}
		t.settled.Store(true)
		q.add(wg.Go, readJob{t, &Result{Reply: api.Reply{Messages: []api.Message{{Handle: 1}}}}})
		<-entered
	}
	close(leave)
	wg.Wait()
	require.Zero(t, q.running)
}

// Results in memory are read by the readers that are already running. A reader starts another only when the previously started one
// is running.
func TestReadersOfABurst(t *testing.T) {
	b := newServiceRig(t)
	var started []func()
	var q readers
	start := func(f func()) { started = append(started, f) }
	read := 0
	s := &Service{Machine: b.m, Loop: &slowLoop{func() { read++ }}}
	for range 100 {
		t := &task{s: s, req: api.Request{Call: &api.Receive{}}}
		t.settled.Store(true)
		q.add(start, readJob{t, &Result{Reply: api.Reply{Messages: []api.Message{{Handle: 1}}}}})
	}
	require.Len(t, started, 1)
	started[0]()
	require.Equal(t, 100, read)
	require.Len(t, started, 2, "the first reader has left results behind when it took its first, and one reader is on its way")
	started[1]()
	require.Len(t, started, 2)
	require.Zero(t, q.running)
}

// A reader requests the messages of all its results at once. An unreadable message fails only its own result.
func TestBurstIsReadInOneBatch(t *testing.T) {
	b := newServiceRig(t)
	sent := b.start(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("a"), []byte("b"), []byte("c"), []byte("d"), []byte("e"), []byte("f"), []byte("g"), []byte("h")}}})
	b.turn()
	var got [8]*started
	for i := range got {
		got[i] = b.start(api.Request{Call: &api.Receive{Max: 1, Wait: time.Second}})
	}
	b.lost[store.Ref{Index: sent.reply.IDs[1].Index(), Slot: sent.reply.IDs[1].Slot()}] = errors.New("the disk says no")
	b.reads = nil
	b.turn()
	require.Equal(t, []int{2, 1, 1, 1, 1, 1, 1}, b.reads, "messages read at once: one of four results that wait, at least one")
	for i, a := range got {
		require.Equal(t, 1, a.n)
		if i == 1 {
			require.ErrorContains(t, a.err, "the disk says no")
			continue
		}
		require.NoError(t, a.err)
		require.Equal(t, string(rune('a'+i)), string(a.reply.Messages[0].Body))
	}
}

// A reader reads at most minReplyMessages messages before it completes the first result.
func TestShareOfAReader(t *testing.T) {
	of := func(results, messages int) int {
		var line readLine
		for range results {
			line.waiting = append(line.waiting, readJob{&task{}, newDelivery(messages)})
		}
		return line.share()
	}
	require.Equal(t, 1, of(1, 1))
	require.Equal(t, 1, of(7, 1))
	require.Equal(t, 2, of(8, 1))
	require.Equal(t, minReplyMessages, of(1000, 1))
	require.Equal(t, minReplyMessages/4, of(1000, 4))
	require.Equal(t, 1, of(1000, 256))
}

// A request that can have no effect before the next entry does not wake the loop. A poll that does not wait does, because it may be
// answered without an entry.
func TestWhichRequestsWakeTheLoop(t *testing.T) {
	for _, c := range []struct {
		req  api.Request
		late bool
	}{
		{api.Request{Call: &api.Send{}}, true},
		{api.Request{Call: &api.Delete{}}, true},
		{api.Request{Call: &api.Receive{Wait: time.Second}}, true},
		{api.Request{Call: &api.Receive{}}, false},
		{api.Request{Call: &api.Status{}}, false},
	} {
		var l recordingLoop
		s := &Service{Machine: newServiceRig(t).m, Loop: &l}
		s.Start(c.req, func(*api.Reply, error) {})
		require.Equal(t, recordingLoop{c.late}, l, "%+v", c.req)
	}
}

// recordingLoop is a loop that records which of its methods was called last.
type recordingLoop struct{ late bool }

func (l *recordingLoop) Exec(set.Timed) bool             { l.late = false; return true }
func (l *recordingLoop) ExecForNextEntry(set.Timed) bool { l.late = true; return true }

// A result with one id, error or message, as most requests have, costs one allocation.
func TestSingleItemResultAllocatesOnce(t *testing.T) {
	var res *Result
	require.Equal(t, 1.0, testing.AllocsPerRun(100, func() { res = newDelivery(1) }))
	require.Len(t, res.positions, 1)
	require.Len(t, res.Reply.Messages, 1)
	one := &broker.Result{Errors: []*api.Error{api.ErrHandleInvalid}}
	require.Equal(t, 1.0, testing.AllocsPerRun(100, func() { res = handled(one) }))
	require.Equal(t, one.Errors, res.Reply.Errors)
	one.Errors[0] = nil
	require.Equal(t, api.ErrHandleInvalid, res.Reply.Errors[0], "the broker's memory is used again")
	two := &broker.Result{Errors: []*api.Error{nil, api.ErrHandleInvalid}}
	require.Equal(t, two.Errors, handled(two).Reply.Errors)
	require.Len(t, newDelivery(2).Reply.Messages, 2)
}

// slowLoop runs a test function whenever it is called.
type slowLoop struct{ call func() }

func (l *slowLoop) Exec(set.Timed) bool             { l.call(); return true }
func (l *slowLoop) ExecForNextEntry(set.Timed) bool { l.call(); return true }

// The joined requests that get no message ask again at once, and must then find the messages that did not fit into the reply.
func TestJoinedReceiveIsAnsweredWhenItsSurplusIsBack(t *testing.T) {
	b := newServiceRig(t)
	for range 20 {
		b.send(string(make([]byte, 1<<20)))
	}
	got, ready := 0, int64(0)
	b.s.Start(api.Request{Shard: testShard, Call: &api.Receive{Max: 20, Joined: true}}, func(reply *api.Reply, err error) {
		require.NoError(t, err)
		got, ready = len(reply.Messages), b.m.b.Ready(testShard, b.now)
	})
	b.turn()
	require.Equal(t, 16, got)
	require.EqualValues(t, 4, ready)
}

// A leader may be replaced for the same reason that made it slow, so its pending requests are counted too, once each.
func TestArrivalsOfALeaderThatIsReplaced(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	arrive := func(at time.Duration, call api.Call) {
		c := &Call{arrival: at}
		r.m.submit(r.now, c, api.Request{Shard: testShard, Call: call}, nil)
	}
	arrive(1, &api.Receive{Max: 1, Wait: time.Hour})
	arrive(2, &api.Send{Bodies: [][]byte{{1}, {2}}, Joined: true})
	r.propose()
	arrive(3, &api.Delete{Handles: []api.Handle{1}})
	require.Empty(t, r.m.TakeArrivals())
	r.m.Follow()
	r.applyHeld()
	require.Equal(t, []time.Duration{3, 2, 2}, r.m.TakeArrivals())
}

func TestLargeBatchesAreShortenedBehindALongQueue(t *testing.T) {
	var q readers
	b := newServiceRig(t)
	surplus := func(call *api.Receive, bytes uint32) int {
		r, f := newDelivery(10), newReadPlan(10)
		q.add(func(func()) {}, readJob{&task{s: b.s, req: api.Request{Shard: testShard, Call: call}}, r})
		f.refs = f.refs[:10]
		for i := range 10 {
			f.places = append(f.places, replySlot{r: r, i: i, bytes: bytes})
		}
		f.truncate(r, 0)
		return len(r.Surplus)
	}
	for range longQueue {
		require.Zero(t, surplus(&api.Receive{}, 1<<20))
	}
	require.Equal(t, 9, surplus(&api.Receive{}, 1<<20))
	require.Zero(t, surplus(&api.Receive{}, 64<<10))
	require.Zero(t, surplus(&api.Receive{NoLock: true}, 1<<20))
	require.Zero(t, surplus(&api.Receive{Attempt: api.NewDedupHash("a")}, 1<<20))
}

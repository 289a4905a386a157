//go:build integration

package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
	"github.com/opencmq/cmq/test/support/cluster"
)

const (
	// recorderLock is the visibility timeout. It is short, because a message whose receive was lost with a node stays invisible that
	// long. It is longer than any client holds a receipt handle.
	recorderLock = 4 * time.Second
	longestHold  = recorderLock * 5 / 8
	// deadLetterPrefix begins the body of a message that consumers release until it becomes a dead letter.
	deadLetterPrefix = "doomed"
)

// recorder runs clients and records each request and response in a history for package check. Its methods do not retry unless their
// comments say so.
type recorder struct {
	t     *testing.T
	ctx   context.Context // for requests, so that stopping a client does not cancel its request
	began time.Time
	keys  atomic.Int64

	mu      sync.Mutex
	history check.History
	counts  map[string]int
}

// observed is a queue or topic, with the clients' state about its relocations.
type observed struct {
	name           string
	topic, ordered bool
	source         string // the queue whose dead letters it gets

	mu        sync.Mutex
	relocated chan struct{} // closed when the next relocation has finished
	spent     []string      // receipt handles that were used since the last takeSpent
}

func (o *observed) nextRelocation() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.relocated == nil {
		o.relocated = make(chan struct{})
	}
	return o.relocated
}

func (o *observed) wasRelocated() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.relocated != nil {
		close(o.relocated)
		o.relocated = nil
	}
}

func (o *observed) spend(handles []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.spent = append(o.spent, handles...)
}

func (o *observed) takeSpent() (handles []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	handles, o.spent = o.spent, nil
	return handles
}

func (w *recorder) count(what string, n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.counts[what] += n
}

func (w *recorder) invoke(op *check.Op) *check.Op {
	w.mu.Lock()
	defer w.mu.Unlock()
	op.Call = time.Since(w.began)
	return w.history.Invoke(op)
}

// finish records the outcome of an operation, and reports whether it succeeded.
func (w *recorder) finish(op *check.Op, err error) bool {
	outcome := check.OK
	if err != nil {
		outcome = check.Info
		if client.OutcomeOf(err) == client.NotStored && !op.Session { // a session's request will be retried
			outcome = check.Fail
		}
		w.failed(op.Queue, string(op.Kind), err)
	}
	op.Finish(time.Since(w.began), outcome)
	return err == nil
}

// failed checks that a killed node can explain the error, and backs off. A node that has just started rejects requests with
// ErrThrottled.
func (w *recorder) failed(queue, what string, err error) {
	refusal, ok := errors.AsType[*client.Error](err)
	never := []int{api.ErrMoved.Module, api.ErrSealed.Module, client.ErrSession.Module, client.ErrRequestOld.Module}
	if ok && !errors.Is(err, client.ErrThrottled) && (refusal.Code != api.ErrInternal.Code || slices.Contains(never, refusal.Module)) {
		w.t.Errorf("%s: %s at %v: %v", queue, what, time.Since(w.began), err)
	}
	w.count("requests that failed", 1)
	cluster.Pause(w.ctx)
}

// bodies returns up to maxCount unique bodies.
func (w *recorder) bodies(prefix string, maxCount int) (list []string) {
	for range 1 + rand.IntN(maxCount) {
		list = append(list, cluster.Body(fmt.Sprint(prefix, w.keys.Add(1)), 20+rand.IntN(500)))
	}
	return list
}

func parseAll[T ~uint64](texts ...string) (list []T) {
	for _, text := range texts {
		n, _ := strconv.ParseUint(text, 10, 64) // the checker reports 0 as unknown
		list = append(list, T(n))
	}
	return list
}

func (w *recorder) send(q *client.Queue, bodies []string, delay time.Duration) {
	op := w.invoke(&check.Op{Kind: check.Send, Queue: q.Name(), Bodies: bodies, Delay: delay})
	ids, err := q.BatchSend(w.ctx, bodies, delay)
	op.IDs = parseAll[api.MsgID](ids...)
	w.finish(op, err)
}

func (w *recorder) publish(topic *client.Topic) {
	op := w.invoke(&check.Op{Kind: check.Publish, Queue: topic.Name(), Bodies: w.bodies("", 3)})
	ids, err := topic.BatchPublish(w.ctx, op.Bodies, client.PublishOptions{})
	op.IDs = parseAll[api.MsgID](ids...)
	w.finish(op, err)
}

// inSession returns a producer that retries each request until it gets a response. Sometimes it repeats an old request, which must
// return the same ids.
func (w *recorder) inSession(q *client.Queue, s client.Session) func() {
	var requests [][]string
	put := func(kind check.Kind, number int) bool {
		op := w.invoke(&check.Op{Kind: kind, Queue: q.Name(), Bodies: requests[number-1], Session: true})
		ids, err := q.SendNumbered(w.ctx, s, uint64(number), op.Bodies, 0)
		op.IDs = parseAll[api.MsgID](ids...)
		return w.finish(op, err)
	}
	return func() {
		requests = append(requests, w.bodies("", 2))
		for kind := check.Send; !put(kind, len(requests)) && w.running(); kind = check.Resend {
		}
		if rand.IntN(4) == 0 && put(check.Resend, len(requests)-rand.IntN(min(len(requests), 100))) {
			w.count("old sends of sessions put again", 1)
		}
	}
}

func (w *recorder) running() bool { return w.ctx.Err() == nil && !w.t.Failed() }

// mayHold calls use. Usually it does so at once. Otherwise it calls use in a goroutine, after the queue's next relocation or after
// longestHold.
func (w *recorder) mayHold(o *observed, holders *sync.WaitGroup, what string, n int, use func()) {
	if o.ordered || rand.IntN(4) > 0 {
		use()
		return
	}
	relocated := o.nextRelocation()
	holders.Go(func() {
		select {
		case <-relocated:
			w.count(what+" held across a relocation", n)
		case <-time.After(longestHold):
		}
		use()
	})
}

func (w *recorder) prepare(q *client.Queue, o *observed, holders *sync.WaitGroup) {
	op := w.invoke(&check.Op{Kind: check.Prepare, Queue: q.Name(), Bodies: w.bodies("", 3)})
	ids, err := q.BatchSendPrepared(w.ctx, op.Bodies, 0)
	op.IDs = parseAll[api.MsgID](ids...)
	if w.finish(op, err) {
		w.mayHold(o, holders, "prepared messages", len(ids), func() { w.decide(q, ids, rand.IntN(4) > 0) })
	}
}

// decide commits or rolls back messages, and retries until it gets a response.
func (w *recorder) decide(q *client.Queue, ids []string, commit bool) {
	state := client.Rollback
	if commit {
		state = client.Commit
	}
	var decisions []client.Decision
	var noted []check.Decision
	for i, id := range parseAll[api.MsgID](ids...) {
		decisions, noted = append(decisions, client.Decision{ID: ids[i], State: state}), append(noted, check.Decision{ID: id, Commit: commit})
	}
	var first *check.Op
	for answered := false; !answered && w.running(); {
		op := w.invoke(&check.Op{Kind: check.Decide, Queue: q.Name(), Decisions: noted})
		if first == nil {
			first = op
		}
		op.Call = first.Call // a repeat also succeeds if an earlier attempt was applied
		err := q.Confirm(w.ctx, decisions...)
		op.Done, err = acceptedItems(ids, err)
		answered = w.finish(op, err)
	}
}

// acceptedItems reports for each handle or id whether it was accepted. The error is nil if each item was either accepted or rejected
// as invalid.
func acceptedItems(items []string, err error) ([]bool, error) {
	refused := map[string]error{}
	if batch, ok := errors.AsType[*client.BatchError](err); ok {
		for _, f := range batch.Failed {
			refused[f.Handle] = f.Err
		}
	} else if confirm, ok := errors.AsType[*client.ConfirmError](err); ok {
		for _, f := range confirm.Failed {
			refused[f.ID] = f.Err
		}
	} else if len(items) == 1 { // the SDK may send a batch of one as a single request
		refused[items[0]] = err
	} else if err != nil {
		return nil, err
	}
	done := make([]bool, len(items))
	for i, item := range items {
		err := refused[item]
		done[i] = err == nil
		if !done[i] && !errors.Is(err, client.ErrHandleInvalid) && !errors.Is(err, client.ErrNotPrepared) {
			return nil, err
		}
	}
	return done, nil
}

func (w *recorder) receive(q *client.Queue, o *observed, wait time.Duration, phase check.Phase) []client.Message {
	op := w.invoke(&check.Op{Kind: check.Receive, Queue: o.name, Max: 1 + rand.IntN(client.MaxBatch), Lock: recorderLock, Phase: phase})
	messages, err := q.ReceiveWith(w.ctx, client.ReceiveOptions{Max: op.Max, Wait: wait})
	if errors.Is(err, client.ErrNoMessage) {
		err = nil
	} else if o.ordered && errors.Is(err, client.ErrTooMany) { // another consumer holds the queue's one message in flight
		err = nil
		sleepRandom(w.ctx, time.Second)
	}
	for _, m := range messages {
		op.Messages = append(op.Messages, check.Delivery{
			ID: parseAll[api.MsgID](m.ID)[0], Handle: parseAll[api.Handle](m.Handle)[0], Body: m.Body, Count: m.DequeueCount,
			Enqueued: m.Enqueued.UnixMilli(), Until: m.NextVisible.UnixMilli(), From: o.source,
		})
	}
	w.finish(op, err)
	return messages
}

// consume polls once and deletes the messages, or releases those that have deadLetterPrefix.
func (w *recorder) consume(q *client.Queue, o *observed, holders *sync.WaitGroup) {
	var good, bad []string
	for _, m := range w.receive(q, o, time.Second, check.PhaseLoad) {
		if m.Origin != nil {
			w.count("deliveries of dead letters", 1)
		}
		if strings.HasPrefix(m.Body, deadLetterPrefix) && m.Origin == nil {
			bad = append(bad, m.Handle)
		} else {
			good = append(good, m.Handle)
		}
	}
	if len(bad) > 0 {
		op := w.invoke(&check.Op{Kind: check.ChangeVisibility, Queue: o.name, Handles: parseAll[api.Handle](bad...)})
		done, err := acceptedItems(bad, q.BatchChangeVisibility(w.ctx, bad, 0))
		op.Done = done
		w.finish(op, err)
	}
	if len(good) > 0 {
		w.mayHold(o, holders, "handles", len(good), func() { w.delete(q, o, good) })
	}
}

// delete deletes messages, and retries until it gets a response.
func (w *recorder) delete(q *client.Queue, o *observed, handles []string) {
	for w.running() {
		op := w.invoke(&check.Op{Kind: check.Delete, Queue: o.name, Handles: parseAll[api.Handle](handles...)})
		done, err := acceptedItems(handles, q.BatchDelete(w.ctx, handles))
		op.Done = done
		if w.finish(op, err) {
			o.spend(handles)
			return
		}
	}
}

// reuse checks that spent receipt handles are rejected.
func (w *recorder) reuse(q *client.Queue, handles []string, what string) {
	for some := range slices.Chunk(handles, client.MaxWide) {
		for w.running() {
			done, err := acceptedItems(some, q.BatchDelete(w.ctx, some))
			if err != nil {
				w.failed(q.Name(), "delete with used handles", err)
				continue
			}
			if i := slices.Index(done, true); i >= 0 {
				w.t.Errorf("%s: handle %s was good twice", q.Name(), some[i])
			}
			w.count(what, len(some))
			break
		}
	}
}

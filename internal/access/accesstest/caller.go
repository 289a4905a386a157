package accesstest

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/cmq"
)

// Caller has a method for each kind of request about messages, which waits for the answer.
type Caller struct {
	Put func(by cmq.Caller, owner, name string, call cmq.Call, done func(*cmq.Reply, error)) cmq.Pending
}

func (c Caller) ask(ctx context.Context, owner, name string, call cmq.Call) (*cmq.Reply, error) {
	reply, err := cmq.Await(ctx, func(done func(*cmq.Reply, error)) cmq.Pending { return c.Put("", owner, name, call, done) })
	if reply == nil {
		reply = new(cmq.Reply)
	}
	return reply, err
}

// Send sends messages.
func (c Caller) Send(ctx context.Context, owner, name string, bodies [][]byte, delay time.Duration) ([]cmq.MsgID, error) {
	return c.SendOnce(ctx, owner, name, bodies, delay, cmq.Session{})
}

// SendOnce sends messages in a session.
func (c Caller) SendOnce(ctx context.Context, owner, name string, bodies [][]byte, delay time.Duration, session cmq.Session) ([]cmq.MsgID, error) {
	reply, err := c.ask(ctx, owner, name, &cmq.Send{Bodies: bodies, Delay: delay, Session: session})
	return reply.IDs, err
}

// OpenSession begins a session.
func (c Caller) OpenSession(ctx context.Context, owner, name string, id uint64) (epoch uint64, err error) {
	reply, err := c.ask(ctx, owner, name, &cmq.OpenSession{ID: id})
	return reply.Number, err
}

// Publish publishes messages.
func (c Caller) Publish(ctx context.Context, owner, topic string, bodies [][]byte, p cmq.Publication) ([]cmq.MsgID, error) {
	reply, err := c.ask(ctx, owner, topic, &cmq.Publish{Bodies: bodies, Publication: p})
	return reply.IDs, err
}

// Receive takes messages. A nil wait is the queue's.
func (c Caller) Receive(ctx context.Context, owner, name string, most int, wait *time.Duration, lock time.Duration) ([]cmq.Message, error) {
	req := &cmq.Receive{Max: most, Wait: cmq.QueuesWait, Lock: lock}
	if wait != nil {
		req.Wait = *wait
	}
	reply, err := c.ask(ctx, owner, name, req)
	return reply.Messages, err
}

// Delete deletes messages.
func (c Caller) Delete(ctx context.Context, owner, name string, handles []cmq.Handle) ([]*cmq.Error, error) {
	reply, err := c.ask(ctx, owner, name, &cmq.Delete{Handles: handles})
	return reply.Errors, err
}

// ChangeVisibility changes locks.
func (c Caller) ChangeVisibility(ctx context.Context, owner, name string, handles []cmq.Handle, lock time.Duration) ([]*cmq.Error, error) {
	reply, err := c.ask(ctx, owner, name, &cmq.ChangeVisibility{Handles: handles, Lock: lock})
	return reply.Errors, err
}

// Release undoes receives.
func (c Caller) Release(ctx context.Context, owner, name string, handles []cmq.Handle) ([]*cmq.Error, error) {
	reply, err := c.ask(ctx, owner, name, &cmq.Release{Handles: handles})
	return reply.Errors, err
}

// GiveUp says that no further delivery helps.
func (c Caller) GiveUp(ctx context.Context, owner, name string, handles []cmq.Handle, why string) ([]*cmq.Error, error) {
	reply, err := c.ask(ctx, owner, name, &cmq.GiveUp{Handles: handles, Why: why})
	return reply.Errors, err
}

// Prepare sends messages that are not delivered before they are committed.
func (c Caller) Prepare(ctx context.Context, owner, name string, bodies [][]byte, interval time.Duration, conn uint64) ([]cmq.MsgID, error) {
	reply, err := c.ask(ctx, owner, name, &cmq.Prepare{Bodies: bodies, Interval: interval, Origin: cmq.Origin{Conn: conn}})
	return reply.IDs, err
}

// Confirm decides about prepared messages.
func (c Caller) Confirm(ctx context.Context, owner, name string, decisions []cmq.Decision) ([]*cmq.Error, error) {
	reply, err := c.ask(ctx, owner, name, &cmq.Decide{Decisions: decisions})
	return reply.Errors, err
}

// Prepared lists prepared messages.
func (c Caller) Prepared(ctx context.Context, owner, name string, undecided bool, after cmq.MsgID, most int) ([]cmq.Prepared, error) {
	reply, err := c.ask(ctx, owner, name, &cmq.ListPrepared{Undecided: undecided, After: after, Max: most})
	return reply.Prepared, err
}

// Queries waits for questions about prepared messages.
func (c Caller) Queries(ctx context.Context, owner, name string, most int, wait time.Duration) ([]cmq.Query, error) {
	reply, err := c.ask(ctx, owner, name, &cmq.Queries{Max: most, Wait: wait})
	return reply.Queries, err
}

// RewindQueue rewinds a queue.
func (c Caller) RewindQueue(ctx context.Context, owner, name string, from time.Time) error {
	_, err := c.ask(ctx, owner, name, &cmq.Rewind{Time: from})
	return err
}

// ClearQueue drops all messages of a queue.
func (c Caller) ClearQueue(ctx context.Context, owner, name string) error {
	_, err := c.ask(ctx, owner, name, &cmq.Clear{})
	return err
}

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/opencmq/cmq/client"
)

// prepared sends each message to a transactional queue before the transaction of its payment, and commits the message
// afterwards. After a crash in between, the service asks check. Only queues take prepared messages, so the relay
// forwards them to the topic.
//
// The transaction and check both insert a row into outcomes, with the message's id as its primary key. The database
// lets only one of them commit, and that row is the decision.
type prepared struct {
	*shop
	queue *client.Queue
}

var errTooLate = errors.New("the transaction began too late: its message is rolled back")

func (w *prepared) queueName() string { return w.name + "-paid" }

// setUp is also the first use of the queue, from which on the service asks about the messages of earlier runs.
func (w *prepared) setUp(ctx context.Context, c *client.Client) error {
	w.queue = c.Queue(w.queueName())
	_, err := c.CreateQueue(ctx, w.queueName(), client.Settings{
		Transactional: new(true), FirstQuery: new(5 * time.Second), VisibilityTimeout: new(5 * time.Second),
	})
	if errors.Is(err, client.ErrQueueExists) {
		return nil
	}
	return err
}

func (w *prepared) pay(ctx context.Context, p payment) error {
	id, err := w.queue.SendPrepared(ctx, p.json(), 0)
	if err != nil {
		return err // if the message is stored all the same, check rolls it back
	}
	w.step("prepared")
	state := client.Commit
	failure := w.transact(ctx, id, p)
	if failure != nil {
		state = w.check(ctx, w.queueName(), id) // even a COMMIT that returned an error may have succeeded
	}
	if err := w.queue.Confirm(ctx, client.Decision{ID: id, State: state}); err != nil {
		slog.Warn("the message is left to the checker", "id", id, "error", err)
	}
	w.step("confirmed")
	if state == client.Commit {
		return nil
	}
	return failure
}

// transact inserts the outcome first, so that a check waits for the transaction and does not abort it.
func (w *prepared) transact(ctx context.Context, id string, p payment) error {
	tx, err := w.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	inTime, err := inserted(tx.ExecContext(ctx, `INSERT INTO outcomes VALUES ($1, TRUE) ON CONFLICT DO NOTHING`, id))
	if err != nil {
		return err
	}
	if !inTime {
		return errTooLate
	}
	w.step("outcome inserted")
	if err := record(ctx, tx, p); err != nil {
		return err
	}
	w.step("payment inserted")
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("committing: %w", err)
	}
	w.step("database committed")
	return nil
}

// check is the queue's client.Checker. Finding no row would prove nothing, because the transaction may still commit.
func (w *prepared) check(ctx context.Context, _, id string) client.State {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var committed bool
	_, err := w.db.ExecContext(ctx, `INSERT INTO outcomes VALUES ($1, FALSE) ON CONFLICT DO NOTHING`, id)
	if err == nil {
		err = w.db.QueryRowContext(ctx, `SELECT committed FROM outcomes WHERE message_id = $1`, id).Scan(&committed)
	}
	w.step("checked")
	switch {
	case err != nil:
		return client.Undecided // the service asks again
	case committed:
		return client.Commit
	}
	return client.Rollback
}

func (w *prepared) relay(ctx context.Context) error {
	messages, err := w.queue.BatchReceive(ctx, client.MaxBatch, 0)
	if errors.Is(err, client.ErrNoMessage) {
		return nil
	}
	if err != nil {
		return err
	}
	w.step("received")
	for _, m := range messages {
		p, err := parsePayment(m.Body)
		if err != nil {
			return err
		}
		if err := w.publish(ctx, p); err != nil {
			return err
		}
		w.step("published")
		// If the handle has expired, the message comes again, and the topic recognizes the repeat.
		if err := w.queue.Delete(ctx, m.Handle); err != nil && !errors.Is(err, client.ErrHandleInvalid) {
			return err
		}
		w.step("message deleted")
	}
	return nil
}

func (w *prepared) done(ctx context.Context) (bool, error) {
	a, err := w.queue.Attributes(ctx)
	if err != nil {
		return false, err
	}
	if a.UndecidedMsgNum > 0 {
		return false, w.decideUndecided(ctx)
	}
	return !a.PartialCounts && a.PreparedMsgNum+a.ActiveMsgNum+a.InactiveMsgNum == 0, nil
}

// decideUndecided checks the messages about which the service has stopped asking: all their queries went to a
// program that hung, or whose database was down.
func (w *prepared) decideUndecided(ctx context.Context) error {
	list, err := w.queue.PreparedMessages(ctx, client.PreparedOptions{Undecided: true})
	if err != nil {
		return err
	}
	for _, m := range list {
		if !m.NextQuery.IsZero() { // the service still asks
			continue
		}
		slog.Warn("a message is undecided", "id", m.ID, "queries", m.Queries)
		err := w.queue.Confirm(ctx, client.Decision{ID: m.ID, State: w.check(ctx, w.queueName(), m.ID)})
		if err != nil {
			return err
		}
	}
	return nil
}

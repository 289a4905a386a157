package main

import (
	"context"
	"database/sql"
	"errors"

	"github.com/opencmq/cmq/client"
)

// outbox stores each message in the transaction of its payment. The relay publishes the message, and then deletes it.
// After a crash between these two steps it publishes the message again, and the topic recognizes the repeat.
type outbox struct{ *shop }

func (o *outbox) setUp(context.Context, *client.Client) error { return nil }

func (o *outbox) pay(ctx context.Context, p payment) error {
	tx, err := o.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := record(ctx, tx, p); err != nil {
		return err
	}
	o.step("payment inserted")
	if _, err := tx.ExecContext(ctx, `INSERT INTO outbox VALUES ($1, $2)`, p.Order, p.json()); err != nil {
		return err
	}
	o.step("message inserted")
	if err := tx.Commit(); err != nil {
		return err
	}
	o.step("database committed")
	return nil
}

// relay publishes the rows that remain. Do not keep a position and select the rows after it instead: in PostgreSQL, a
// row with a lower key can commit later, and would be skipped.
func (o *outbox) relay(ctx context.Context) error {
	for {
		var body string
		err := o.db.QueryRowContext(ctx, `SELECT body FROM outbox ORDER BY order_id LIMIT 1`).Scan(&body)
		if errors.Is(err, sql.ErrNoRows) {
			return nil
		}
		if err != nil {
			return err
		}
		p, err := parsePayment(body)
		if err != nil {
			return err
		}
		if err := o.publish(ctx, p); err != nil {
			return err
		}
		o.step("published")
		if _, err := o.db.ExecContext(ctx, `DELETE FROM outbox WHERE order_id = $1`, p.Order); err != nil {
			return err
		}
		o.step("message deleted")
	}
}

func (o *outbox) done(ctx context.Context) (empty bool, err error) {
	err = o.db.QueryRowContext(ctx, `SELECT NOT EXISTS (SELECT 1 FROM outbox)`).Scan(&empty)
	return empty, err
}

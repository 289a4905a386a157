package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"

	_ "github.com/lib/pq"
	_ "modernc.org/sqlite"
)

// schema works in SQLite and in PostgreSQL. The outbox needs only its own table, and prepared messages only outcomes.
const schema = `
CREATE TABLE IF NOT EXISTS payments (order_id INTEGER PRIMARY KEY, id TEXT NOT NULL, merchant TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS outbox (order_id INTEGER PRIMARY KEY, body TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS outcomes (message_id TEXT PRIMARY KEY, committed BOOLEAN NOT NULL)`

func openDatabase(ctx context.Context, file, postgres string) (*sql.DB, error) {
	driver, source := "sqlite", file+"?_pragma=busy_timeout(3000)&_pragma=journal_mode(WAL)"
	if postgres != "" {
		driver, source = "postgres", postgres
	}
	db, err := sql.Open(driver, source)
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(8) // up to 64 checkers run at once
	if _, err := db.ExecContext(ctx, schema); err != nil {
		db.Close()
		return nil, fmt.Errorf("creating the tables in %s: %w", driver, err)
	}
	return db, nil
}

// payment is a row of the table payments, and the body of a message.
type payment struct {
	ID       string `json:"id"` // unique, also among databases, so it is the deduplication id
	Order    int    `json:"order"`
	Merchant string `json:"merchant"`
}

func newPayment(order int) payment {
	return payment{ID: rand.Text(), Order: order, Merchant: fmt.Sprintf("m%02d", order%100)}
}

func (p payment) json() string {
	body, _ := json.Marshal(p) // cannot fail
	return string(body)
}

func parsePayment(body string) (p payment, err error) {
	err = json.Unmarshal([]byte(body), &p)
	return p, err
}

var (
	errDeclined    = errors.New("the payment is declined")
	errAlreadyPaid = errors.New("the order is already paid")
)

// record is the shop's own work in a transaction. After an error, the caller rolls the transaction back.
func record(ctx context.Context, tx *sql.Tx, p payment) error {
	isNew, err := inserted(tx.ExecContext(ctx,
		`INSERT INTO payments VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`, p.Order, p.ID, p.Merchant))
	switch {
	case err != nil:
		return err
	case !isNew:
		return errAlreadyPaid
	case p.Order%5 == 0:
		return errDeclined
	}
	return nil
}

// inserted reports whether an INSERT with ON CONFLICT DO NOTHING has added its row.
func inserted(result sql.Result, err error) (bool, error) {
	if err != nil {
		return false, err
	}
	n, err := result.RowsAffected()
	return n > 0, err
}

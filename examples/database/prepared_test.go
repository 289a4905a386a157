package main

import (
	"errors"
	"flag"
	"path/filepath"
	"testing"

	"github.com/opencmq/cmq/client"
)

// test/examples runs these tests, and has those that kill the program.

var postgresURL = flag.String("postgres", "", "use this empty PostgreSQL database")

func newPrepared(t *testing.T) *prepared {
	db, err := openDatabase(t.Context(), filepath.Join(t.TempDir(), "shop.db"), *postgresURL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return &prepared{shop: &shop{db: db, step: func(string) {}}}
}

func TestTransactionFailsAfterTheCheckerHasRolledBack(t *testing.T) {
	w := newPrepared(t)
	if state := w.check(t.Context(), "", "late"); state != client.Rollback {
		t.Fatalf("the checker answers %v before the transaction", state)
	}
	if err := w.transact(t.Context(), "late", newPayment(1)); !errors.Is(err, errTooLate) {
		t.Fatalf("the late transaction returns %v", err)
	}
	if err := w.transact(t.Context(), "again", newPayment(1)); err != nil {
		t.Fatalf("the order cannot be paid with a new message: %v", err)
	}
}

func TestCheckerDoesNotRollBackARunningTransaction(t *testing.T) {
	w := newPrepared(t)
	checker := &prepared{shop: new(*w.shop)}
	w.step = func(name string) {
		if name != "payment inserted" {
			return
		}
		if state := checker.check(t.Context(), "", "slow"); state != client.Undecided {
			t.Errorf("the checker answers %v during the transaction", state)
		}
	}
	if err := w.transact(t.Context(), "slow", newPayment(2)); err != nil {
		t.Fatal(err)
	}
	if state := checker.check(t.Context(), "", "slow"); state != client.Commit {
		t.Fatalf("the checker answers %v after the commit", state)
	}
}

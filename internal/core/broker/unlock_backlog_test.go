package broker

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// locks is more than one batch unlocks, and not a multiple of that limit.
const locks = 10_000

// lockMany returns a shard in which that many messages are locked at once.
func lockMany(t *testing.T) (s *script, handles []api.Handle) {
	s = newScript(t, nil)
	for range locks / 1000 {
		s.send(1000, 0)
	}
	return s, s.lock(locks)
}

// unlockAll applies empty batches until all expired locks are processed, and returns the number of batches.
func (s *script) unlockAll() (batches int) {
	for s.b.HasUnlockBacklog(s.id) {
		batches++
		if batches > locks {
			s.t.Fatal("the locks never end")
		}
		s.expire(command.LaneWatermarks{})
	}
	return batches
}

// TestManyExpiredLocksAreProcessedOverSeveralBatches checks that a batch processes only a few thousand expired locks, while all of
// them behave as expired.
func TestManyExpiredLocksAreProcessedOverSeveralBatches(t *testing.T) {
	s, handles := lockMany(t)
	s.at(0.999).counts(0, locks, 0, 0)
	s.at(1).counts(locks, 0, 0, 0)
	s.invalid(s.delete(handles[locks-1])) // the last lock to be processed
	if !s.b.HasUnlockBacklog(s.id) {
		t.Fatal("all were carried out in one batch")
	}
	s.counts(locks, 0, 0, 0)
	s.invalid(s.release(handles[locks-1]))

	// A replica that is restored midway reaches the same state.
	other, err := Decode(7, s.b.Encode())
	if err != nil {
		t.Fatal(err)
	}
	mirror := *s.rig
	mirror.b = other
	for i := range 3 {
		op := command.Op{Shard: s.id, Call: &api.Receive{Max: 16}}
		got, also := fmt.Sprint(s.one(s.now, op)), fmt.Sprint(mirror.one(s.now, op))
		if got != also {
			t.Fatalf("receive %d: %s on one replica and %s on the other", i, got, also)
		}
	}
	if !bytes.Equal(s.b.Encode(), other.Encode()) || s.b.Sum() != other.Sum() {
		t.Fatal("the restored replica differs")
	}

	s.counts(locks-48, 48, 0, 0)
	if s.b.HasUnlockBacklog(s.id) {
		t.Fatal("five batches were not enough")
	}
	seen := 0
	for r := s.op(&api.Receive{Max: 1000}); len(r.Deliveries) > 0; r = s.op(&api.Receive{Max: 1000}) {
		for _, d := range r.Deliveries {
			if d.Count != 2 {
				t.Fatalf("%+v", d)
			}
		}
		seen += len(r.Deliveries)
	}
	if seen != locks-48 {
		t.Fatalf("%d came back", seen)
	}
}

// TestReceiveFindsMessageBehindUnlockBacklog checks that a receive finds a returning message, even if thousands of expired locks
// before it produce only dead letters.
func TestReceiveFindsMessageBehindUnlockBacklog(t *testing.T) {
	s := newScript(t, dies(api.PolicyReceives, 2))
	for range locks / 1000 {
		s.send(1000, 0)
	}
	s.lock(locks)
	s.at(1).lock(locks)
	s.send(1, 0)
	s.lock(1)
	s.at(2).counts(1, locks, 0, 0)
	if got := s.b.Ready(s.id, s.now); got != 1 || !s.b.Dying(s.id, s.now) {
		t.Fatalf("%d are ready", got)
	}
	s.receive(5, locks)
	s.unlockAll()
	s.counts(0, locks+1, 0, 0)
	if _, dead := s.b.TransferHead(s.id, 2*locks); len(dead) != locks {
		t.Fatalf("%d are dead", len(dead))
	}
}

// TestReadyDoesNotScanAnUnlockBacklog matters because a leader asks for every receive, while each entry ends only some locks.
func TestReadyDoesNotScanAnUnlockBacklog(t *testing.T) {
	s := newScript(t, dies(api.PolicyReceives, 1))
	for range locks / 1000 {
		s.send(1000, 0)
	}
	s.lock(locks)
	s.at(1)
	if got := s.b.Ready(s.id, s.now); got != 1 {
		t.Fatalf("%d are ready, but the locks that were not examined must count as 1", got)
	}
	s.receive(1)
	if got := s.b.Ready(s.id, s.now); got != 0 {
		t.Fatalf("%d are ready after an empty receive", got)
	}
}

// lock receives all n messages of the shard, with a lock of one second.
func (s *script) lock(n int) (handles []api.Handle) {
	s.t.Helper()
	for r := (Result{}); len(handles) < n; {
		r = s.op(&api.Receive{Max: 1000, Lock: time.Second})
		if r.Err != nil || len(r.Deliveries) == 0 {
			s.t.Fatalf("%d received, then %+v", len(handles), r)
		}
		for _, d := range r.Deliveries {
			handles = append(handles, d.Handle)
		}
	}
	s.receive(1)
	return handles
}

package dispatch

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/delivery/transfer"
)

const (
	source = api.ShardID(11 << 7)
	target = api.ShardID(22 << 7)
)

// sets is a minimal fake of both ends of a move: a transfer list, and a queue that accepts each transfer number once.
type sets struct {
	mu              sync.Mutex
	outbox          bool     // of a subscription; otherwise dead letters of a queue
	paused          bool     // the subscription is paused
	dead            []string // numbers from base on
	base            uint64
	arrived         []string
	sources         []api.Source
	next            uint64
	set             api.SetID                 // of the queue if it is above 2
	former          api.SetID                 // the source has moved away from it
	room            int                       // capacity of the queue; 0: unlimited
	overdue         int                       // number of overdue messages in the outbox
	none            bool                      // there is no dead-letter queue
	size            int                       // the queue's maximum message size; 0: 10
	metadataChanged chan struct{}             // nil: the metadata never changes
	fail            func(kind api.Kind) error // called before each request to inject an error
	after           func(kind api.Kind) error // called after each request to simulate a lost reply
	calls           int
}

func (s *sets) do(_ context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	if s.fail != nil {
		if err := s.fail(req.Call.Kind()); err != nil {
			return nil, err
		}
	}
	if set == s.former {
		return &api.Reply{Err: api.ErrMoved}, nil
	}
	reply := s.carryOut(set, req)
	if s.after != nil {
		if err := s.after(req.Call.Kind()); err != nil {
			return nil, err
		}
	}
	return reply, nil
}

func (s *sets) carryOut(set api.SetID, req api.Request) *api.Reply {
	switch call := req.Call.(type) {
	case *api.TransferList:
		r := &api.Reply{Destination: 22, FirstTransfer: s.base, CompleteBelow: s.base}
		if s.none {
			r.Destination = 0
		}
		r.Overdue = min(s.overdue, len(s.dead))
		for i := range min(len(s.dead), call.Max) {
			number := s.base + uint64(i)
			r.Messages = append(r.Messages, api.Message{ID: api.NewMsgID(set, number, 0), Body: []byte(s.dead[i]), Enqueued: time.Unix(int64(number), 0), DequeueCount: int(number)})
		}
		return r
	case *api.Move:
		for i := range call.IDs {
			if s.base == call.Number+uint64(i) && len(s.dead) > 0 && int(call.Sizes[i]) == len(s.dead[0]) {
				s.arrived, s.dead, s.base = append(s.arrived, s.dead[0]), s.dead[1:], s.base+1
			}
		}
		return &api.Reply{NextTransfer: s.base}
	case *api.Transfer:
		s.next = max(s.next, call.Base)
		for i, b := range call.Bodies {
			if call.Number+uint64(i) == s.next {
				s.arrived = append(s.arrived, string(b))
				if len(call.Sources) > 0 {
					s.sources = append(s.sources, call.Sources[i])
				}
				s.next++
			}
		}
		return &api.Reply{NextTransfer: s.next}
	case *api.Spread:
		next, err := s.share(&call.Shares[0], call.Bodies)
		return &api.Reply{NextTransfers: []uint64{next}, Errors: []*api.Error{err}}
	case *api.Forget:
		for s.base < call.Number && len(s.dead) > 0 {
			s.dead, s.base, s.overdue = s.dead[1:], s.base+1, max(s.overdue-1, 0)
		}
		return &api.Reply{}
	}
	return &api.Reply{Err: api.ErrParameters}
}

// share accepts as many messages as the queue has room for.
func (s *sets) share(share *api.Share, bodies [][]byte) (uint64, *api.Error) {
	s.next = max(s.next, share.Base)
	before := s.next
	for i, place := range share.Indexes {
		switch full := s.room > 0 && len(s.arrived) >= s.room; {
		case share.Number+uint64(i) != s.next:
		case full && s.next == before:
			return s.next, api.ErrHeapFull
		case !full:
			s.arrived, s.next = append(s.arrived, string(bodies[place])), s.next+1
		}
	}
	return s.next, nil
}

// topic returns the topic that owns the outbox, if the source is an outbox.
func (s *sets) topic() api.ShardID {
	if s.outbox {
		return 33 << 7
	}
	return 0
}

func (s *sets) mover(known func() bool) *Mover {
	target := func(context.Context, api.QueueID, api.ShardID) (transfer.Destination, bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return transfer.Destination{Set: max(s.set, 2), Shard: target, MaxMsgSize: cmp.Or(s.size, 10)}, known() && !s.paused
	}
	paused := func(api.ShardID) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.paused
	}
	return NewMover(s.do, target, paused, func() <-chan struct{} { return s.metadataChanged }, clock.Real(), slog.New(slog.DiscardHandler))
}

func always() bool { return true }

func neverPaused(api.ShardID) bool { return false }

func many(n int) (out []string) {
	for i := range n {
		out = append(out, string(rune('a'+i%26)))
	}
	return out
}

func TestMovesEverythingInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sets{dead: many(1000), base: 5, next: 5}
		m := s.mover(always)
		defer m.Close()
		m.Notify(1, source, s.topic())
		synctest.Wait()
		require.Equal(t, many(1000), s.arrived)
		require.Empty(t, s.dead)
		for i, from := range s.sources {
			require.Equal(t, api.Source{Queue: source.Queue(), Enqueued: time.Unix(int64(5+i), 0), DequeueCount: 5 + i}, from)
		}
	})
}

func TestPublishedMessagesHaveNoDeadLetterSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sets{outbox: true, dead: many(40)}
		m := s.mover(always)
		defer m.Close()
		m.Notify(1, source, s.topic())
		synctest.Wait()
		require.Equal(t, many(40), s.arrived)
		require.Empty(t, s.sources)
	})
}

func TestEachMessageArrivesOnceWhateverFails(t *testing.T) {
	const messages = 640 // three batches, so that each kind of request can fail three times
	for _, kind := range []api.Kind{api.KindTransferList, api.KindTransfer, api.KindForget} {
		for _, lostAnswer := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s := &sets{dead: many(messages)}
				failures := 3
				broken := func(k api.Kind) error {
					if k == kind && failures > 0 {
						failures--
						return api.ErrUnknownOutcome
					}
					return nil
				}
				if lostAnswer {
					s.after = broken
				} else {
					s.fail = broken
				}
				m := s.mover(always)
				m.Notify(1, source, s.topic())
				synctest.Wait()
				for range 4 { // the backoffs between the attempts
					m.wait(t)
				}
				m.Close()
				require.Zero(t, failures)
				require.Equal(t, many(messages), s.arrived)
				require.Empty(t, s.dead)
			})
		}
	}
}

// wait advances virtual time until the Mover is idle.
func (m *Mover) wait(t *testing.T) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		m.wg.Wait()
		close(done)
	}()
	<-done
}

func TestNoticeDuringAMoveIsNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sets{dead: many(1)}
		m := s.mover(always)
		again := true
		s.after = func(k api.Kind) error {
			if k == api.KindTransferList && len(s.dead) == 0 && again { // the mover has seen an empty list, and would end
				again = false
				s.dead = append(s.dead, "late")
				m.Notify(1, source, s.topic())
			}
			return nil
		}
		m.Notify(1, source, s.topic())
		m.wait(t)
		m.Close()
		require.Equal(t, []string{"a", "late"}, s.arrived)
	})
}

func TestUnknownTargetIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sets{dead: many(3)}
		tries := 0
		m := s.mover(func() bool { tries++; return tries > 4 })
		m.Notify(1, source, s.topic())
		m.wait(t)
		m.Close()
		require.Equal(t, many(3), s.arrived)
	})
}

func TestDeletedSourceEndsTheMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sets{dead: many(3), fail: func(api.Kind) error { return api.ErrQueueNotExist }}
		m := s.mover(always)
		m.Notify(1, source, s.topic())
		m.wait(t)
		m.Close()
		require.Equal(t, 1, s.calls)
	})
}

func TestCloseInterrupts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sets{dead: many(3), fail: func(api.Kind) error { return errors.New("no leader") }}
		m := s.mover(always)
		m.Notify(1, source, s.topic())
		synctest.Wait()
		m.Close()
		m.Notify(1, source, s.topic())
		require.NotEmpty(t, s.dead)
	})
}

// TestSourceMovesWithinTheNode notifies the Mover from the source's new set while it is still working for the old set.
func TestSourceMovesWithinTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sets{dead: many(3), former: 1}
		m := s.mover(always)
		defer m.Close()
		s.mu.Lock()
		m.Notify(1, source, 0)
		m.Notify(7, source, 0)
		s.mu.Unlock()
		m.wait(t)
		require.Equal(t, many(3), s.delivered())
	})
}

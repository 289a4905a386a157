package dispatch

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/delivery/transfer"
)

// sourceSet is the set of the subscription.
const sourceSet = api.SetID(1)

func TestForwardToOtherAndSameSet(t *testing.T) {
	for _, set := range []api.SetID{2, 7} { // the mover is told that the source is on set 7
		for _, kind := range []api.Kind{0, api.KindSpread, api.KindMove, api.KindForget} {
			synctest.Test(t, func(t *testing.T) {
				s := &sets{outbox: true, dead: many(40), base: 5, next: 5, set: set}
				lost := 2
				s.after = func(k api.Kind) error {
					if k == kind && lost > 0 {
						lost--
						return api.ErrUnknownOutcome
					}
					return nil
				}
				m := s.mover(always)
				m.Notify(7, source, s.topic())
				m.wait(t)
				m.Close()
				require.Equal(t, many(40), s.arrived)
				require.Empty(t, s.dead)
				require.Empty(t, s.sources, "it is a message as any other")
			})
		}
	}
}

func TestForwardWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sets{outbox: true, dead: many(40), room: 5}
		m := s.mover(always)
		m.Notify(sourceSet, source, s.topic())
		synctest.Sleep(time.Minute)
		require.Equal(t, many(40)[:5], s.arrived, "as many as there is room for")
		s.mu.Lock()
		s.room = 0
		s.mu.Unlock()
		m.wait(t)
		m.Close()
		require.Equal(t, many(40), s.arrived)
	})
}

// delivered returns the messages that have arrived so far.
func (s *sets) delivered() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.arrived)
}

// left returns the number of messages that have not arrived.
func (s *sets) left() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.dead)
}

// TestForwardOversizedMessage checks that the message does not block later messages.
func TestForwardOversizedMessage(t *testing.T) {
	long := strings.Repeat("x", 11)
	for _, set := range []api.SetID{2, 7} {
		for _, none := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s := &sets{outbox: true, dead: []string{"a", "b", long, long, "c"}, set: set, none: none}
				m := s.mover(always)
				m.Notify(7, source, s.topic())
				<-time.After(time.Second)
				require.Zero(t, s.left())
				m.wait(t)
				m.Close()
				if none {
					require.Equal(t, []string{"a", "b", "c"}, s.arrived)
					require.Empty(t, s.sources)
					return
				}
				require.Equal(t, []string{"a", "b", long, long, "c"}, s.arrived, "here the dead-letter queue is the queue")
				require.Len(t, s.sources, 2, "dead letters tell where they died")
			})
		}
	}
}

func TestUndeliveredMessageIsLoggedWithItsSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := &sets{outbox: true, dead: []string{strings.Repeat("x", 11)}}
		m := s.mover(always)
		m.log = slog.New(slog.NewTextHandler(&log, nil))
		m.Notify(7, source, s.topic())
		m.wait(t)
		m.Close()
		require.Contains(t, log.String(), "subscription=subsc-0000000b ")
	})
}

// TestDeliveriesResumeAtOnce resumes a paused subscription and creates a missing queue. Unrelated metadata changes must not keep the
// Mover busy.
func TestDeliveriesResumeAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		paused := true
		s := &sets{outbox: true, dead: many(3), metadataChanged: make(chan struct{})}
		m := s.mover(func() bool { return !paused })
		defer m.Close()
		m.Notify(sourceSet, source, s.topic())
		synctest.Sleep(time.Minute)
		s.mu.Lock()
		before := s.calls
		close(s.metadataChanged) // it stays closed, like constant metadata changes
		s.mu.Unlock()
		synctest.Sleep(time.Second)
		s.mu.Lock()
		require.LessOrEqual(t, s.calls-before, int(time.Second/transfer.MinBackoff)+1)
		paused = false
		s.mu.Unlock()
		synctest.Sleep(2 * transfer.MinBackoff)
		require.Equal(t, many(3), s.delivered())
	})
}

// TestOverdueMessagesGoToTheDeadLetterQueue also checks that their source is recorded, and that the other messages go to the queue.
func TestOverdueMessagesGoToTheDeadLetterQueue(t *testing.T) {
	for _, set := range []api.SetID{2, 7} {
		synctest.Test(t, func(t *testing.T) {
			s := &sets{outbox: true, dead: many(5), overdue: 3, set: set}
			asked := []api.QueueID{}
			m := NewMover(s.do, func(_ context.Context, queue api.QueueID, _ api.ShardID) (transfer.Destination, bool) {
				asked = append(asked, queue)
				return transfer.Destination{Set: set, Shard: target, MaxMsgSize: 10}, true
			}, neverPaused, nil, clock.Real(), slog.New(slog.DiscardHandler))
			m.Notify(7, source, s.topic())
			m.wait(t)
			m.Close()
			require.Equal(t, many(5), s.arrived)
			require.Equal(t, []api.QueueID{22, 0}, asked)
			require.Len(t, s.sources, 3)
			require.Equal(t, source.Queue(), s.sources[0].Queue)
			require.Empty(t, s.dead)
		})
	}
}

// TestDeletedQueueIsNotTheSource checks that a deleted target does not end the move, because the queue may be created again.
func TestDeletedQueueIsNotTheSource(t *testing.T) {
	for _, set := range []api.SetID{2, 7} {
		synctest.Test(t, func(t *testing.T) {
			refusals := 3
			s := &sets{outbox: true, dead: many(3), set: set}
			s.fail = func(k api.Kind) error {
				if (k == api.KindSpread || k == api.KindMove) && refusals > 0 {
					refusals--
					return api.ErrQueueNotExist
				}
				return nil
			}
			m := s.mover(always)
			m.Notify(7, source, s.topic())
			m.wait(t)
			m.Close()
			require.Equal(t, many(3), s.arrived)
		})
	}
}

func TestBacklogMovesInGrowingBatches(t *testing.T) {
	for _, set := range []api.SetID{2, 7} {
		synctest.Test(t, func(t *testing.T) {
			s := &sets{outbox: true, dead: many(9000), set: set}
			var arrived []int
			s.after = func(k api.Kind) error {
				if k == api.KindSpread || k == api.KindMove {
					arrived = append(arrived, len(s.arrived))
				}
				return nil
			}
			m := s.mover(always)
			m.Notify(7, source, s.topic())
			m.wait(t)
			m.Close()
			require.Equal(t, many(9000), s.arrived)
			require.Equal(t, []int{64, 192, 448, 960, 1984, 4032, 8128, 9000}, arrived)
		})
	}
}

// While the reply to a listing is on its way, an operator deletes three messages and resumes the subscription.
func TestMessagesDeletedDuringAPauseAreNotForwarded(t *testing.T) {
	for _, listing := range []int{1, 3} { // before and after a lookup has failed because of the pause
		synctest.Test(t, func(t *testing.T) {
			s := &sets{outbox: true, dead: many(5), paused: true}
			s.after = func(api.Kind) error {
				if s.calls == listing {
					s.dead, s.base, s.paused = s.dead[3:], 3, false
				}
				return nil
			}
			m := s.mover(always)
			m.Notify(sourceSet, source, s.topic())
			m.wait(t)
			m.Close()
			require.Equal(t, many(5)[3:], s.arrived, "listing %d", listing)
		})
	}
}

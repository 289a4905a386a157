package client_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/quota"
)

func TestLateDecisionLearnsTheEarlierOne(t *testing.T) {
	for name, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) {
			ctx, endpoint := t.Context(), startFrontendsOn(t, listenTCP, quota.NewLimiter(clock.Real()))
			producer := newClient(t, endpoint, client.WithTCP())
			_, err := producer.CreateQueue(ctx, "q", client.Settings{Transactional: new(true)})
			require.NoError(t, err)
			ids, err := producer.Queue("q").BatchSendPrepared(ctx, []string{"delivered", "lost"}, time.Hour)
			require.NoError(t, err)
			q := newClient(t, endpoint, opts...).Queue("q")
			commit := client.Decision{ID: ids[0], State: client.Commit}
			rollback := client.Decision{ID: ids[1], State: client.Rollback}
			for range 2 {
				require.NoError(t, q.Confirm(ctx, commit, rollback))
			}
			for _, late := range []struct {
				client.Decision
				want    *client.Error
				outcome client.Outcome
			}{
				{client.Decision{ID: ids[0], State: client.Rollback}, client.ErrAlreadyCommitted, client.NotStored},
				{client.Decision{ID: ids[1], State: client.Commit}, client.ErrAlreadyRolledBack, client.NotStored},
				{client.Decision{ID: "77", State: client.Commit}, client.ErrNotPrepared, client.Unknown},
			} {
				err := q.Confirm(ctx, late.Decision)
				require.ErrorIs(t, err, client.ErrNotPrepared)
				require.ErrorContains(t, err, late.want.Message)
				require.Equal(t, late.outcome, client.OutcomeOf(err))
				for _, known := range []*client.Error{client.ErrAlreadyCommitted, client.ErrAlreadyRolledBack} {
					require.Equal(t, known == late.want, errors.Is(err, known))
				}
				failed, _ := errors.AsType[*client.ConfirmError](q.Confirm(ctx, commit, late.Decision))
				require.Len(t, failed.Failed, 1, "the repeat succeeds beside the failure")
			}
		})
	}
}

func TestRestartedProducerIsAskedOnceItUsesTheQueue(t *testing.T) {
	for name, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, endpoint := t.Context(), startFrontendsOn(t, listenTCP, quota.NewLimiter(clock.Real()))
			crashed := newClient(t, endpoint, client.WithTCP())
			_, err := crashed.CreateQueue(ctx, "q", client.Settings{Transactional: new(true)})
			require.NoError(t, err)
			id, err := crashed.Queue("q").SendPrepared(ctx, "paid", time.Second)
			require.NoError(t, err)
			require.NoError(t, crashed.Close())

			restarted := newClient(t, endpoint, append(opts, client.WithChecker("Q", commitAll))...)
			_, err = restarted.Queue("q").Attributes(ctx)
			require.NoError(t, err)
			m, err := newClient(t, endpoint).Queue("q").Receive(ctx, 30*time.Second)
			require.NoError(t, err)
			require.Equal(t, id, m.ID)
		})
	}
}

func commitAll(context.Context, string, string) client.State { return client.Commit }

func TestRefusedRegistrationIsRepeatedRarely(t *testing.T) {
	options := []client.Option{client.WithChecker("orders", commitAll)}
	tcpBubble(t, options, func(t *testing.T, n *tcptest.Network, c *client.Client) {
		var registrations, result atomic.Int32
		n.Start("a:1", func(s *tcptest.Session, r *tcptest.Request) {
			answer := tcptest.Answer{}
			if r.Cmd == 1041 {
				registrations.Add(1)
				answer.Result = result.Load()
			}
			s.Answer(r, answer)
		})
		afterUse := func(queue string) int32 {
			require.NoError(t, c.Queue(queue).Delete(t.Context(), "1"))
			tcptest.Pass(4 * time.Minute)
			return registrations.Load()
		}
		require.Zero(t, afterUse("other"))
		result.Store(int32(client.ErrQueueNotExist.Module))
		require.EqualValues(t, 1, afterUse("orders"))
		result.Store(int32(client.ErrNoRights.Module))
		require.EqualValues(t, 2, afterUse("orders"), "the queue may exist by now")
		require.EqualValues(t, 2, afterUse("orders"))
		result.Store(0)
		require.EqualValues(t, 3, afterUse("orders"), "the permission may be granted by now")
	})
}

func TestEveryQueryOfABurstIsAnsweredOnce(t *testing.T) {
	var checked atomic.Int32
	slow := func(context.Context, string, string) client.State {
		<-time.After(time.Second)
		checked.Add(1)
		return client.Undecided
	}
	options := []client.Option{client.WithChecker("orders", slow)}
	tcpBubble(t, options, func(t *testing.T, n *tcptest.Network, c *client.Client) {
		n.Start("a:1", func(s *tcptest.Session, r *tcptest.Request) {
			for i := uint64(0); r.Cmd == 1041 && i < 2000; i++ {
				s.Write(tcptest.Query("orders", i%1000))
			}
			s.Answer(r, tcptest.Answer{})
		})
		require.NoError(t, c.Queue("orders").Delete(t.Context(), "1"))
		tcptest.Pass(time.Minute)
		synctest.Wait()
		require.EqualValues(t, 1000, checked.Load())
	})
}

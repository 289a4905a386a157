//go:build integration

package e2e

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/cluster"
)

// TestDeadLettersGoHome: dead letters are put back into the queue in which they died, while the leader is killed again and again and somebody
// cancels in between. In the end each is there, once, with the id and the send time that it had. make redrive does this with 100,000.
func TestDeadLettersGoHome(t *testing.T) {
	total, kills := cluster.Size(t, "CMQ_E2E_DEAD_LETTERS", 400), cluster.Size(t, "CMQ_E2E_DEAD_LETTER_KILLS", 1)
	c := cluster.Start(t, cluster.Options{Binary: binary})
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	sdk := c.Client(0, true)
	retention, lock := time.Hour, time.Second
	_, err := sdk.CreateQueue(ctx, "dead", client.Settings{MsgRetention: &retention})
	require.NoError(t, err)
	_, err = sdk.CreateQueue(ctx, "orders", client.Settings{
		VisibilityTimeout: &lock, MsgRetention: &retention, DeadLetter: &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: 1},
	})
	require.NoError(t, err)
	orders, dead := sdk.Queue("orders"), sdk.Queue("dead")
	probe, err := dead.Send(ctx, "probe") // its id says which set has the job
	require.NoError(t, err)
	require.NoError(t, dead.Clear(ctx))
	sent := kill(ctx, t, orders, dead, total)
	total = len(sent)
	active := func(q *client.Queue) (n int64) {
		require.NoError(t, cluster.Eventually(time.Minute, func() error {
			at, err := q.Attributes(ctx)
			if err == nil {
				n = at.ActiveMsgNum
			}
			return err
		}))
		return n
	}

	job, err := dead.Redrive(ctx, client.JobOptions{Rate: max(total/10, 1)})
	require.NoError(t, err)
	until := func(moved int64) {
		t.Helper()
		require.NoError(t, cluster.Eventually(10*time.Minute, func() error {
			jobs, err := sdk.Jobs(ctx)
			if err == nil && jobs[0].Moved < moved && !jobs[0].Over() {
				err = fmt.Errorf("%+v", jobs[0])
			}
			return err
		}))
	}
	for i := range kills {
		until(int64(total * (i + 1) / (2 * (kills + 1))))
		leader := c.Leader(cluster.SetOf(t, probe))
		c.Kill(leader)
		c.Start(leader)
		c.WaitReady(leader)
	}
	until(int64(total / 2))
	job, err = dead.CancelJob(ctx, job.ID)
	require.NoError(t, err)
	require.Equal(t, client.JobCancelled, job.State)
	require.Eventually(t, func() bool { return active(dead)+active(orders) == int64(total) }, time.Minute, 100*time.Millisecond)
	require.Eventually(t, func() bool { // until then no other job begins
		jobs, err := sdk.Jobs(ctx)
		return err == nil && jobs[0].Leaving == 0
	}, time.Minute, 100*time.Millisecond)
	require.NotZero(t, active(dead), "it was over before it was cancelled")

	_, err = dead.Redrive(ctx, client.JobOptions{})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return active(orders) == int64(total) }, 10*time.Minute, 100*time.Millisecond)
	require.Zero(t, active(dead))
	lock = 10 * time.Minute
	require.NoError(t, orders.SetAttributes(ctx, client.Settings{VisibilityTimeout: &lock}))
	for got := 0; got < total; {
		messages, err := orders.BatchReceive(ctx, client.MaxBatch, 0)
		require.NoError(t, err)
		for _, m := range messages {
			require.Equal(t, sent[m.ID], m.Enqueued.Unix(), "%s came twice, or was sent at another time", m.ID)
			require.Equal(t, 1, m.DequeueCount)
			delete(sent, m.ID)
		}
		got += len(messages)
	}
	require.Empty(t, sent)
}

// kill sends at least so many messages to a queue and receives each as often as it allows, which is once, until all are in its dead-letter queue.
// It gives their ids and the times at which they were sent. A slow machine may leave requests without an answer.
func kill(ctx context.Context, t *testing.T, q, dead *client.Queue, least int) map[string]int64 {
	var workers sync.WaitGroup
	for w := range 8 {
		workers.Go(func() {
			for n := w; n*client.MaxBatch < least && ctx.Err() == nil; n += 8 {
				bodies := make([]string, client.MaxBatch)
				for i := range bodies {
					bodies[i] = fmt.Sprintf("order %d", n*client.MaxBatch+i)
				}
				for ctx.Err() == nil {
					if _, err := q.BatchSend(ctx, bodies, 0); err == nil {
						break
					}
				}
			}
		})
	}
	workers.Wait()
	left := func() int64 {
		at, err := q.Attributes(ctx)
		if err != nil {
			return 1
		}
		return at.ActiveMsgNum + at.InactiveMsgNum
	}
	for range 8 {
		workers.Go(func() {
			for ctx.Err() == nil {
				if got, err := q.BatchReceive(ctx, client.MaxBatch, time.Second); len(got) == 0 && err == nil || errors.Is(err, client.ErrNoMessage) {
					if left() == 0 {
						return
					}
				}
			}
		})
	}
	workers.Wait()
	sent := make(map[string]int64)
	for o := (client.PeekOptions{MaxBody: 1}); ; {
		page, err := dead.Peek(ctx, o)
		require.NoError(t, err)
		for _, m := range page.Messages {
			sent[m.ID] = m.Origin.Enqueued.Unix()
		}
		if o.Position = page.Next; page.Next == "" {
			require.GreaterOrEqual(t, len(sent), least)
			return sent
		}
	}
}

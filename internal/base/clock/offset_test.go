package clock

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOffsetTimersCountJumpsAndRealTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewOffset()
		timer, stopped := c.NewTimer(time.Hour), c.NewTimer(time.Minute)
		called := make(chan struct{})
		c.AfterFunc(30*time.Minute, func() { close(called) })
		limited, cancel := WithTimeout(t.Context(), c, time.Minute)
		defer cancel()
		require.True(t, stopped.Stop())

		began := time.Now()
		c.Jump(time.Hour - time.Second)
		<-called
		require.Empty(t, timer.C())
		require.Equal(t, began.Add(time.Hour), <-timer.C())
		require.Equal(t, time.Second, time.Since(began))
		require.Equal(t, time.Hour, c.Mono())
		require.Empty(t, stopped.C())
		require.NoError(t, limited.Err(), "a timeout does not count jumps")

		timer.Reset(time.Minute)
		c.Jump(time.Minute)
		synctest.Wait()
		require.False(t, timer.Reset(time.Minute))
		require.Empty(t, timer.C(), "Reset removes the old value")
		timer.Stop()
	})
}

func TestOffsetReportsItsTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, event := NewOffset(), make(chan struct{}, 1)
		state := func() Tasks {
			all := c.Tasks()
			all.Resumes = 0
			return all
		}
		ctx, stop := context.WithCancel(t.Context())
		task, proceed := StartTask(c), make(chan struct{})
		require.Equal(t, Tasks{Running: true}, state())
		go func() {
			defer task.End()
			task.Wait(ctx, time.Hour, nil)
			<-proceed
			task.WaitFor(ctx, event)
			<-proceed
			task.Block(7)
			<-ctx.Done()
		}()
		synctest.Wait()
		require.Equal(t, Tasks{Next: time.Hour}, state())
		resumes := c.Tasks().Resumes
		c.Jump(time.Hour)
		require.Equal(t, Tasks{Running: true}, state(), "even before its goroutine has run")
		proceed <- struct{}{}
		synctest.Wait()
		require.Equal(t, Tasks{}, state())
		require.Greater(t, c.Tasks().Resumes, resumes)
		task.Wake(event)
		require.Equal(t, Tasks{Running: true}, state(), "even before its goroutine has run")
		proceed <- struct{}{}
		synctest.Wait()
		require.Equal(t, Tasks{Blocked: []uint64{7}}, state())
		stop()
		synctest.Wait()
		require.Equal(t, Tasks{}, state())
	})
}

func TestSleepingTaskCountsAsRunningWhileItsWatchedChannelIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, changed := NewOffset(), make(chan struct{})
		task := StartTask(c)
		task.Watch(changed)
		go func() {
			defer task.End()
			task.Wait(t.Context(), time.Hour, nil)
		}()
		synctest.Wait()
		require.False(t, c.Tasks().Running)
		close(changed)
		require.True(t, c.Tasks().Running)
		task.Watch(nil)
		require.False(t, c.Tasks().Running)
		require.Equal(t, time.Hour, c.Tasks().Next, "the task still sleeps")
	})
}

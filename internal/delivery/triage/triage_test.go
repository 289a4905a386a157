package triage

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type consumer struct {
	Triage[int, int]
	now time.Time
}

func newConsumer() *consumer { return &consumer{now: time.Unix(1_700_000_000, 0)} }

// fail makes the messages [from, to) fail, and returns how many of the failures count.
func (c *consumer) fail(from, to int) (counted int) {
	for id := from; id < to; id++ {
		if c.Failed(c.now, Failure[int]{IDs: []int{id}, Cause: Unclear, MayHold: true})[id] {
			c.Hold(c.now, id)
		} else {
			counted++
		}
	}
	return counted
}

func (c *consumer) released() (n int) {
	for chore := c.NextChore(c.now); chore != nil; chore = c.NextChore(c.now) {
		if chore.Release {
			n += len(chore.Handles)
		}
		c.EndChore(c.now, chore, true)
	}
	return n
}

func TestOnlyALaterSuccessOfANewMessageShowsThatMessagesAreBad(t *testing.T) {
	for name, row := range map[string]struct {
		early       bool
		id, counted int
	}{
		"a new message":                       {false, 5000, 990},
		"a call that began before the outage": {true, 5000, Threshold},
		"a held message, between two outages": {false, 7, Threshold},
	} {
		c := newConsumer()
		call := c.Begin()
		require.Equal(t, Threshold, c.fail(0, 1000))
		require.Zero(t, c.released())
		if !row.early {
			call = c.Begin()
		}
		c.Succeeded(call, row.id)
		require.Equal(t, 1000-Threshold, c.released())
		require.Equal(t, row.counted, c.fail(10, 1000), name)
	}
}

func TestSearchRestsAtItsLimitAndThenGoesFurther(t *testing.T) {
	c := newConsumer()
	c.fail(0, Threshold+minLimit)
	require.False(t, c.MaySearch(c.now))
	c.EndChore(c.now, c.NextChore(c.now), false)
	require.Equal(t, minLimit, c.released(), "the failed request is repeated")
	c.now = c.now.Add(minRest)
	require.Equal(t, 1, c.fail(0, 2*minLimit))
	require.True(t, c.MaySearch(c.now))
}

func TestTrickleDoesNotKeepMessagesFromOtherConsumers(t *testing.T) {
	c := newConsumer()
	c.fail(0, 100)
	for id := 100; c.released() == 0; id++ {
		require.Less(t, id, 110)
		c.now = c.now.Add(time.Second)
		c.fail(id, id+1)
	}
}

func TestSharedBacklogIsLeftToOthersAfterASearch(t *testing.T) {
	c := newConsumer()
	c.Shared = true
	c.fail(0, 100)
	c.now = c.now.Add(sharedWait)
	require.Equal(t, 100-Threshold, c.released())
	require.False(t, c.MaySearch(c.now))
	require.True(t, c.MaySearch(c.now.Add(sharedRest)))
}

package broker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/test/golden"
)

// This file has the part of the model of replays that goes by group.

const (
	replayGroupLimit = 2
	failingGroup     = "0"
)

func (r *replayRig) fifo() bool { return strings.HasPrefix(r.kind, "FIFO") }

// describeCopies completes a page as the leader does with its references.
func (r *replayRig) describeCopies(page *api.ReplayPage) {
	lanes, first := r.b.DescribeCopies(replayer, page)
	for _, end := range lanes {
		for ; end.Seq > 0; end.Seq-- {
			m, found := r.at[command.LaneSeq{Lane: end.Lane, Seq: end.Seq - 1}]
			if !found || m.published().UnixMilli() < first {
				break
			}
		}
		page.Earlier = append(page.Earlier, end)
	}
}

// isEarlier reports whether a message is no copy, and was published before the first copy of the latest replay.
func (r *replayRig) isEarlier(m replayMessage) bool {
	return !m.replayed && m.published().UnixMilli() < r.b.shards[replayer].Replay().First
}

func (r *replayRig) isUnread(m replayMessage) bool {
	return m.replayed && m.number >= r.b.shards[replayer].Replay().Next
}

// copiesInFlight counts the attempts and the waits for retries in the lane of copies of a group.
func (r *replayRig) copiesInFlight(group string) (n int) {
	for _, d := range r.inFlight {
		if m := r.messageOf(d); m.replayed && m.group() == group {
			n++
		}
	}
	return n
}

// goesBefore reports whether the undelivered message other keeps the subscription from attempting m.
func (r *replayRig) goesBefore(other, m replayMessage) bool {
	sameGroup := other.group() == m.group()
	inOrder := r.kind == "ordered" || (r.fifo() && sameGroup)
	switch {
	case other.replayed == m.replayed:
		return inOrder && other.number < m.number
	case m.replayed:
		return inOrder && r.isEarlier(other)
	case r.kind == "ordered" || r.fifo():
		return !r.isEarlier(m) && (inOrder || r.isUnread(other) || r.couldStart(other, 1))
	case r.kind == "limited" && r.isUnread(other):
		return !r.wasAtLimit
	case r.kind == "limited" && !sameGroup:
		return r.couldStart(other, replayGroupLimit)
	}
	return !r.tried[other]
}

// couldStart reports whether a copy waits for its first attempt, and its group has no reason to wait.
func (r *replayRig) couldStart(m replayMessage, limit int) bool {
	usualGoesFirst := func(other replayMessage) bool {
		locked := slices.ContainsFunc(r.inFlight, func(d Delivery) bool { return r.messageOf(d) == other })
		return r.fifo() && !other.replayed && other.group() == m.group() && (locked || r.isEarlier(other))
	}
	return !r.tried[m] && r.copiesInFlight(m.group()) < limit && !slices.ContainsFunc(r.owed, usualGoesFirst)
}

func (r *replayRig) atLimit() bool {
	status := r.b.ReplayStatus(replayer)
	return status != nil && status.WaitsFor == api.ReplayAwaitsBlockedGroups
}

// awaitRetry reports a failed attempt, whose message stays in flight.
func (r *replayRig) awaitRetry(d Delivery) {
	retry := &api.ChangeVisibility{Handles: []api.Handle{d.Handle}, Lock: time.Hour, UntilRetry: true}
	require.Nil(r.t, r.do(replayer, retry).Errors[0])
}

// serveAllButFailingGroup reads and delivers all that it can. The attempts of failingGroup fail, and stay in flight.
func (r *replayRig) serveAllButFailingGroup() {
	for range 2*len(r.owed) + 2 {
		r.nextPage(3)()
		r.attempt(3)
		for i, d := range slices.Backward(r.inFlight) {
			if r.messageOf(d).group() != failingGroup {
				r.endAttempt(i, true)
				continue
			}
			r.awaitRetry(d)
		}
	}
}

// drainBesideFailingGroup checks that the other groups get all their messages, as far as the limit allows.
func (r *replayRig) drainBesideFailingGroup() {
	r.serveAllButFailingGroup()
	for _, m := range r.owed {
		beyondLimit := r.atLimit() && (r.isUnread(m) || (r.fifo() && !m.replayed))
		require.True(r.t, m.group() == failingGroup || beyondLimit, "%v waits for the failing group", m)
	}
}

// newRigWithHistory returns a rig whose subscription has delivered n messages, and has begun to replay them.
func newRigWithHistory(t *testing.T, kind string, n int, maxBlocked api.CopyCount) *replayRig {
	r := newReplayRig(t, t, kind)
	r.maxBlocked = maxBlocked
	r.publishSome(n)
	for len(r.owed) > 0 {
		r.attempt(1)
		r.endAttempt(0, true)
	}
	r.startAt(0)
	return r
}

func TestReadingStopsAtTheLimitOfBlockedCopies(t *testing.T) {
	size := uint64(keysOf(replayMessage{}).Len())
	for name, limit := range map[string]api.CopyCount{
		"messages": {Messages: 6, Bytes: 1 << 20},
		"bytes":    {Messages: 1000, Bytes: 6 * size},
	} {
		for kind, inFlight := range map[string]int{"FIFO": 1, "limited": replayGroupLimit} {
			t.Run(name+" "+kind, func(t *testing.T) {
				r := newRigWithHistory(t, kind, 30, limit)
				r.publishSome(3)
				r.drainBesideFailingGroup()
				require.True(t, r.atLimit())
				require.EqualValues(t, 3*(6+inFlight), r.b.ReplayStatus(replayer).Accepted)
				require.Contains(t, r.owed, replayMessage{number: 30}, "it is in the failing group")
				require.Equal(t, r.fifo(), slices.Contains(r.owed, replayMessage{number: 31}))
			})
		}
	}
}

func TestBusyGroupIsNotBlocked(t *testing.T) {
	r := newRigWithHistory(t, "limited", 30, api.MaxBlockedCopies())
	for range 10 {
		r.nextPage(3)()
		r.attempt(10)
	}
	require.EqualValues(t, 3*replayGroupLimit+6, r.b.ReplayStatus(replayer).Accepted)
}

func TestOnlyBlockedCopiesGetALongerRetention(t *testing.T) {
	for kind, blocks := range map[string]bool{"ordered": false, "unordered": false, "FIFO": true} {
		r := newRigWithHistory(t, kind, 6, api.MaxBlockedCopies())
		r.nextPage(6)()
		r.attempt(1)
		isBlocked := func() bool {
			lane, _ := r.b.Lane(replayer, r.inFlight[0].Lane)
			return lane.BlockedCopies
		}
		require.False(t, isBlocked(), kind)
		r.awaitRetry(r.inFlight[0])
		require.Equal(t, blocks, isBlocked(), kind)
	}
}

func TestSharedLaneForgetsTheEarlierMessagesOfTheLastReplay(t *testing.T) {
	r := newReplayRig(t, t, "FIFO with shared lanes")
	r.maxBlocked = api.MaxBlockedCopies()
	r.publishSome(6)
	r.startAt(3)
	r.nextPage(3)()
	r.cancel()
	r.startAt(0)
	r.nextPage(1)()
	r.attempt(3)
	require.Len(t, r.inFlight, 1)
	require.Equal(t, replayMessage{0, true}, r.messageOf(r.inFlight[0]))
}

func TestReplayOfLevel8StopsAtAFailingGroup(t *testing.T) {
	r := newRigWithHistory(t, "limited", 30, api.CopyCount{})
	r.serveAllButFailingGroup()
	require.EqualValues(t, 3*(replayGroupLimit+4), r.b.ReplayStatus(replayer).Accepted)
}

func TestReadingEndsAtTheLimitIfTheHistoryHasExpired(t *testing.T) {
	r := newRigWithHistory(t, "FIFO", 30, api.CopyCount{Messages: 2, Bytes: 1 << 20})
	r.publishSome(3)
	r.drainBesideFailingGroup()
	r.removeFromHistory(29, true)
	r.drainBesideFailingGroup()
	require.NotContains(t, r.owed, replayMessage{number: 31})
}

// TestBytesOfReplaysByGroup pins replays whose copies wait for earlier messages, of which one is in flight.
func TestBytesOfReplaysByGroup(t *testing.T) {
	for _, kind := range []string{"FIFO", "ordered"} {
		r := newReplayRig(t, t, kind)
		r.maxBlocked = api.CopyCount{Messages: 100, Bytes: 10_000}
		r.publishSome(6)
		r.startAt(2)
		r.nextPage(3)()
		r.attempt(1)
		golden.Bytes(t, "image of a replay by group, of the kind "+kind, featureReplayByGroup, r.b.Encode())
	}
}

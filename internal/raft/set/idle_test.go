package set

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/observe/slow"
	"github.com/opencmq/cmq/internal/store"
)

func TestIdleLeaderSendsFewerHeartbeats(t *testing.T) {
	c := newThreeNodeSet(t)
	leader := c.elect(1)
	heartbeatsIn := func(ticks int) int {
		clear(c.seen)
		c.tick(ticks)
		return c.seen[raftpb.MsgHeartbeat] / 2
	}
	c.tick(20)
	require.Equal(t, 25, heartbeatsIn(100))
	require.Zero(t, c.seen[raftpb.MsgPreVote])

	c.propose(leader, "a")
	require.Equal(t, 12, heartbeatsIn(12), "an entry ends the idleness")
	c.tick(4)
	require.Equal(t, 25, heartbeatsIn(100))
	c.same("a")

	c.members[3].r.SetSpace(SpaceSoft)
	c.tick(4)
	require.Equal(t, 100, heartbeatsIn(100), "a replica that is low on space needs the space hints")
}

func TestIdleLeaderWithoutQuorumStepsDown(t *testing.T) {
	c := newThreeNodeSet(t)
	leader := c.elect(1)
	c.tick(40)
	c.lose = func(api.NodeID, Envelope) bool { return true }
	c.tick(2 * leader.r.cfg.ElectionTicks)
	require.False(t, leader.r.Leading())
}

func TestSkippedTicksAreNoPauseOfTheProcess(t *testing.T) {
	c := newThreeNodeSet(t)
	leader := c.elect(1)
	c.tick(40)
	var line timeline
	line.turn(c.now, c.now, time.Millisecond, leader.r)
	next := time.Duration(leader.r.NextTick()) * TickInterval
	require.Equal(t, clock.WakeInterval, next-c.now)
	line.turn(next, next, time.Millisecond, leader.r)
	require.Zero(t, line.sums.paused)
	line.turn(next+time.Second, next+time.Second, time.Millisecond, leader.r)
	require.Contains(t, line.since(next), slow.Wait{For: slow.Paused, Took: time.Second})
}

// The hosts of idle followers sleep through ticks. They must still campaign one election timeout after the leader's last message, and
// not earlier, however the ticks of the nodes are shifted against each other.
func TestIdleFollowersReplaceSilentLeaderOnTime(t *testing.T) {
	for shift := 7 * time.Millisecond; shift < clock.WakeInterval; shift += 20 * time.Millisecond {
		t.Run(fmt.Sprint(shift), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex // guards hosts, silent and the times
				hosts, silent := map[api.NodeID]*Host{}, false
				var lastHeartbeat, firstCampaign time.Time
				send := func(from api.NodeID, e Envelope) {
					mu.Lock()
					defer mu.Unlock()
					if hosts[e.To] == nil || silent && (from == 1 || e.To == 1) {
						return
					}
					if from == 1 && e.Raft.GetType() == raftpb.MsgHeartbeat {
						lastHeartbeat = time.Now()
					}
					if from != 1 && e.Raft.GetType() == raftpb.MsgPreVote && firstCampaign.IsZero() {
						firstCampaign = time.Now()
					}
					hosts[e.To].Deliver(from, e.Message)
				}
				for _, id := range []api.NodeID{1, 2, 3} {
					h := startHost(t, id, send)
					mu.Lock()
					hosts[id] = h
					mu.Unlock()
					<-time.After(shift)
				}
				hosts[1].Exec(func(Now) { hosts[1].r.Campaign() })
				<-time.After(10 * time.Second)
				require.True(t, hosts[1].Status().Leading)

				mu.Lock()
				silent = true
				last := lastHeartbeat
				mu.Unlock()
				synctest.Sleep(time.Until(last.Add(15 * TickInterval)))
				require.Contains(t, []api.NodeID{2, 3}, hosts[2].Leader())
				mu.Lock()
				defer mu.Unlock()
				require.GreaterOrEqual(t, firstCampaign.Sub(last), 11*TickInterval)
				require.LessOrEqual(t, firstCampaign.Sub(last), 13*TickInterval)
			})
		})
	}
}

// startHost runs a replica of a new set on nodes 1, 2 and 3, until the test ends.
func startHost(t *testing.T, id api.NodeID, send func(from api.NodeID, e Envelope)) (h *Host) {
	opt := store.Options{
		Cluster: 9, Set: 4, Replica: uint64(id), SegmentSize: 16 << 10, Message: wholeEntry,
		Serial: func(f func() error) error { return h.Serial(f) },
	}
	st, err := store.Create(vfs.NewDisk(newRand()).Mount(), "set", opt, bootSnapshot(&raftpb.ConfState{Voters: []uint64{1, 2, 3}}))
	require.NoError(t, err)
	r, err := NewReplica(Config{Set: 4, Node: id, Machine: &list{}, Store: st, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	h = NewHost(r, HostConfig{Clock: clock.Real(), Send: func(e Envelope) { send(id, e) }, Failed: func(err error) { t.Error(err) }})
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel() // no leadership transfer
		h.Stop(ctx)
		require.NoError(t, st.Close())
	})
	return h
}

package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/set"
)

// chooseLogEnds pins the newest snapshot of each set, and decides up to which log entry each set is copied. The end of the
// controller's set is read last, so that the copied metadata knows every queue.
func (c *backupRun) chooseLogEnds(ctx context.Context, sets []api.SetID) (snapshots []*fetch.Response, err error) {
	if len(sets) == 0 || sets[0] != api.ControllerSet {
		return nil, errors.New("the cluster's list of replica sets does not include set 0, which stores the metadata")
	}
	snapshots, err = c.pinSnapshots(ctx, sets)
	if err != nil {
		return nil, err
	}
	for tries := 0; ; tries++ {
		ok, err := c.readEndsUnderBarrier(ctx, &c.m.Sets[0], c.m.Sets[1:])
		if err != nil {
			return nil, err
		}
		if ok {
			break
		}
		if tries == maxBarrierRetries {
			return nil, fmt.Errorf("the backup cannot begin, because the replica sets did not all keep a leader for %v; check the cluster with: cmq cluster status", barrierTimeout)
		}
	}
	now, err := c.cluster(ctx)
	if err == nil && !slices.Equal(now.Sets, sets) {
		err = fmt.Errorf("a replica set was added or removed during the backup: %w", set.ErrNotPinned)
	}
	if err == nil && now.Level > c.m.Level {
		err = fmt.Errorf("an upgrade was finalized during the backup: %w", set.ErrNotPinned)
	}
	return snapshots, err
}

// pinSnapshots pins the snapshots of the sets that are not left out, and adds those sets to the manifest. The first
// request is alone, so that the node writes one audit record. The others are parallel, so that all lost sets together
// cost one timeout.
func (c *backupRun) pinSnapshots(ctx context.Context, sets []api.SetID) ([]*fetch.Response, error) {
	for _, id := range sets {
		if slices.Contains(c.unavailable, id) {
			c.m.MissingSets = append(c.m.MissingSets, id)
		} else {
			c.m.Sets = append(c.m.Sets, Set{ID: id})
		}
	}
	snapshots := make([]*fetch.Response, len(c.m.Sets))
	pin := func(i int) (err error) {
		s := &c.m.Sets[i]
		snapshots[i], err = c.pinSnapshot(ctx, s.ID, c.absentAt[s.ID])
		if err == nil {
			s.Index, s.Term = snapshots[i].Index, snapshots[i].Term
		}
		return err
	}
	if err := pin(0); err != nil {
		return nil, err
	}
	return snapshots, c.Parallel(len(snapshots)-1, func(i int) error { return pin(i + 1) })
}

// maxBarrierRetries limits how often the barrier is set again because it may not have held.
const maxBarrierRetries = 5

// barrierTimeout is the longest time for which the backup barrier stops transfers between sets. Each set must answer three requests
// within this time.
const barrierTimeout = 10 * time.Second

// readEndsUnderBarrier reads the last log index of every set while transfers between sets are paused; the package comment explains
// why. It returns false if the barrier may not have held: the requests took too long, or a set elected a new leader, which does not
// know of the barrier.
func (c *backupRun) readEndsUnderBarrier(ctx context.Context, controller *Set, sets []Set) (ok bool, err error) {
	defer func() {
		if err != nil { // lift the barrier; at a leader that cannot be reached, it times out
			_ = c.Parallel(len(sets), func(i int) error {
				q := fetch.Request{Kind: fetch.Status, Index: sets[i].Index}
				_, _, err := c.askOnce(ctx, sets[i].ID, request{Request: q, hold: -1})
				return err
			})
		}
	}()
	began := c.Now()
	before, err := c.setBarrier(ctx, sets, barrierTimeout)
	if err != nil {
		return false, err
	}
	if err := c.Parallel(len(sets), func(i int) (err error) {
		sets[i].End, _, err = c.logEnd(ctx, sets[i].ID, 0)
		return err
	}); err != nil {
		return false, err
	}
	controller.End, _, err = c.logEnd(ctx, controller.ID, 0)
	if err != nil {
		return false, err
	}
	after, err := c.setBarrier(ctx, sets, -1)
	return slices.Equal(before, after) && c.Now().Sub(began) < barrierTimeout, err
}

// setBarrier asks the leader of each set to pause transfers for the duration hold, or to resume them if hold is negative (see
// api.AskReplica). It returns the leaders' Raft terms.
func (c *backupRun) setBarrier(ctx context.Context, sets []Set, hold time.Duration) ([]uint64, error) {
	terms := make([]uint64, len(sets))
	return terms, c.Parallel(len(sets), func(i int) (err error) {
		_, terms[i], err = c.logEnd(ctx, sets[i].ID, hold)
		return err
	})
}

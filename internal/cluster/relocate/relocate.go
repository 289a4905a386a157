// Package relocate executes moves, splits and merges of queues and topics, by sending their steps to the replica sets in order. Its
// entry point is Run. Run has no persistent state, goroutines or clocks. A Runner calls it on the node that leads a relocation's first
// source set, and the simulator calls it too. DESIGN.md explains why it is safe.
package relocate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Cluster is what Run needs from the node.
type Cluster interface {
	// Do executes a request at the leader of a set. A refusal is returned in the reply, not as the error.
	Do(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error)
	// Table returns the node's newest metadata table.
	Table() *meta.Table
	// Relocated commits a progress report in set 0.
	Relocated(ctx context.Context, report *meta.ReportRelocation) error
	// AssignShards executes the command at the site that owns the metadata.
	AssignShards(ctx context.Context, c *meta.AssignShards) error
	// Sleep waits for d, or until the context ends.
	Sleep(ctx context.Context, d time.Duration)
}

// dropDelay is how long the source set keeps a placement unit after it has moved. The bodies of its last deliveries may still be
// being read.
const dropDelay = 200 * time.Millisecond

// abortReason is an error that makes Run abort the relocation. Its text is shown to operators. A relocation that has passed its
// commit point continues instead.
type abortReason string

func (r abortReason) Error() string { return string(r) }

const (
	errCancelled abortReason = "it was cancelled"
	errAborted   abortReason = "it was given up"
)

// driver is one attempt to complete a relocation. It keeps nothing that the next attempt needs.
type driver struct {
	Cluster
	*api.Relocation
	committed bool          // the relocation is known to have passed its commit point; false may mean unknown
	floor     uint64        // higher than every counter of the retired shard
	discards  *api.Discards // of the retired shard; nil: none
}

// Run drives a relocation to its end. After an error, call it again with the relocation's current record from the table. Every step
// is idempotent, so each call starts with the first step.
func Run(ctx context.Context, cluster Cluster, r *api.Relocation) error {
	// A relocation in the stage Switched also starts with the first step. After cmq recover, the target set may have lost the data
	// that the source set is about to drop.
	c := &driver{Cluster: cluster, Relocation: r, committed: r.Stage == api.Switched}
	if c.Table().Deleted(r.From[0].ID) {
		return c.dropAll(ctx)
	}
	if q := c.Table().QueueByID(r.QueueID); q != nil && r.Method == api.Sealing && q.SplitsByAssignment() {
		return c.assign(ctx, q)
	}
	err := c.advance(ctx)
	if why := abortReason(""); errors.As(err, &why) && !c.committed {
		if err = c.abort(ctx, why); err != nil || !c.committed {
			return err
		}
		err = c.advance(ctx)
	}
	if err != nil {
		return err
	}
	if r.Method != api.Copying {
		return c.report(ctx, api.Finished, "")
	}
	if err := c.report(ctx, api.Switched, ""); err != nil {
		return err
	}
	return c.leave(ctx)
}

// advance executes the relocation's steps on the data sets, until the target shards have taken over or the shard is retired.
func (c *driver) advance(ctx context.Context) error {
	if err := c.checkStillWanted(); err != nil {
		return err
	}
	switch c.Method {
	case api.Sealing:
		return c.seal(ctx)
	case api.Copying:
		return c.copy(ctx)
	}
	reply, err := c.step(ctx, c.From[0], api.Handover{Step: api.StepRetire})
	if err != nil {
		return err
	}
	c.floor = reply.Floor
	c.discards, err = api.ReadPayload[*api.Discards](reply.Payload)
	return err
}

// checkStillWanted returns an error if the relocation has ended, if its queue or topic was deleted, or if it was cancelled and is
// not known to be committed.
func (c *driver) checkStillWanted() error {
	table := c.Table()
	switch now := table.Relocation(c.QueueID); {
	case now == nil || now.Epoch != c.Epoch:
		return errors.New("the relocation has ended")
	case table.Deleted(c.From[0].ID):
		return errors.New("it was deleted")
	case now.Stage == api.Cancelling && !c.committed:
		return errCancelled
	}
	return nil
}

// abort tries to abort the relocation. The log of the first source shard decides. If the relocation has already committed there,
// abort sets c.committed and returns nil. Otherwise it can never commit any more, so abort drops the shards that were created for it
// and reports the abort to set 0.
func (c *driver) abort(ctx context.Context, why abortReason) error {
	_, err := c.step(ctx, c.From[0], api.Handover{Step: api.StepAbort})
	c.committed = err == nil
	if !errors.Is(err, errAborted) {
		return err
	}
	for _, created := range c.To {
		if !c.Creates(created) {
			continue
		}
		if _, err := c.step(ctx, created, api.Handover{Step: api.StepCleanUp}); err != nil && !errors.Is(err, errAborted) {
			return err
		}
	}
	return c.report(ctx, api.Aborted, why)
}

// leave drops the placement unit from the source set and reports the move as finished. Set 0 must already have recorded the new
// location.
func (c *driver) leave(ctx context.Context) error {
	c.Sleep(ctx, dropDelay)
	if _, err := c.step(ctx, c.From[0], api.Handover{Step: api.StepCleanUp}); err != nil && !errors.Is(err, errAborted) {
		return err
	}
	return c.report(ctx, api.Finished, "")
}

// dropAll ends the relocation of a deleted queue or topic. It drops the source and target shards itself, because the metadata has
// drop tasks for only one of the two sides.
func (c *driver) dropAll(ctx context.Context) error {
	for _, shard := range slices.Concat(c.From, c.To) {
		if _, err := c.call(ctx, shard, new(api.DropShard)); err != nil {
			return err
		}
	}
	if c.Stage == api.Switched {
		return c.report(ctx, api.Finished, "")
	}
	return c.report(ctx, api.Aborted, api.AbortedByDeletion)
}

func (c *driver) report(ctx context.Context, stage api.RelocationStage, why abortReason) error {
	report := &meta.ReportRelocation{
		Of: c.QueueID, Epoch: c.Epoch, Stage: stage, Floor: c.floor, Why: string(why), Discards: c.discards,
	}
	if err := c.Relocated(ctx, report); err != nil {
		return fmt.Errorf("cannot record the relocation stage %v in the cluster's metadata (set 0): %w", stage, err)
	}
	return nil
}

// step sends one step to a shard. It returns errAborted if the shard reports that the relocation is aborted or superseded.
func (c *driver) step(ctx context.Context, at api.Shard, h api.Handover) (*api.Reply, error) {
	h.Epoch, h.Topic = c.Epoch, c.Topic
	reply, err := c.call(ctx, at, &h)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%v: %w", h.Step, err)
	case reply.Progress == api.ProgressObsolete:
		return nil, errAborted
	}
	return reply, nil
}

// call sends a call to a shard and converts a refusal into an error. Two refusals become an abortReason: the set's disks are full,
// or the placement unit cannot be copied.
func (c *driver) call(ctx context.Context, at api.Shard, call api.Call) (*api.Reply, error) {
	reply, err := c.Do(ctx, at.Set, api.Request{Shard: at.ID, Call: call})
	switch {
	case err != nil:
	case reply.Err == nil:
		return reply, nil
	case reply.Err.Is(api.ErrDiskFull):
		return nil, abortReason(fmt.Sprintf("the disks of set %d are full", at.Set))
	case reply.Err.Is(api.ErrRelocation("")):
		return nil, abortReason(reply.Err.Text)
	default:
		err = reply.Err
	}
	return nil, fmt.Errorf("set %d: %w", at.Set, err)
}

// ensureLevel raises a set to the active feature level before the set receives any step. A new set may not have been raised yet.
func (c *driver) ensureLevel(ctx context.Context, set api.SetID) error {
	_, err := c.call(ctx, api.Shard{Set: set}, &api.RaiseLevel{Level: api.SetLevel(c.Table().Level())})
	return err
}

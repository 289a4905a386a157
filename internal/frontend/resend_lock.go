package frontend

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// resendLock is how long a resend locks its dead letter. That is longer than a send can take.
const resendLock = 2 * time.Minute

// deadLetter is the original of a resend.
type deadLetter struct {
	to      Unguarded
	shard   api.ShardID
	at      api.Span
	by      api.Caller
	handles []api.Handle // its handle, if it is locked
}

// lock locks the dead letter. It fails if the dead letter is no longer ready.
func (d *deadLetter) lock(ctx context.Context) error {
	reply, err := d.to.Follow(ctx, api.Request{Shard: d.shard, Call: &api.Receive{Max: 1, Lock: resendLock, At: d.at, Probe: true}, By: d.by})
	if err != nil {
		return err
	}
	if len(reply.Messages) == 0 {
		return api.ErrUnsupported("another resend, a job or a consumer has just taken the dead letter; no copy was sent")
	}
	d.handles = api.HandlesOf(reply.Messages)
	return nil
}

// unlock undoes lock. If that fails, the lock expires.
func (d *deadLetter) unlock(ctx context.Context) (err error) {
	if d.handles != nil {
		_, err = d.to.Follow(ctx, api.Request{Shard: d.shard, Call: &api.Release{Handles: d.handles}, By: d.by})
	}
	return err
}

// remove deletes the locked dead letter, whose copy has this id. It reports whether the dead letter was still there.
func (d *deadLetter) remove(ctx context.Context, copyID api.MsgID) (bool, error) {
	req := api.Request{Shard: d.shard, Call: &api.Delete{Handles: d.handles}, By: d.by.WithRelated(copyID)}
	reply, err := d.to.Follow(ctx, req)
	if err != nil {
		return false, err
	}
	return slices.Contains(reply.Errors, nil), nil
}

// queueLocks has a mutex for each queue. It serializes the resends and the starts of jobs that this node handles, so that two of them do
// not take the same dead letter. The zero value is ready for use.
type queueLocks struct {
	held sync.Map // from the queue's owner and name to a channel that is closed on unlock
}

// lock waits until it has locked the target's queue, or until ctx is done.
func (l *queueLocks) lock(ctx context.Context, t *Target) (unlock func(), err error) {
	key, mine := [2]string{t.owner, api.FoldName(t.name)}, make(chan struct{})
	for {
		other, taken := l.held.LoadOrStore(key, mine)
		if !taken {
			return func() {
				l.held.Delete(key)
				close(mine)
			}, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// excludeResends waits for this node's resends from the target, and delays further resends until the returned callback is called in place of
// done. Both waits end after lookupTimeout, so a slow resend cannot prevent a job, and a cancelled call cannot keep the lock.
func (b *Backend) excludeResends(t *Target, done func(*api.Reply, error)) func(*api.Reply, error) {
	ctx, cancel := clock.WithTimeout(context.Background(), b.clock, lookupTimeout)
	if unlock, err := b.resendLocks.lock(ctx, t); err == nil {
		context.AfterFunc(ctx, unlock)
	}
	return func(reply *api.Reply, err error) {
		cancel()
		done(reply, err)
	}
}

package frontend

import (
	"context"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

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

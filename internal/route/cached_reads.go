package route

import (
	"context"
	"errors"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/liveness"
)

// While set 0 is lost, lookups and lists answer from this node's table, so that programs can start. The table does not
// prove that something does not exist, so the lookup of an unknown name fails with errMetadataLost.
var errMetadataLost = fmt.Errorf("set 0, which stores the metadata, is unavailable: %w", api.ErrNoContact)

func (r *Router) metadataLost() bool { return r.cfg.MetadataLost != nil && r.cfg.MetadataLost() }

// syncUnlessLost is like sync, but does not wait for a set 0 that is lost. It then returns errMetadataLost.
func (r *Router) syncUnlessLost(ctx context.Context) error {
	syncing, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := r.cfg.Clock.AfterFunc(liveness.Ping, func() {
		go func() {
			for syncing.Err() == nil && !r.metadataLost() {
				clock.Wait(syncing, r.cfg.Clock, liveness.Ping, nil)
			}
			cancel()
		}()
	})
	defer watch.Stop()
	err := r.sync(syncing)
	if err != nil && ctx.Err() == nil && (syncing.Err() != nil || r.metadataLost()) {
		return errMetadataLost
	}
	return err
}

// syncForList brings the table up to date, unless set 0 is lost.
func (r *Router) syncForList(ctx context.Context) error {
	if err := r.syncUnlessLost(ctx); !errors.Is(err, errMetadataLost) {
		return err
	}
	return nil
}

// lookUp synchronizes the table unless set 0 is lost, and returns what find finds in it.
func lookUp[T any](ctx context.Context, r *Router, find func(Table) (*T, error)) (*T, error) {
	syncErr := r.syncUnlessLost(ctx)
	if syncErr != nil && !errors.Is(syncErr, errMetadataLost) {
		return nil, syncErr
	}
	found, err := find(r.cfg.Meta.Table())
	if err != nil && syncErr != nil {
		return nil, syncErr
	}
	return found, err
}

// orMissing returns found, or the error if found is nil.
func orMissing[T any](found *T, missing error) (*T, error) {
	if found == nil {
		return nil, missing
	}
	return found, nil
}

// existsWithoutSetZero reports whether a creation must be refused from this node's table, because that table has the
// name and set 0 is lost.
func (r *Router) existsWithoutSetZero(ctx context.Context, inTable bool) bool {
	return inTable && errors.Is(r.syncUnlessLost(ctx), errMetadataLost)
}

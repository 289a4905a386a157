package metasync

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/link"
)

// HandOver makes the other site the owner of the global metadata, and returns when that site has taken over. Until it has
// all records, neither site accepts changes. The call is idempotent, and does nothing after a later switch.
func (s *Syncer) HandOver(ctx context.Context, switchID api.SwitchID) error {
	if err := s.meta.Sync(ctx); err != nil {
		return err
	}
	if table := s.meta.Table(); !table.IsMetadataFollower() {
		if _, err := s.meta.Commit(ctx, &meta.SetMetadataOwner{Owner: table.Sites().Other.Number, OwnerSince: switchID}); err != nil {
			return err
		}
	}
	for q := (Request{OwnerSince: s.meta.Table().Sites().OwnerSince, Await: true}); ; {
		if a, err := link.CallJSON[Response](ctx, s.link, link.Metadata, &q); err != nil || a.OwnerSince >= q.OwnerSince {
			return err
		}
	}
}

// ForceOwnership makes this site the owner of the global metadata, without the other site. The call is idempotent, and does
// nothing after a later switch.
func (s *Syncer) ForceOwnership(ctx context.Context, switchID api.SwitchID) error {
	_, err := s.meta.Commit(ctx, &meta.SetMetadataOwner{Owner: s.node.Site, OwnerSince: switchID, Forced: true})
	return err
}

// Lags reports whether the follower is missing changes that the owner had made a moment ago. It may be called at either
// site.
func (s *Syncer) Lags(ctx context.Context) (bool, error) {
	if err := s.meta.Sync(ctx); err != nil {
		return false, err
	}
	table, q := s.meta.Table(), Request{Await: true}
	if !table.IsMetadataFollower() {
		q.Version = table.GlobalSync().Version
	}
	a, err := link.CallJSON[Response](ctx, s.link, link.Metadata, &q)
	if err != nil {
		return false, err
	}
	if !table.IsMetadataFollower() {
		return a.Sync.Version.Before(q.Version), nil
	}
	_, has := s.meta.AwaitTable(ctx, PollTimeout, func(t *meta.Table) bool { return !t.GlobalSync().Version.Before(a.Sync.Version) })
	return !has, nil
}

// PeerVersion implements controller.OtherSite.
func (s *Syncer) PeerVersion(ctx context.Context) meta.MetadataVersion {
	ctx, cancel := clock.WithTimeout(ctx, s.node.Clock, PollTimeout)
	defer cancel()
	a, err := link.CallJSON[Response](ctx, s.link, link.Metadata, &Request{Await: true, NoWait: true})
	if err != nil || s.meta.WentBack(s.meta.Table().Sites()) {
		return meta.MetadataVersion{}
	}
	return a.Sync.Version
}

package server

import (
	"context"
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// A share takes a name in the other account. If an account administrator could choose that name, it could find out which names are in
// use there, or receive the messages that the other account sends to a queue that it has yet to create. So an administrator only offers
// a share, and the other account accepts it under a name of its own choice.

// maxOffersOfAccount limits the offers of one account that have not been accepted.
const maxOffersOfAccount = 100

// offer offers a share. If the other account has already accepted the queue or topic, it changes the preset instead. as is the name
// that the request has asked for.
func (h *accessHandlers) offer(ctx context.Context, table *meta.Table, x *api.Sharing, as string) (*api.Sharing, error) {
	offer := x.Offer()
	x.As = offer.As
	if err := checkShare(table, x); err != nil {
		return nil, err
	}
	if err := checkKeepsSubscriptions(table, x); err != nil {
		return nil, err
	}
	existing := sharesLike(table, x)
	accepted := slices.DeleteFunc(slices.Clone(existing), (*api.Sharing).IsOffer)
	if as != "" && !slices.ContainsFunc(accepted, func(old *api.Sharing) bool { return api.FoldName(old.As) == api.FoldName(as) }) {
		return nil, adminapi.Errorf(adminapi.CodeInvalidRequest, "the other account chooses the name when it accepts the share; leave out --as")
	}
	for _, old := range accepted {
		x.As, x.Name = old.As, old.Name
		if err := h.share(ctx, table, x); err != nil {
			return nil, err
		}
	}
	if len(accepted) > 0 {
		return x, nil
	}
	pending := slices.DeleteFunc(table.Shares(), func(other *api.Sharing) bool { return other.Owner != x.Owner || !other.IsOffer() })
	if len(existing) == 0 && len(pending) >= maxOffersOfAccount {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "the account has %d offers that were not accepted, which is the maximum; "+
			"withdraw one with: cmq share remove", maxOffersOfAccount)
	}
	return offer, h.Meta.Change(ctx, &meta.PutShare{Share: *offer})
}

// accept replaces an offer by the share x, and sets the preset of x. It removes the offer first, which fails if the owner has withdrawn it.
func (h *accessHandlers) accept(ctx context.Context, table *meta.Table, x *api.Sharing) error {
	offer := table.Share(x.With, x.Topic, x.Offer().As)
	if offer == nil || !offer.IsOffer() {
		return adminapi.Errorf(adminapi.CodeNotFound, "account %s has not offered %s to account %s; see: cmq share list", x.Owner, x.Name, x.With)
	}
	x.Name, x.Preset = offer.Name, offer.GrantedPreset()
	if err := checkShare(table, x); err != nil {
		return err
	}
	if table.Share(x.With, x.Topic, x.As) != nil || x.Topic && table.Topic(x.With, x.As) != nil || !x.Topic && table.Queue(x.With, x.As) != nil {
		return errShareNameTaken(table, x)
	}
	if err := h.Meta.Change(ctx, &meta.DropShare{With: offer.With, As: offer.As, Topic: offer.Topic}); err != nil {
		return err
	}
	if err := h.share(ctx, table, x); err != nil {
		return errors.Join(err, errors.New("the offer is used up; unless cmq share list shows the share, ask the owner to offer it again"))
	}
	return nil
}

package route

import (
	"context"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

// sharesElsewhere lists the shares of a Spread that its set has refused because their queues are active at the other site.
func sharesElsewhere(reply *api.Reply) (shares []int) {
	if len(reply.NextTransfers) != len(reply.Errors) {
		return nil
	}
	for i, refusal := range reply.Errors {
		if refusal != nil && refusal.Is(api.ErrOtherSite) {
			shares = append(shares, i)
		}
	}
	return shares
}

// spreadThere forwards the given shares to the other site and records their outcomes in reply. If the other site refuses a share
// too, the share's outbox sends it again later.
func (r *Router) spreadThere(ctx context.Context, req api.Request, shares []int, reply *api.Reply) *api.Reply {
	req.Call = partOf(req.Call.(*api.Spread), shares)
	part, err := r.There(ctx, req)
	notePart(reply, shares, part, err)
	return reply
}

// spreadHere executes a Spread that the other site has forwarded. Its queues may be on different sets at this site.
func (r *Router) spreadHere(ctx context.Context, by api.Caller, all *api.Spread) *api.Reply {
	reply := &api.Reply{NextTransfers: make([]uint64, len(all.Shares)), Errors: make([]*api.Error, len(all.Shares))}
	bySet := make(map[api.SetID][]int)
	for i := range all.Shares {
		if shard, q := layout.Find(r.cfg.Meta.Table(), all.Shares[i].Shard); q != nil {
			bySet[shard.Set] = append(bySet[shard.Set], i)
		} else {
			reply.Errors[i] = api.ErrQueueNotExist
		}
	}
	var wg sync.WaitGroup
	for set, shares := range bySet {
		wg.Go(func() {
			part, err := r.DoHere(ctx, set, api.Request{Call: partOf(all, shares), By: by})
			notePart(reply, shares, part, err)
		})
	}
	wg.Wait()
	return reply
}

// partOf returns a Spread with the given shares and only the messages that they refer to.
func partOf(all *api.Spread, shares []int) *api.Spread {
	if len(shares) == len(all.Shares) {
		return all
	}
	wanted := make(map[uint16]bool)
	for _, i := range shares {
		for _, place := range all.Shares[i].Indexes {
			wanted[place] = true
		}
	}
	part, moved := &api.Spread{Delay: all.Delay}, make(map[uint16]uint16, len(wanted))
	for i := range min(len(all.IDs), len(all.Bodies)) {
		if !wanted[uint16(i)] {
			continue
		}
		moved[uint16(i)] = uint16(len(part.IDs))
		part.IDs, part.Bodies = append(part.IDs, all.IDs[i]), append(part.Bodies, all.Bodies[i])
		if i < len(all.Attributes) {
			part.Attributes = append(part.Attributes, all.Attributes[i])
		}
		if i < len(all.Published) {
			part.Published = append(part.Published, all.Published[i])
		}
	}
	for _, i := range shares {
		share := all.Shares[i]
		share.Indexes = nil
		for _, place := range all.Shares[i].Indexes {
			share.Indexes = append(share.Indexes, moved[place])
		}
		part.Shares = append(part.Shares, share)
	}
	return part
}

// notePart copies the reply for a partial Spread into the reply for the whole. Resending a share is safe whatever its outcome was,
// so all failures are reported alike.
func notePart(whole *api.Reply, shares []int, part *api.Reply, err error) {
	for k, i := range shares {
		switch {
		case err == nil && part.Err != nil:
			whole.Errors[i] = part.Err
		case err != nil || len(part.NextTransfers) != len(shares) || len(part.Errors) != len(shares):
			whole.Errors[i] = api.ErrSiteDown
		default:
			whole.NextTransfers[i], whole.Errors[i] = part.NextTransfers[k], part.Errors[k]
		}
	}
}

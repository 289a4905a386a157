package engine

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/flow"
	"github.com/opencmq/cmq/internal/engine/mirroring"
)

var errMirrorCongested = fmt.Errorf("%w: %w", api.ErrBusy, flow.ErrSaturated)

// mirrorGuard applies the rules of mirrored units to calls. It decides which calls a fenced or stalled unit refuses, and which replies
// must wait for a mirror. mirroring.Sender knows the state of the units and holds the replies.
type mirrorGuard struct {
	*replicaState
	mirrors *mirroring.Sender
	enqueue func(*Call)
}

// reject refuses a call that a mirrored unit cannot serve now, and reports whether it did. A fenced unit refuses with
// api.ErrOtherSite, and a stalled unit refuses new work with api.ErrSiteDown. Nothing was logged, so the caller can retry safely.
// A congested unit refuses new messages with api.ErrBusy.
// Calls for replication, failover, relocation, reconciliation and traces always pass, and so does the watch of a subscription.
func (g *mirrorGuard) reject(c *Call) bool {
	if watchesSubscription(g.b, c.req) {
		return false
	}
	id := c.req.Shard
	switch call := c.req.Call.(type) {
	case *api.MirrorControl, *api.Replicate, *api.Handover, *api.Export, *api.Follow, *api.ReadForReport, *api.ReadTrace:
		return false
	case *api.Spread:
		return g.rejectSpread(c, call)
	case *api.OpenShard:
		if call.Subscriber != nil {
			id = call.Subscriber.Topic
		}
	}
	t, mirrored := g.b.Mirror(id)
	switch kind := c.req.Call.Kind(); {
	case !mirrored || kind == api.KindDropShard && id == t.Unit:
		return false
	case g.mirrors.Fenced(&t):
		c.refuse(api.ErrOtherSite)
	case startsNewWork(kind) && g.mirrors.Stalled(t.Unit) && (!onlyConsumes(c.req.Call) || !g.mirrors.MirrorFull(t.Unit)):
		c.refuse(g.whyStalled(t.Unit))
	case len(api.BodiesIn(c.req.Call)) > 0 && g.mirrors.Congested(t.Unit):
		g.mirrors.ReportRefusal()
		c.finish(nil, errMirrorCongested)
	default:
		return false
	}
	return true
}

var errMirrorFull = api.ErrSiteDown.Variant("site_unavailable", api.Phrasef(
	"this needs the other site, whose disks are full; nothing was done; an operator can see details with: cmq site status"))

// whyStalled returns the refusal of a stalled unit.
func (g *mirrorGuard) whyStalled(unit api.ShardID) *api.Error {
	if g.mirrors.MirrorFull(unit) {
		return errMirrorFull
	}
	return api.ErrSiteDown
}

// startsNewWork reports whether calls of this kind start new work. Calls that finish work, such as deletes, are accepted even while
// the mirror is unreachable, because they prevent a redelivery.
func startsNewWork(kind api.Kind) bool {
	switch kind {
	case api.KindSend, api.KindPrepare, api.KindPublish, api.KindOpenSession, api.KindReceive, api.KindWatch, api.KindQueries,
		api.KindTransfer, api.KindTransferList, api.KindClear, api.KindRewind, api.KindReplay, api.KindReplayPage:
		return true
	}
	return false
}

// onlyConsumes reports whether a call only hands out, returns or deletes messages, and so does not wait for a full mirror.
// A failover that undoes such a call repeats messages. It loses none, and reverses no decision about a message.
func onlyConsumes(call api.Call) bool {
	switch call := call.(type) {
	case *api.Receive, *api.Watch, *api.Release, *api.Delete, *api.Clear:
		return true
	case *api.ChangeVisibility:
		return !call.DeadLetter
	case *api.ChangeFailed:
		return call.Action != api.DeadLetterFailed
	case *api.ChangeDelay:
		return call.Due && len(call.Bodies) == 0
	case *api.Replay:
		return call.Cancel || call.Skips()
	case *api.ReplayPage:
		return len(call.Bodies) == 0
	}
	return false
}

// rejectSpread refuses all shares of a Spread if any share is for a fenced unit, or if all are for stalled or congested
// units. It reports whether it did.
func (g *mirrorGuard) rejectSpread(c *Call, call *api.Spread) bool {
	fenced := func(share api.Share) bool { return g.b.Serves(share.Shard) && g.mirrors.ShardFenced(share.Shard) }
	accepts := func(share api.Share) bool { return !g.mirrors.Stalled(share.Shard) }
	hasRoom := func(share api.Share) bool { return accepts(share) && !g.mirrors.Congested(share.Shard) }
	n := len(call.Shares)
	var refusal *api.Error
	switch {
	case slices.ContainsFunc(call.Shares, fenced):
		refusal = api.ErrOtherSite
	case n > 0 && !slices.ContainsFunc(call.Shares, accepts):
		refusal = g.whyStalled(call.Shares[0].Shard)
	case n > 0 && !slices.ContainsFunc(call.Shares, hasRoom):
		g.mirrors.ReportRefusal()
		c.finish(nil, errMirrorCongested)
		return true
	default:
		return false
	}
	c.finish(&Result{Reply: api.Reply{Errors: slices.Repeat([]*api.Error{refusal}, n), NextTransfers: make([]uint64, n)}}, nil)
	return true
}

// guardReply makes the reply to a call pass through Sender.Confirm if the call concerns a mirrored unit. Control and status calls are
// exempt. A Spread is always guarded, because its shares name their own shards.
func (g *mirrorGuard) guardReply(c *Call) {
	if c.done == nil || c.guarded || !g.b.HasOwnerships() || isControlCall(c.req.Call) || watchesSubscription(g.b, c.req) {
		return
	}
	if c.req.Call.Kind() != api.KindSpread {
		if _, mirrored := g.b.Mirror(c.req.Shard); !mirrored {
			return
		}
	}
	c.guarded, c.done = true, &guardedReply{guard: g, req: c.req, done: c.done}
}

// isControlCall reports whether a call only manages or describes a shard, so that its reply never waits for a mirror.
func isControlCall(call api.Call) bool {
	switch call.(type) {
	case *api.MirrorControl, *api.Replicate, *api.Handover, *api.Follow, *api.OpenShard, *api.SetShard, *api.DropShard, *api.Status, *api.ReadForReport:
		return true
	}
	return false
}

// failIfDropped withholds the acknowledgement of a call if a later operation of the same entry has deleted its mirrored shard.
// guardReply sees only the state after the entry, in which no mirror is left to wait for. But a forced failover can undo the deletion,
// and the queue would then continue without the call's change. So the call fails, like a reply that is held when its queue is deleted.
func failIfDropped(c *Call, dropped []api.ShardID) {
	if len(dropped) == 0 || c.done == nil || isControlCall(c.req.Call) {
		return
	}
	req, done, gone := c.req, c.done, slices.Clone(dropped)
	c.done = resultHandlerFunc(func(r *Result, err error) {
		switch spread, isSpread := req.Call.(*api.Spread); {
		case err != nil || needsNoAck(req.Call, r):
		case isSpread: // as in confirmShares
			for i, share := range spread.Shares {
				if r.Reply.Errors[i] == nil && slices.Contains(gone, share.Shard) {
					r.Reply.Errors[i], r.Reply.NextTransfers[i] = api.ErrSiteDown, 0
				}
			}
		case slices.Contains(gone, req.Shard):
			r, err = nil, api.ErrUnknownOutcome
		}
		done.onResult(r, err)
	})
}

// needsNoAck reports whether a result promises nothing that must still be true after a forced failover.
func needsNoAck(call api.Call, r *Result) bool {
	switch call.(type) {
	case *api.Receive, *api.TransferList:
		return len(r.Reply.Messages) == 0
	case *api.Queries:
		return len(r.Reply.Queries) == 0
	}
	return r.Reply.Err != nil // a refused operation has changed nothing
}

// guardedReply takes the place of a call's resultHandler, and passes the result on when the mirrors allow it.
type guardedReply struct {
	guard  *mirrorGuard
	req    api.Request
	done   resultHandler
	result *Result
}

// onResult implements resultHandler.
func (h *guardedReply) onResult(r *Result, err error) {
	if err != nil || needsNoAck(h.req.Call, r) {
		h.done.onResult(r, err)
		return
	}
	h.result = r
	mirrors := h.guard.mirrors
	switch call := h.req.Call.(type) {
	case *api.Spread:
		h.confirmShares(call.Shares)
	case *api.Transfer:
		mirrors.Confirm(h, mirrors.Required(h.req.Shard, call.From))
	default:
		if onlyConsumes(call) {
			mirrors.Confirm(h, mirrors.RequiredOfConsumer(h.req.Shard))
			return
		}
		mirrors.Confirm(h, mirrors.Required(h.req.Shard, 0))
	}
}

// confirmShares answers a Spread. A share whose mirror is late gets api.ErrSiteDown although it is stored. That is safe, because its
// source repeats it with the same transfer numbers.
func (h *guardedReply) confirmShares(shares []api.Share) {
	reply := &h.result.Reply
	// A queue that is sharded by key can get thousands of shares in one request. Shares with the same source and target
	// wait for the same change, so each pair is confirmed once.
	type pair struct{ from, to api.ShardID }
	indexOf := make(map[pair]int) // index into required and confirmed
	var required [][]mirroring.RequiredChange
	for i, share := range shares {
		p := pair{share.From, share.Shard}
		if _, known := indexOf[p]; !known && reply.Errors[i] == nil {
			indexOf[p] = len(required)
			required = append(required, h.guard.mirrors.Required(share.Shard, share.From))
		}
	}
	h.guard.mirrors.ConfirmShares(required, func(confirmed []bool) {
		for i, share := range shares {
			if reply.Errors[i] == nil && !confirmed[indexOf[pair{share.From, share.Shard}]] {
				reply.Errors[i], reply.NextTransfers[i] = api.ErrSiteDown, 0
			}
		}
		h.Release()
	})
}

// Release implements mirroring.Reply.
func (h *guardedReply) Release() { h.done.onResult(h.result, nil) }

// Fail implements mirroring.Reply. The client never sees the messages in the reply, so the leader releases their locks.
func (h *guardedReply) Fail() {
	if handles := h.result.Reply.Deliveries(); len(handles) > 0 && h.guard.leading {
		h.guard.enqueue(newCall(api.Request{Shard: h.req.Shard, Call: &api.Release{Handles: handles}}, nil))
	}
	h.done.onResult(nil, api.ErrUnknownOutcome)
}

// requireListedSubscription refuses the publish that was just measured if a message would go only to subscriptions
// whose records have not arrived. This site cannot deliver such a message, and an unlink would drop it.
func (m *Machine) requireListedSubscription() *api.Error {
	if m.cfg.ListedOnlyAtOtherSite == nil || !m.b.MatchedOnly(m.cfg.ListedOnlyAtOtherSite) {
		return nil
	}
	return api.ErrSiteDown.Variant("site_unavailable", api.Phrasef(
		"the matching subscription has not arrived from the other site; try again, or subscribe again if that site is lost"))
}

package node

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/route"
)

var _ route.Local = (*Node)(nil)

// Start executes a request on this node's replica of the set, which must be the leader. It implements route.Local.
func (n *Node) Start(id api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	h := n.sets.Get(id)
	if h == nil {
		done(nil, &api.NotLeaderError{Set: id})
		return api.Answered{}
	}
	answer := func(reply *api.Reply, err error) { done(reply, h.WithLeaderHint(err)) }
	switch call := req.Call.(type) {
	case *api.TestDelivery:
		if req.Expired(func() time.Time { return clock.Instant(n.clock) }) {
			done(nil, api.ErrExpired)
			return api.Answered{}
		}
		return n.push.StartTestDelivery(id, req.Shard, call.Body, answer)
	case *api.SetShard:
		if call.Subscriber != nil {
			answer = n.push.AwaitMetadata(req.Shard, call.Version, answer)
		}
	case *api.ChangeFailed:
		if call.Action == api.HurryRetries {
			answer = n.push.HurryAfter(req.Shard, answer)
		}
	case *api.AskReplica:
		h.ServeBackupRead(call, answer)
		return api.Answered{}
	case *api.AgentHeartbeat:
		if id == api.ControllerSet {
			answer(n.serveAttendance(h, call))
			return api.Answered{}
		}
	case *api.ReportUsage:
		if id == api.ControllerSet {
			answer(n.usage.Receive(h, call))
			return api.Answered{}
		}
	}
	if id == api.ControllerSet {
		return h.StartMetadataRequest(req, answer)
	}
	if n.spans != nil {
		return h.Service.Start(req, n.spans.Watch(req, answer))
	}
	return h.Service.Start(req, answer)
}

// serveAttendance answers a request about connected agents. Only the leader of set 0 tracks them, in memory.
func (n *Node) serveAttendance(h *hosting.Replica, call *api.AgentHeartbeat) (*api.Reply, error) {
	if err := h.RequireLeader(); err != nil {
		return nil, err
	}
	return n.attendance.Heartbeat(call), nil
}

// doMove is the do function of the mover. The target of a transfer may be active at the other site, so those requests may be
// forwarded. Requests to the source stay at this site.
func (n *Node) doMove(ctx context.Context, id api.SetID, req api.Request) (*api.Reply, error) {
	if kind := req.Call.Kind(); kind == api.KindTransfer || kind == api.KindSpread {
		return n.router.Do(ctx, id, req)
	}
	return n.router.DoHere(ctx, id, req)
}

// queueName returns the name of a queue, or "" if the queue is not in this node's metadata.
func (n *Node) queueName(id api.QueueID) string {
	table := n.metadataCache.Table()
	if q := table.QueueByID(id); q != nil {
		return q.Name
	}
	if s := table.SubscriptionByShard(id.Shard(0)); s != nil && table.TopicByID(s.Topic) != nil {
		return api.WithDestination(table.TopicByID(s.Topic).Name+"/"+s.Name, s.Destination())
	}
	return ""
}

package route

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

// attempt is one try of a leaderRequest at one node.
type attempt struct {
	q        *leaderRequest
	node     api.NodeID
	via      api.NodeID  // the node that relays the request; 0: none
	shard    api.ShardID // set for a remote attempt, to release the messages of a late reply
	call     api.Call    // set for a remote attempt, to decode its reply
	waits    bool        // a long poll at another node, which can be recalled
	recalled bool        // another node has become leader; guarded by leaderRequest.mu
}

// start sends the request to the attempt's node, which may be this node.
func (a *attempt) start(req api.Request) api.Pending {
	r := a.q.r
	if a.node == r.cfg.Node {
		return r.cfg.Local.Start(a.q.set, req, func(reply *api.Reply, err error) { a.q.answered(a, reply, err) })
	}
	a.shard, a.call = req.Shard, req.Call
	a.waits = req.Wait() > 0
	if a.waits {
		r.polls.enter(a)
	}
	to, payload := a.node, encodeRequest(a.q.set, req)
	if a.via != 0 {
		to, payload = a.via, encodeRelayed(a.node, payload)
	}
	return r.send(to, a.q.set, req, outgoing{payload, &a.q.search, a.replied, a.onLateReply})
}

func (a *attempt) replied(payload []byte, err error) {
	if a.waits {
		a.q.r.polls.leave(a)
	}
	switch {
	case err == nil:
		reply, err := decodeAnswer(a.call, payload)
		a.q.answered(a, reply, err)
	case a.via != 0:
		a.q.answered(a, nil, notRelayed(err))
	default:
		a.q.answered(a, nil, err)
	}
}

// recall cancels a poll that waits at a node that no longer leads.
func (a *attempt) recall() {
	q := a.q
	q.mu.Lock()
	a.recalled = true
	var at api.Pending
	if q.current == a {
		at = q.pending
	}
	q.mu.Unlock()
	if at != nil {
		at.Cancel()
	}
}

// onLateReply handles the reply to a cancelled attempt by releasing its messages.
func (a *attempt) onLateReply(payload []byte) {
	if reply, err := decodeAnswer(nil, payload); err == nil {
		a.q.r.releaseUnclaimed(a.q.set, a.shard, reply.Deliveries())
	}
}

// releaseUnclaimed releases the locks of messages that no client will see. It asks the leader of the set, and follows the shard if
// it has been relocated.
func (r *Router) releaseUnclaimed(set api.SetID, shard api.ShardID, deliveries []api.Handle) {
	api.ReleaseDeliveries(deliveries, func(call api.Call, done func(*api.Reply, error)) {
		req := api.Request{Shard: shard, Call: call}
		(&leaderRequest{r: r, set: set, done: func(reply *api.Reply, err error) {
			if reply, err = api.RefusalToError(reply, err); !layout.Outdated(err) {
				done(reply, err)
				return
			}
			api.Background(func(ctx context.Context) (*api.Reply, error) { return r.Follow(ctx, req) }, done)
		}}).start(req)
	}, func(err error) {
		r.log.Info("messages that reached no consumer could not be released; they stay in flight until their visibility timeout ends", "set", uint64(set), "count", len(deliveries), "err", err)
	})
}

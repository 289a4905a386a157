package route

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Serve is the server side of Remote. It executes a request from another node's Router at this node's replica only, and forwards
// nothing except relayed requests (relay.go). Every outcome is encoded in the reply. An error means that the payload is not a
// request that this program understands.
//
// reply returns false if the caller no longer waits; messages that were locked for the request are then released. The returned
// Pending must be cancelled when the caller gives up, so that no message is locked for an abandoned poll.
func (r *Router) Serve(from api.NodeID, payload []byte, expires time.Time, reply func([]byte, error) bool) api.Pending {
	if len(payload) > 0 && payload[0] == relayed {
		return r.relay(payload, expires, reply)
	}
	set, req, err := decodeRequest(payload)
	if err != nil {
		reply(nil, err)
		return api.Answered{}
	}
	req.Expires = expires
	pending := r.cfg.Local.Start(set, req, func(answer *api.Reply, err error) {
		answer, surplus := r.fitToLink(from, req.Call, answer)
		r.releaseUnclaimed(set, req.Shard, surplus)
		if !reply(encodeAnswer(req.Call, answer, err), nil) {
			r.releaseUnclaimed(set, req.Shard, answer.Deliveries())
		}
	})
	return r.releasingIfDropped(set, req, pending)
}

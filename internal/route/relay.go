package route

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A node that cannot reach the leader sends its request through a third node. That node has contact with both. It has named
// the leader in a "not the leader" answer, or Config.Peer knows of that contact:
//
//	this node ──relayed request──► third node ──request──► leader
//
// A relayed request starts with 255 where other requests have their version:
//
//	u8 = 255 | leader u64, little endian | request

const relayed = 0xff

func encodeRelayed(leader api.NodeID, request []byte) []byte {
	b := make([]byte, 0, 9+len(request))
	b = append(b, relayed)
	b = binary.LittleEndian.AppendUint64(b, uint64(leader))
	return append(b, request...)
}

// relay forwards another node's request to the leader and returns the leader's answer. It answers api.ErrDropped, without
// forwarding, if this node has not heard from the leader recently either. The request keeps its expiry time.
// A long poll ends with api.ErrStopping when this node stops.
func (r *Router) relay(payload []byte, expires time.Time, reply func([]byte, error) bool) api.Pending {
	if len(payload) < 9 {
		reply(nil, errCodec)
		return api.Answered{}
	}
	node, request := api.NodeID(binary.LittleEndian.Uint64(payload[1:])), payload[9:]
	set, req, err := decodeRequest(request)
	if err != nil {
		reply(nil, err)
		return api.Answered{}
	}
	if node == r.cfg.Node || r.cfg.Peer(node).Overdue() {
		reply(encodeAnswer(nil, nil, api.ErrDropped), nil)
		return api.Answered{}
	}
	req.Expires = expires
	if req.Expired(r.now) {
		reply(encodeAnswer(nil, nil, api.ErrExpired), nil)
		return api.Answered{}
	}
	if request[0] < versionTagged { // a leader of release 0.9.0 would answer in that version, which onLateReply cannot read
		request = encodeRequest(set, req)
	}
	a := &attempt{q: &leaderRequest{r: r, set: set}}
	a.shard = req.Shard
	var poll context.Context // ends when the poll is answered or the node stops
	answered := func() {}
	if req.Wait() > 0 {
		poll, answered = context.WithCancel(r.cfg.Context)
	}
	pending := r.send(node, set, req, outgoing{request, keepExpiry(expires), func(answer []byte, err error) {
		answered()
		if poll != nil && errors.Is(err, context.Canceled) {
			err = api.ErrStopping
		}
		if err != nil {
			answer = encodeAnswer(nil, nil, err)
		}
		if !reply(answer, nil) && err == nil {
			a.onLateReply(answer)
		}
	}, a.onLateReply})
	if poll != nil {
		context.AfterFunc(poll, pending.Cancel) // no effect after the answer
	}
	return r.releasingIfDropped(set, req, pending)
}

// notRelayed converts the error of a relayed attempt. Any error other than an unknown outcome or busy means that the relay did not
// forward the request, for example because it did not understand it.
func notRelayed(err error) error {
	for _, known := range []error{api.ErrUnknownOutcome, api.ErrBusy} {
		if errors.Is(err, known) {
			return err
		}
	}
	return api.ErrDropped
}

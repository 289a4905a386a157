package service

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/liveness"
)

// AttemptsRequestTag is the first byte of a call that asks a node for its attempts in flight for one subscription.
//
//	request:  u8 = AttemptsRequestTag | shard u64, little endian
//	response: attempts u32, little endian
const AttemptsRequestTag = 0xf2

// attemptsTimeout is how long a new leader waits for the answer of one node.
const attemptsTimeout = 500 * time.Millisecond

// Peers is the part of peers.Network that a Service uses.
type Peers interface {
	Peer(api.NodeID) liveness.Peer
	Start(node api.NodeID, payload []byte, done func([]byte, error), late func([]byte)) api.Pending
}

// attemptsElsewhere implements push.Config.AttemptsElsewhere. It asks the other replicas of the set. A node that does
// not answer counts as having none, so that its failure stops no deliveries.
func (p *Service) attemptsElsewhere(ctx context.Context, id api.SetID, shard api.ShardID) (attempts int) {
	set := p.cfg.Meta.Table().Set(id)
	if set == nil {
		return 0
	}
	request := binary.LittleEndian.AppendUint64([]byte{AttemptsRequestTag}, uint64(shard))
	for _, node := range set.Replicas {
		if node == p.cfg.Self || p.cfg.Peers.Peer(node).Suspect() {
			continue
		}
		call, cancel := context.WithTimeout(ctx, attemptsTimeout)
		response, err := api.Await(call, func(done func([]byte, error)) api.Pending {
			return p.cfg.Peers.Start(node, request, done, nil)
		})
		cancel()
		if err == nil && len(response) == 4 {
			attempts += int(binary.LittleEndian.Uint32(response))
		}
	}
	return attempts
}

// ServeAttempts answers a call with AttemptsRequestTag. The request does not include the tag.
func (p *Service) ServeAttempts(request []byte) ([]byte, error) {
	if len(request) != 8 {
		return nil, errors.New("a request for the push attempts in flight cannot be parsed")
	}
	p.Update() // stops the workers of the sets that this node no longer leads, so that the number can only fall
	attempts := p.dispatcher.Unfinished(api.ShardID(binary.LittleEndian.Uint64(request)))
	return binary.LittleEndian.AppendUint32(nil, uint32(attempts)), nil
}

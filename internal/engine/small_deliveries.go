package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

// The messages that fill a disk may wait in a topic, or for a dead-letter queue or a job's target. They leave the disk
// only through another queue. So a set that refuses sends still gives each queue the next few of them, which its consumers
// must delete before it gets more. A source starts again with one message after a refusal; see transfer.Source.limit.
// Dead letters and a job's messages need this only beyond the hard threshold; see diskRefuses.
//
// The limits apply to what the queue holds after the delivery. They are small, because a set may have thousands of
// queues. An empty queue gets one message of any size.
const (
	fewMessages = 64
	fewBytes    = 256 << 10
)

// delivery is the size of the messages that a Transfer or a Spread has for one shard.
type delivery struct{ messages, bytes int64 }

func deliveryOf(bodies [][]byte) (d delivery) {
	for _, body := range bodies {
		d.messages++
		d.bytes += int64(len(body))
	}
	return d
}

func (d delivery) plus(other delivery) delivery {
	return delivery{d.messages + other.messages, d.bytes + other.bytes}
}

// admitsDelivery reports whether a shard of a set that refuses sends may get a delivery. earlier is what the same request
// already has for it. Below the hard threshold the shard must also have a consumer, or unread deliveries could take the
// space that receives need.
func (m *Machine) admitsDelivery(id api.ShardID, earlier, next delivery) bool {
	held := m.b.Holding(id, m.now)
	after := delivery{held.Messages + held.Rewindable, held.Bytes}.plus(earlier).plus(next)
	few := after.messages == 1 || (after.messages <= fewMessages && after.bytes <= fewBytes)
	if few && (m.space == set.SpaceSoft || (m.space == set.SpaceHard && m.hasConsumer(id))) {
		return true
	}
	if m.b.Has(id) {
		if m.refusedDeliveries == nil {
			m.refusedDeliveries = make(map[api.ShardID]int64)
		}
		m.refusedDeliveries[id] = m.now
	}
	return false
}

// hasConsumer reports whether a receive waits at the shard, or has ended in about the last api.LoadSpan.
func (m *Machine) hasConsumer(id api.ShardID) bool {
	s := m.views.byID[id]
	if s == nil {
		return false
	}
	recent := s.flow(m.now).recent(m.now)
	return s.hasWaiters() || recent.Received+recent.Empty > 0
}

// dropLargeShares refuses the shares of a Spread that admitsDelivery does not admit, and reports whether any is left.
// If so, the call continues with only those shares and their bodies, and its caller still gets an answer for all.
func (m *Machine) dropLargeShares(c *Call, call *api.Spread) (anyLeft bool) {
	refusals, kept := m.judgeShares(call)
	if len(kept) == len(call.Shares) {
		return true
	}
	m.stats.Full.Add(1)
	whole := api.Reply{Errors: refusals, NextTransfers: make([]uint64, len(refusals))}
	if len(kept) == 0 {
		c.finish(&Result{Reply: whole}, nil)
		return false
	}
	c.req.Call = withShares(call, kept)
	c.size, c.steps = sizeOf(c.req), m.estimateSteps(c.req)
	if done := c.done; done != nil {
		c.done = resultHandlerFunc(func(r *Result, err error) {
			if err == nil && r.Reply.Err == nil {
				for k, i := range kept {
					whole.Errors[i], whole.NextTransfers[i] = r.Reply.Errors[k], r.Reply.NextTransfers[k]
				}
				r.Reply.Errors, r.Reply.NextTransfers = whole.Errors, whole.NextTransfers
			}
			done.onResult(r, err)
		})
	}
	return true
}

// judgeShares returns the refusal of each share, and the indexes of the shares without one. A shard that refuses a share
// also refuses its later ones: their Share.Base would make it skip the refused messages for good.
func (m *Machine) judgeShares(call *api.Spread) (refusals []*api.Error, kept []int) {
	admitted, refused := make(map[api.ShardID]delivery), make(map[api.ShardID]bool)
	refusals = make([]*api.Error, len(call.Shares))
	for i, share := range call.Shares {
		var next delivery
		for _, at := range share.Indexes {
			if int(at) >= len(call.Bodies) {
				refusals[i] = api.ErrParameters
				break
			}
			next = next.plus(deliveryOf(call.Bodies[at : at+1]))
		}
		switch {
		case refusals[i] != nil:
		case !m.b.Serves(share.Shard):
			refusals[i] = m.b.WhyNotServed(share.Shard)
		case refused[share.Shard] || !m.admitsDelivery(share.Shard, admitted[share.Shard], next):
			refusals[i] = api.ErrDiskFull
		default:
			admitted[share.Shard], kept = admitted[share.Shard].plus(next), append(kept, i)
			continue
		}
		refused[share.Shard] = true
	}
	return refusals, kept
}

// withShares returns a copy of a Spread that has only the shares with these indexes, and their messages in the same order.
func withShares(call *api.Spread, kept []int) *api.Spread {
	used := make([]bool, len(call.Bodies))
	for _, i := range kept {
		for _, at := range call.Shares[i].Indexes {
			used[at] = true
		}
	}
	part, moved := &api.Spread{Delay: call.Delay}, make([]uint16, len(call.Bodies))
	for at, body := range call.Bodies {
		if !used[at] {
			continue
		}
		moved[at] = uint16(len(part.Bodies))
		part.Bodies = append(part.Bodies, body)
		if at < len(call.IDs) {
			part.IDs = append(part.IDs, call.IDs[at])
		}
		if at < len(call.Attributes) {
			part.Attributes = append(part.Attributes, call.Attributes[at])
		}
		if at < len(call.Published) {
			part.Published = append(part.Published, call.Published[at])
		}
	}
	for _, i := range kept {
		share := call.Shares[i]
		share.Indexes = make([]uint16, len(share.Indexes))
		for k, at := range call.Shares[i].Indexes {
			share.Indexes[k] = moved[at]
		}
		part.Shares = append(part.Shares, share)
	}
	return part
}

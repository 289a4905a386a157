package sim

import (
	"fmt"
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	corequeue "github.com/opencmq/cmq/internal/core/queue"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// unreadable describes a message that the replica's state still needs but its own files cannot provide. It returns "" if there is
// none. The needed messages are computed from the current state, independently of the store's own maintenance records.
func (p *replica) unreadable() (problem string) {
	if err := p.eachStored(p.readable); err != nil {
		return err.Error()
	}
	return ""
}

// eachStored visits the messages that the replica's state needs.
func (p *replica) eachStored(visit func(store.Ref) error) error {
	return broker.WalkSnapshot(p.set, [][]byte{p.m.Broker().Encode()}, func(id api.ShardID, s *corequeue.Shard) (err error) {
		// A copy has its state before its messages. A replica whose disk is full can stay at that point after the move has ended.
		if p.node.w.exempt(p.m.Broker().Role(id) == broker.Seeding, "a copy is still being seeded") {
			return nil
		}
		s.StoredPrepared(func(h corequeue.PreparedMessage) bool {
			err = visit(store.Ref{Index: h.Index, Slot: h.Slot})
			return err == nil
		})
		if err != nil {
			return err
		}
		s.Stored(func(lane int64, lo, hi uint64) bool {
			err = p.eachInSpan(msgindex.Key{Shard: uint64(id), Lane: lane}, lo, hi, visit)
			return err == nil
		})
		return err
	})
}

// eachInSpan checks that the positions [lo, hi) of a lane have references, and visits the referenced messages.
func (p *replica) eachInSpan(key msgindex.Key, lo, hi uint64, visit func(store.Ref) error) error {
	runs, err := p.m.Runs(key, lo, hi, math.MaxInt)
	if err != nil {
		return err
	}
	next := lo
	for _, r := range runs {
		if r.Seq > next {
			break
		}
		for i := range r.N {
			if err := visit(store.Ref{Index: r.Index, Slot: r.Slot + i}); err != nil {
				return err
			}
		}
		next = r.Seq + uint64(r.N)
	}
	if next < hi {
		return fmt.Errorf("position %d of lane %d of shard %d is live and has no reference", next, key.Lane, key.Shard)
	}
	return nil
}

func (p *replica) readable(ref store.Ref) error {
	if _, err := p.st.Message(ref); err != nil && !p.node.w.lost[ref] {
		return fmt.Errorf("message %d of entry %d is live and cannot be read here: %w", ref.Slot, ref.Index, err)
	}
	return nil
}

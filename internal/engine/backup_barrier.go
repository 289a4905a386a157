package engine

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// MaxTransferHold is the longest time for which one call can pause a set's transfers. Dead letters, deliveries from topics and
// relocations wait meanwhile.
const MaxTransferHold = 10 * time.Second

// transferHold is a pause of the transfers between this set and others. holder identifies the backup that asked for it.
type transferHold struct{ holder uint64 }

// HoldTransfers pauses message transfers between this set and others for d, or ends the holder's pause if d is negative. During the
// pause the leader neither accepts messages from other sets nor forgets messages that it has transferred. Once no step of
// a transfer is queued or uncommitted at any leader, the ends of all logs form one consistent backup.
//
// It returns false if transfer steps accepted earlier are still in flight, or if another holder has paused the set. The caller
// should then ask again. after must call f on the loop when d has passed. The pause also ends when this replica stops leading.
func (m *Machine) HoldTransfers(holder uint64, d time.Duration, after func(d time.Duration, f func())) bool {
	switch {
	case d == 0 || !m.leading: // a follower accepts no transfers anyway
		return true
	case m.transferHold != nil && m.transferHold.holder != holder:
		return d < 0
	case d < 0:
		m.transferHold = nil
		return true
	}
	hold := &transferHold{holder}
	m.transferHold = hold
	after(min(d, MaxTransferHold), func() {
		if m.transferHold == hold {
			m.transferHold = nil
		}
	})
	isTransfer := func(c *Call) bool { return isTransferStep(c.req.Call.Kind()) }
	return !slices.ContainsFunc(m.queue.regular.calls, isTransfer) && !slices.ContainsFunc(m.pending, func(e proposal) bool { return slices.ContainsFunc(e.calls, isTransfer) })
}

// isTransferStep reports whether requests of this kind move messages, or a whole placement unit, between sets. The sender of such a
// request retries when it is refused.
func isTransferStep(kind api.Kind) bool {
	switch kind {
	case api.KindTransfer, api.KindSpread, api.KindForget, api.KindHandover, api.KindFollow:
		return true
	}
	return false
}

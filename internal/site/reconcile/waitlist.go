package reconcile

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
)

// The pause after which a transfer that had no room is sent again doubles from the first to the second.
const (
	minRoomPause = 250 * time.Millisecond
	maxRoomPause = 8 * time.Second
)

// noRoomError is the ledger's refusal of a transfer.
type noRoomError struct {
	transfer *api.Transfer
	bytes    int // never 0
}

func (*noRoomError) Unwrap() error { return api.ErrDiskFull }

func (*noRoomError) Error() string {
	return "the report waits for disk space at the new site; there, run the consumers, add space, " +
		"or settle the entries with: cmq site reconcile"
}

// Waitlist has the units of one node whose reports wait for room at the new site. That can last for days, and each
// attempt reads both states of a unit. So the Waitlist repeats only the smallest refused transfer, with pauses, and
// makes new attempts when the ledger has accepted it. The zero value is an empty list. It is not for concurrent use.
type Waitlist struct {
	sizes map[demotion]int // of the transfer that each unit's last attempt could not store

	// Invariant: if refusal is not nil, it is that of the unit smallest, and no unit in sizes is known to have room.
	refusal  *noRoomError
	smallest demotion
	pause    time.Duration
	retryAt  time.Duration // by the caller's monotonic clock
}

// demotion identifies the report of a unit. A later failover gives the unit another report.
type demotion struct {
	unit api.ShardID
	to   api.SwitchID
}

func demotionOf(s api.MirrorStatus) demotion { return demotion{s.PlacementUnit, s.DemotedTo} }

// Waits returns the reason if all of a node's unreported units wait, and no retry is due. Otherwise it returns nil.
func (w *Waitlist) Waits(unreported int, now time.Duration) error {
	if w.refusal == nil || unreported != len(w.sizes) || now >= w.retryAt {
		return nil
	}
	return w.refusal
}

// BeginRound asks the ledger for room if that is due, and sorts the node's unreported units into the order in which to
// pass them to Waitlist.Report.
func (w *Waitlist) BeginRound(ctx context.Context, sites Sites, units []api.MirrorStatus, now time.Duration) {
	unreported := make(map[demotion]bool, len(units))
	for _, unit := range units {
		unreported[demotionOf(unit)] = true
	}
	maps.DeleteFunc(w.sizes, func(d demotion, _ int) bool { return !unreported[d] })
	if !unreported[w.smallest] {
		w.refusal = nil
	}
	if w.refusal != nil && now >= w.retryAt {
		w.retry(ctx, sites, now)
	}
	slices.SortStableFunc(units, func(a, b api.MirrorStatus) int {
		return cmp.Compare(w.sizes[demotionOf(a)], w.sizes[demotionOf(b)])
	})
}

// retry sends the refused transfer again. That is safe at any time, like a late request of an earlier attempt.
func (w *Waitlist) retry(ctx context.Context, sites Sites, now time.Duration) {
	_, err := site(sites.There).ask(ctx, api.ReportLedger.Shard(0), new(*w.refusal.transfer))
	if !errors.Is(err, api.ErrDiskFull) {
		w.refusal = nil
		return
	}
	w.pause = backoff.Next(w.pause, minRoomPause, maxRoomPause)
	w.retryAt = now + w.pause
}

// Report calls the function Report, unless the unit is known to have no room. It then returns the ledger's refusal.
func (w *Waitlist) Report(ctx context.Context, sites Sites, unit api.MirrorStatus, now time.Duration) error {
	id := demotionOf(unit)
	if w.refusal != nil && w.sizes[id] >= w.sizes[w.smallest] {
		return w.refusal
	}
	delete(w.sizes, id)
	err := Report(ctx, sites, unit)
	refusal, refused := errors.AsType[*noRoomError](err)
	if !refused {
		return err
	}
	if w.sizes == nil {
		w.sizes = make(map[demotion]int)
	}
	w.sizes[id] = refusal.bytes
	if w.refusal == nil || w.sizes[id] < w.sizes[w.smallest] {
		w.refusal = refusal
		w.smallest = id
		w.pause = minRoomPause
		w.retryAt = now + w.pause
	}
	return err
}

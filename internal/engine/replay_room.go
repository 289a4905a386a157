package engine

import (
	"math"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
)

// ReplayBudget knows the disks and the quota that a replay into a queue uses; see package headroom.
type ReplayBudget interface {
	// Room and Reserve do not block.
	Room(outbox api.ShardID, restCopies, restBytes int64) api.ReplayRoom
	Reserve(outbox api.ShardID, reserved int) (settle func(copies, bytes int))
	Backlog(outbox api.ShardID) (api.QueueBacklog, error)
}

const (
	// minBacklogPause is the first pause after a queue has had no room for a copy. It doubles up to recheckDelay.
	minBacklogPause = 5 * time.Millisecond

	// A replay stops waiting this long before messages would expire: the rewind window or the retention divided by its
	// share, and at least minExpiryLead. The retention's part is larger, because the whole replay must end within it.
	windowLeadShare    = 100
	retentionLeadShare = 10
	minExpiryLead      = time.Minute

	// maxWaitingReplays limits the result of WaitingReplays.
	maxWaitingReplays = 20
)

// pace is the state of a replay into a queue that has no room. It then only replaces what the consumers delete: it
// keeps the queue's backlog at no more than floor + window. As far as api.ReplayRoom.Spare allows, it also replaces the
// messages that are in flight or stuck: it keeps the others at no more than freshFloor + window. The zero value means
// that the replay has room.
type pace struct {
	waitsFor   string
	floor      int64  // the smallest backlog that was seen, which may be messages that nobody can receive
	freshFloor int64  // the same, without the messages that are in flight or stuck
	window     int64  // starts at 1, and doubles whenever it has left the consumers without a fresh message
	credit     uint64 // the copies that the next page may make
	ofSpare    uint64 // the part of credit that needs api.ReplayRoom.Spare
	usedUp     bool   // the last page has made all the copies of its credit, and window has not grown since

	pause time.Duration // the last pause; 0 once the queue has had room again
}

// observe sets the credit from the backlog of the queue, in which all copies have arrived.
func (p *pace) observe(backlog api.QueueBacklog, room api.ReplayRoom) {
	held := backlog.Undeleted
	fresh := backlog.Fresh + backlog.Delayed
	if p.waitsFor == api.ReplayAwaitsDiskSpace {
		held += backlog.Rewindable
		fresh += backlog.Rewindable
	}
	if p.window == 0 {
		p.window = 1
		p.floor = held
		p.freshFloor = fresh
	}
	p.floor = min(p.floor, held)
	p.freshFloor = min(p.freshFloor, fresh)
	if backlog.Fresh == 0 && (p.usedUp || held >= p.floor+p.window) {
		p.window *= 2
		p.usedUp = false
	}
	p.window = min(p.window, room.MaxWindow)
	forDeleted := uint64(max(p.floor+p.window-held, 0))
	forReceived := uint64(max(p.freshFloor+p.window-fresh, 0))
	p.credit = max(forDeleted, forReceived)
	p.ofSpare = p.credit - forDeleted
	p.limitToSpare(room.Spare)
}

// limitToSpare lowers the credit to the room that is left, which other replays can take at any time.
func (p *pace) limitToSpare(spare uint64) {
	if p.ofSpare > spare {
		p.credit -= p.ofSpare - spare
		p.ofSpare = spare
	}
}

// pageLimit is what the next page of a replay may have.
type pageLimit struct {
	copies uint64
	until  int64 // the page ends with the first message that was published after this time
}

// usesBudget reports whether a replay is into a queue. The copies of other replays leave as they are delivered.
func (m *Machine) usesBudget(id api.ShardID) bool {
	return m.cfg.ReplayBudget != nil && m.b.Subscriber(id).Forward
}

// roomFor returns the room of a replay that reads its history. It estimates the copies that are still to be made from
// the share of the messages that the filters have accepted so far, and from the average size in the history. A wrong
// estimate cannot fill a disk or a quota, because the budget measures what is really stored.
func (m *Machine) roomFor(id api.ShardID) api.ReplayRoom {
	replay := m.b.ReplayStatus(id)
	waiting := replay.Accepted - int64(m.b.TakenCopies(id))
	unread := max(replay.Remaining-waiting, 0)
	read := max(replay.Total-replay.Missed-unread, replay.Accepted)
	copies := math.Ceil(float64(unread) * float64(replay.Accepted+1) / float64(read+1))
	history := m.b.Holding(historyOf(m.b.Subscriber(id)), m.now)
	size := history.Bytes / max(history.Rewindable, 1)
	return m.cfg.ReplayBudget.Room(id, int64(copies), int64(copies)*size)
}

// limitPage returns the limit for the page of a replay that wants to make so many copies. If it allows none, the replay
// continues by itself later.
func (m *Machine) limitPage(r *replaying, wanted uint64) pageLimit {
	limit := pageLimit{copies: wanted, until: math.MaxInt64}
	if !m.usesBudget(r.id) {
		return limit
	}
	room := m.roomFor(r.id)
	if room.Copies > 0 {
		r.pace = pace{}
		limit.copies = min(wanted, room.Copies)
		return limit
	}
	if room.WaitsFor != r.pace.waitsFor {
		r.pace = pace{waitsFor: room.WaitsFor}
	}
	if !m.noCopyWaits(r.id) { // the replay continues when the waiting copies have left the shard
		return pageLimit{}
	}
	r.pace.limitToSpare(room.Spare)
	until, expires := m.expiringHistory(r.id)
	switch {
	case expires:
		limit.until = until
	case r.pace.credit > 0:
		limit.copies = min(wanted, r.pace.credit)
	default:
		m.askForBacklog(r, room)
		return pageLimit{}
	}
	return limit
}

// expiringHistory reports whether waiting would soon lose messages, and up to which publish time the history must be
// read to prevent that. No copy may be waiting in the subscription.
func (m *Machine) expiringHistory(id api.ShardID) (until int64, expires bool) {
	safeAge := func(shard api.ShardID, share time.Duration) int64 {
		a, _, _ := m.b.Attributes(shard)
		return (a.MsgRetention - max(a.MsgRetention/share, minExpiryLead)).Milliseconds()
	}
	replay := m.b.ReplayStatus(id)
	now := m.b.DisplayClockOf(id).At(m.timeOf(id))
	held, _ := m.b.Status(id, m.now)
	// New messages leave only after the last page, and none of them is older than the replay. They age only below
	// api.FeatureRecordedAges.
	ageing := held.Active+held.Inactive > 0 && !m.b.RecordsAges(id)
	if ageing && now-replay.Began.UnixMilli() >= safeAge(id, retentionLeadShare) {
		return math.MaxInt64, true
	}
	until = now - safeAge(historyOf(m.b.Subscriber(id)), windowLeadShare)
	reached := replay.Position
	if reached.IsZero() {
		reached = replay.From
	}
	return until, reached.UnixMilli() <= until
}

// askForBacklog finds out whether the consumers of the queue have made room for copies, and continues the replay.
func (m *Machine) askForBacklog(r *replaying, room api.ReplayRoom) {
	var backlog api.QueueBacklog
	var err error
	r.busy = true
	m.cfg.Go(func() { backlog, err = m.cfg.ReplayBudget.Backlog(r.id) }, func() {
		if m.replays[r.id] != r {
			return
		}
		if err == nil {
			r.pace.observe(backlog, room)
		}
		if r.pace.credit > 0 {
			r.pace.pause = 0
			m.endPage(r, nil)
			return
		}
		r.pace.pause = backoff.Next(r.pace.pause, minBacklogPause, recheckDelay*time.Millisecond)
		m.pauseReplay(r, r.pace.pause.Milliseconds())
	})
}

// reserveRoom charges a page that is about to be read. The caller passes the complete page to the result, or an
// empty one if the reading has failed.
func (m *Machine) reserveRoom(r *replaying, copies uint64) (settle func(*api.ReplayPage)) {
	if !m.usesBudget(r.id) {
		return func(*api.ReplayPage) {}
	}
	paced := r.pace.credit > 0
	r.pace.credit = 0
	r.pace.ofSpare = 0
	charge := m.cfg.ReplayBudget.Reserve(r.id, int(copies))
	return func(page *api.ReplayPage) {
		r.pace.usedUp = paced && uint64(len(page.Bodies)) == copies
		charge(len(page.Bodies), sizeOf(api.Request{Call: page}))
	}
}

// WaitingReplay is a replay with its api.ReplayStatus.WaitsFor.
type WaitingReplay struct {
	Shard    api.ShardID
	WaitsFor string
}

// WaitingReplays lists the first replays whose reading waits for something other than a subscriber's confirmation.
func (m *Machine) WaitingReplays() (list []WaitingReplay) {
	for _, id := range sortedShards(m.replays) {
		status := m.replayStatus(id)
		waits := status != nil && status.WaitsFor != "" && status.WaitsFor != api.ReplayAwaitsConfirmation
		if waits && len(list) < maxWaitingReplays {
			list = append(list, WaitingReplay{id, status.WaitsFor})
		}
	}
	return list
}

package mirroring

import (
	"cmp"
	"maps"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/engine/backlog"
	"github.com/opencmq/cmq/internal/engine/seed"
)

// Intervals and thresholds of streams, in milliseconds.
const (
	// checkInterval is how often the leader checks the streams whose mirrors are not up to date.
	checkInterval = 100
	// probeInterval is how often the leader asks mirrors for their positions, including the mirrors of idle units.
	probeInterval = 60_000
	// maxNearLag is the largest lag at which a unit may be handed over to its mirror, or may return from degraded to in sync.
	maxNearLag = 500
	// noteLagAfter is the lag from which the leader records the mirror's position in the Raft log, so that later leaders can report
	// the lag.
	noteLagAfter = 2000
	// degradeAfter is how long a synchronous unit waits for its mirror before it degrades, if its policy allows that.
	degradeAfter = 5000
)

// maxProbes is the number of mirrors that are asked in one probeInterval. The units of a larger set take turns. A site loses data by
// the set or as a whole, so a sample finds such a loss, and then all mirrors are asked.
const maxProbes = 1000

// MaxBufferedRequests limits the changes buffered for one link mode, in multiples of a full replication request. A mirror that
// misses more is seeded instead, which needs no buffer.
const MaxBufferedRequests = 32

// stream is the leader's replication state for the mirror of one placement unit.
type stream struct {
	broker.Mirror              // the unit's replicated state as of the last applied entry
	linkMode      api.LinkMode // asynchronous while the unit is degraded, otherwise synchronous
	queued        bool         // the stream is in a modeQueue's due list

	request *replicationRequest // the last request to which the stream has added a change batch
	batch   int                 // index of that change batch

	acked          uint64                  // highest change number of the current failover epoch that the mirror has acknowledged; 0: unknown
	mirrorPosition api.ReplicationPosition // the mirror's presumed position; only for reporting lag, never for releasing a reply
	lagSince       int64                   // the set's time of the oldest change that the mirror is missing; 0: none
	inSyncAt       int64                   // the set's time at which this stream first saw the unit's current InSyncSince

	// See full_mirror.go.
	refusedAsFull bool   // the mirror has answered command.AckFull; see recordFullness for what ends that
	refusedAt     uint64 // the unit's change number when the last refused batch was sent
	standbyAt     uint64 // the mirror was not promoted when the unit reached this change number; 0: unknown
	probedAt      uint64 // the unit's change number at the last maybeProbeFullMirror

	mirrorUnreported bool // the mirror's latest answer was command.AckUnreported; see awaitsReport

	// maxSent is the highest change number that the mirror can legitimately have. A leader starts with the number of the last
	// committed change, and raises maxSent as it sends changes. A higher number at the mirror means that this set has lost changes,
	// for example by starting from an old copy of its data.
	//
	// unchecked is set until an ack has passed that comparison. Meanwhile the stream sends only probes. Otherwise new changes could
	// raise maxSent past the mirror's number and hide the loss, or a seed could overwrite the only copy of the lost changes.
	maxSent   uint64
	unchecked bool

	unacked   []change // changes that the mirror has not acknowledged, without gaps, oldest first
	bytes     int      // memory used by unacked, including the messages that it shares with other streams
	needsSeed bool     // changes were dropped, and none are buffered until the next seed begins

	acks backlog.Meter // how fast unacked drains

	sent           uint64           // number of the last change sent; moves back when the stream restarts
	generation     int              // counts restarts; an ack from an earlier generation can report progress, but does not decide what is sent next
	probeDue       bool             // a change batch must be sent even if it is empty, to learn the mirror's position
	seedRequest    command.Purpose  // the kind of seed, or the next page, to request from the mirror; the zero value means none
	awaitsHoldings bool             // the seed request has been sent and is not answered yet
	listing        *listing         // the pages so far; not nil while seedRequest is PurposeListRanges
	seeding        *seeding         // the seed in progress; nil: none
	failed         *seed.Unreadable // the message that the last seed could not read
	backoff        retryPause       // after the mirror has refused a change batch

	superseded   api.SwitchID // a later failover epoch that the mirror has reported; fences the unit until its demotion is applied
	stepInFlight bool         // a step from nextStep is on its way into the log
	heldReplies  []*heldReply // replies that wait for the mirror's ack
	readUntil    int64        // cluster time until which the messages of released replies may still be being read
}

// change is a buffered change: the operations of one log entry on one placement unit.
type change struct {
	command.Change
	slots int          // messages in it, or that it borrows
	group *changeGroup // set if Shared is set
	at    int64        // the set's time when it was buffered
}

// retryPause is a pause that doubles with each consecutive failure. Both fields are in milliseconds.
type retryPause struct{ until, last int64 }

func (b *retryPause) begin(now, longest int64) {
	b.last = backoff.Next(b.last, 10, longest)
	b.until = now + b.last
}

// streamOf returns the stream of a unit, or nil if the unit has none or this replica does not lead.
func (sd *Sender) streamOf(unit api.ShardID) *stream {
	if sd.leadership == nil {
		return nil
	}
	return sd.leadership.streams[unit]
}

// updateStream creates, updates or ends the stream of a unit to match the replicated state. It returns nil if the unit needs no
// stream.
func (sd *Sender) updateStream(unit api.ShardID) *stream {
	s := sd.leadership.streams[unit]
	t, _ := sd.cfg.Broker().Mirror(unit)
	if !t.Ships {
		if s != nil {
			sd.endStream(s, &t)
		}
		return nil
	}
	if s == nil {
		// A unit with a fork point was promoted, and its mirror is still in the old failover epoch. The mirror would refuse the
		// changes and then get their messages again in its seed, so nothing is buffered.
		s = &stream{Mirror: t, mirrorPosition: t.Position, sent: t.Position.Number, maxSent: t.Position.Number, probeDue: true, needsSeed: t.HasForkPoint}
		s.inSyncAt = sd.cfg.Now()
		if t.LagSince != 0 {
			s.mirrorPosition, s.lagSince = t.LagPosition, t.LagSince
		}
		sd.leadership.streams[unit] = s
		sd.scheduleProbe()
	}
	if !s.serves() { // another set or the other site may have sent the changes up to here
		s.maxSent = max(s.maxSent, t.Position.Number)
	}
	// Acks and buffered changes of the previous failover epoch say nothing about the new one.
	if t.Position.FailoverEpoch != s.Position.FailoverEpoch {
		sd.dropChanges(s)
		s.acked, s.superseded = 0, 0
		s.refusedAsFull = false
		s.standbyAt = 0
		s.probedAt = 0
		s.restart(t.Position.Number)
	}
	if t.InSyncSince != s.InSyncSince {
		s.inSyncAt = sd.cfg.Now()
	}
	linkMode := api.SyncMode
	if t.Degraded {
		linkMode = api.AsyncMode
	}
	for i := 0; i < len(s.unacked) && linkMode != s.linkMode; i++ {
		sd.leadership.release(s.linkMode, &s.unacked[i])
		sd.leadership.hold(linkMode, &s.unacked[i])
	}
	s.Mirror, s.linkMode = t, linkMode
	sd.leadership.watched[unit] = s
	return s
}

// endStream removes a stream; now is the unit's current state. If the unit is now a standby in the same failover epoch, the mirror
// has taken over after a handover. The mirror then has every change, and the held replies can be released. In all other cases they
// fail with an unknown outcome.
func (sd *Sender) endStream(s *stream, now *broker.Mirror) {
	if now.Role == broker.Standby && now.Position.FailoverEpoch == s.Position.FailoverEpoch {
		s.acked = s.Position.Number
		sd.releaseReplies(s)
	}
	sd.dropChanges(s)
	sd.leadership.remove(s)
	sd.failHeldReplies(s)
}

func (l *leadership) remove(s *stream) {
	delete(l.streams, s.Unit)
	delete(l.unsettled, s.Unit)
	delete(l.watched, s.Unit)
	delete(l.needLink, s.Unit)
}

// Append adds the changes of the entry just applied to the streams of the affected units. If a change cannot be encoded or
// would leave a gap, the stream drops its buffer and falls back to seeding. It sorts out.Mirrors and removes its duplicates.
func (sd *Sender) Append(batch *command.Batch, out *broker.Output) {
	if sd.leadership == nil {
		return
	}
	slices.Sort(out.Mirrors)
	out.Mirrors = slices.Compact(out.Mirrors)
	for _, unit := range out.Mirrors {
		sd.updateStream(unit)
	}
	grouped := sd.extractGroups(batch, out)
	changes := sd.cfg.Broker().ExtractChanges(batch, out, func(unit api.ShardID) bool {
		s := sd.leadership.streams[unit]
		return s != nil && !s.needsSeed && grouped[unit].group == nil
	})
	for _, unit := range out.Mirrors {
		s, p := sd.leadership.streams[unit], changes[unit]
		if s == nil {
			continue
		}
		c, isGrouped := grouped[unit]
		if !isGrouped {
			c = change{Batch: p.Data, slots: p.Slots}
		}
		if s.lagSince == 0 && (c.Batch != nil || s.Position.Number > s.mirrorPosition.Number) {
			s.lagSince = sd.cfg.Now()
		}
		switch n := len(s.unacked); {
		case c.Batch == nil:
		case p.Err != nil || n > 0 && s.unacked[n-1].Position.Number+1 != s.Position.Number:
			sd.dropChanges(s)
		default:
			c.Position = s.Position
			c.Sum = sd.cfg.Broker().SumOf(unit)
			c.at = sd.cfg.Now()
			sd.bufferChange(s, c)
		}
	}
}

// bufferChange adds a change to a stream. If the buffers of the stream's link mode then exceed their limit, the largest buffers are
// dropped until half of the limit is free. Nothing is lost: the affected mirrors are seeded from the replicated state.
func (sd *Sender) bufferChange(s *stream, c change) {
	if s.acked == 0 && len(s.unacked) == 0 && s.seeding == nil { // assume that the mirror has all earlier changes; if not, its ack will show the gap
		s.sent = min(s.sent, c.Position.Number-1)
	}
	l, limit := &sd.leadership.queues[s.linkMode], MaxBufferedRequests*sd.cfg.RequestBytes
	s.unacked = append(s.unacked, c)
	s.bytes += c.size()
	sd.leadership.hold(s.linkMode, &c)
	if c.group != nil {
		c.group.members = append(c.group.members, groupMember{s, c.Position.Number})
	}
	sd.leadership.unsettled[s.Unit] = s
	if l.bufferedBytes <= limit {
		return
	}
	var all []*stream
	for _, other := range sd.leadership.unsettled {
		if other.linkMode == s.linkMode {
			all = append(all, other)
		}
	}
	slices.SortFunc(all, func(a, b *stream) int { return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(a.Unit, b.Unit)) })
	for ; len(all) > 0 && l.bufferedBytes > limit/2; all = all[1:] {
		sd.dropChanges(all[0])
	}
}

// size estimates the memory that a change keeps in use.
func (c *change) size() int {
	size := len(c.Batch) + 96
	if c.group != nil {
		size += c.group.bytes
	}
	return size
}

// buffered returns the change with this number, which must be in the buffer.
func (s *stream) buffered(number uint64) *change {
	return &s.unacked[number-s.unacked[0].Position.Number]
}

// dropChanges discards the stream's buffered changes, and stops buffering until the next seed begins.
func (sd *Sender) dropChanges(s *stream) {
	for i := range s.unacked {
		sd.leadership.release(s.linkMode, &s.unacked[i])
	}
	s.unacked, s.bytes, s.needsSeed = nil, 0, true
}

// trim discards the changes that the mirror has acknowledged.
func (sd *Sender) trim(s *stream) {
	for len(s.unacked) > 0 && s.unacked[0].Position.Number <= s.acked {
		s.acks.Done(sd.cfg.Now(), s.unacked[0].at, s.unacked[0].size())
		s.bytes -= s.unacked[0].size()
		sd.leadership.release(s.linkMode, &s.unacked[0])
		s.unacked[0], s.unacked = change{}, s.unacked[1:]
	}
	if len(s.unacked) == 0 {
		s.unacked = nil
	}
}

// restart starts a new generation, which abandons the requests in flight and any seed. The stream assumes that the mirror has the
// changes up to number, and asks the mirror for its real position.
func (s *stream) restart(number uint64) {
	s.generation++
	s.sent, s.probeDue, s.seedRequest, s.awaitsHoldings, s.seeding = number, true, command.PurposeProbe, false, nil
	s.listing = nil
}

// CheckChanged checks the streams of the units that the last entry changed, and sends what is due.
func (sd *Sender) CheckChanged(units []api.ShardID) {
	for _, unit := range units {
		if s := sd.streamOf(unit); s != nil {
			sd.checkStream(s)
		}
	}
	sd.sendAllDue()
}

// checkStream releases the stream's held replies where possible, logs the next step if there is one, and queues the stream if it has
// data to send. The caller must call sendAllDue afterwards.
func (sd *Sender) checkStream(s *stream) {
	sd.leadership.watched[s.Unit] = s
	sd.releaseReplies(s)
	step, wanted := sd.nextStep(s)
	if wanted && !s.stepInFlight {
		sd.logStep(s, step)
	}
	if s.hasDataToSend() && s.backoff.until <= sd.cfg.Now() {
		sd.queueStream(s)
	}
	if !wanted && s.settled() {
		delete(sd.leadership.unsettled, s.Unit)
		return
	}
	sd.leadership.unsettled[s.Unit] = s
	sd.scheduleCheck()
}

// settled reports whether the stream needs no periodic check, because the passing of time alone cannot affect it.
func (s *stream) settled() bool {
	joins := s.Degraded && s.Mode != api.SiteAsync
	return len(s.heldReplies) == 0 && s.lagSince == 0 && len(s.unacked) == 0 && s.seeding == nil && !joins && (s.queued || !s.hasDataToSend())
}

// scheduleCheck sets the alarm that checks the unsettled streams. The interval grows with their number.
func (sd *Sender) scheduleCheck() {
	leadership := sd.leadership
	if leadership.checkScheduled {
		return
	}
	leadership.checkScheduled = true
	sd.cfg.SetAlarm(sd.cfg.Now()+checkInterval+int64(len(leadership.unsettled))/50, func(int64) {
		leadership.checkScheduled = false
		for _, unit := range sortedUnits(leadership.unsettled) {
			if s := sd.streamOf(unit); s != nil {
				sd.checkStream(s)
			}
		}
		sd.sendAllDue()
	})
}

// scheduleProbe sets the alarm that asks the next mirrors for their positions. A mirror may have lost data or been promoted while
// its unit was idle here.
func (sd *Sender) scheduleProbe() {
	leadership := sd.leadership
	if leadership.probeScheduled {
		return
	}
	leadership.probeScheduled = true
	sd.cfg.SetAlarm(sd.cfg.Now()+probeInterval, func(int64) {
		leadership.probeScheduled = false
		for _, s := range sd.nextToProbe() {
			s.probeDue = true
			sd.checkStream(s)
		}
		if len(leadership.streams) > 0 {
			sd.scheduleProbe()
		}
		sd.sendAllDue()
	})
}

// nextToProbe returns the streams whose turn it is; see maxProbes.
func (sd *Sender) nextToProbe() (list []*stream) {
	l := sd.leadership
	from, all := l.nextProbe, l.probeAll
	if all {
		from = 0
	}
	l.nextProbe, l.probeAll = 0, false
	sd.cfg.Broker().Mirrors(from, func(unit api.ShardID) bool {
		if len(list) == maxProbes && !all {
			l.nextProbe = unit
			return false
		}
		if s := l.streams[unit]; s != nil {
			list = append(list, s)
		}
		return true
	})
	return list
}

// lagMillis returns the age of the oldest change that the mirror is missing.
func (s *stream) lagMillis(now int64) int64 {
	if s.lagSince == 0 {
		return 0
	}
	return max(now-s.lagSince, 0)
}

// mustWait reports whether the unit must not degrade on its own, however long the mirror is unreachable. That includes a unit which
// has left the wait policy while its mirror does not know that yet: the other site still believes that it has every acknowledged
// write, and could promote the mirror without a witness.
func (s *stream) mustWait() bool { return s.Mode == api.SiteWait || s.WaitEndedAt != 0 }

// serves reports whether the unit is active on this set. A unit that is being exported for a relocation still is.
func (s *stream) serves() bool { return s.Role == broker.Active || s.Role == broker.Shipping }

// incomplete reports whether the unit is synchronous and not degraded, but its mirror may still miss changes that were acknowledged
// to clients while the unit was degraded or asynchronous.
func (s *stream) incomplete() bool {
	return s.Mode != api.SiteAsync && !s.Degraded && s.acked < s.InSyncSince
}

// handoverComplete reports whether the unit was handed over and the mirror has acknowledged the last change, which made the mirror
// active.
func (s *stream) handoverComplete() bool {
	return s.Role == broker.Standby && s.acked == s.Position.Number
}

// sortedUnits returns the keys in ascending order, so that the order of callbacks and requests does not depend on map iteration.
func sortedUnits(streams map[api.ShardID]*stream) []api.ShardID {
	return slices.Sorted(maps.Keys(streams))
}

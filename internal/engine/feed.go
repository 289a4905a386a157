package engine

import (
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/engine/seed"
)

// Limits of a feed.
const (
	// exportBytes is the approximate size of the reply to one Export on a fast network. The copy's set stores the reply as one entry.
	exportBytes = 1 << 20
	// minExportBytes is the size with which a feed begins, and slowPartMillis is how long a part may take to be copied
	// before the next one is made smaller. See adaptPartSize.
	minExportBytes = 64 << 10
	slowPartMillis = 2000
	// maxFeedBacklog limits a feed's backlog, in multiples of exportBytes. Beyond the limit the feed drops the backlog and seeds the
	// copy again, which needs no buffer.
	maxFeedBacklog = 64
	// maxCatchUpRounds is the number of Exports of changes after which the unit may be handed over even though the copy has not
	// nearly caught up. The unit is then unavailable while at most maxFeedBacklog is copied.
	maxCatchUpRounds = 256
	// maxOverruns is how often the backlog may overflow before the relocation is refused. The unit is then written faster than it is
	// copied, and a handover would make it unavailable for an unknown time.
	maxOverruns = 8
)

// exporter is the sending side of relocations. It holds the leader's feeds.
type exporter struct {
	*replicaState
	seeds   *seed.Reader
	byUnit  map[api.ShardID]*feed // empty unless this replica leads
	started uint64                // feeds started so far; numbers the next feed
}

// feed exports a placement unit to its copy on another set during a relocation: first a seed, then the changes applied after the
// seed's state was frozen. The relocation pulls the data with Export calls and passes it to the new set with Follow calls.
//
// A feed exists only in the leader's memory. If it is lost, the relocation starts a new feed, which skips the messages that the copy
// already has. The handover is safe because:
//
//  1. A feed's id contains the Raft term, and its changes are numbered. The copy applies the changes of one feed in order and once
//     each.
//  2. The feed emits TakeOver only after the handover is committed in this set's log and every earlier change has been exported.
//     The copy therefore becomes the owner only after this set has stopped serving the unit.
//  3. TakeOver carries a checksum of the unit. A copy whose state differs does not take over and is made again.
type feed struct {
	id    api.Feed
	unit  api.ShardID
	epoch uint64 // of the relocation
	copy  uint64 // identifies the copy for which the feed was started
	next  uint64 // number of the next change
	call  *Call  // the Export for which messages are being read; the reading goroutine owns seed and holdings meanwhile

	partBytes  int   // approximate size of the latest reply; 0 before the first
	exportedAt int64 // when that reply was requested
	exported   int   // its actual size
	pace       feedPace

	holdings      seed.Holdings
	seed          *seed.Seed // nil: no seed is in progress
	overruns      int        // how often the backlog was dropped
	catchUpRounds int        // Exports answered from the backlog

	backlog   []broker.Change // changes not yet exported, oldest first
	bytes     int             // size of backlog
	needsSeed bool            // the backlog does not continue the last seed, so the copy needs a new seed
}

// export answers an Export with the next changes of a feed. An Export without a feed id starts a new feed. A unit has at most one
// feed, so the caller that used the previous feed gets api.ErrDropped and must start again.
func (ex *exporter) export(c *Call, ask *api.Export) {
	unit := c.req.Shard
	role, f := ex.b.Role(unit), ex.byUnit[unit]
	switch {
	case role != broker.Shipping && role != broker.HandedOver || !ex.b.Begun(unit, ask.Epoch):
		c.refuse(api.ErrMoved)
		return
	case ask.Feed == api.Feed{}:
		ex.endFeed(unit, api.ErrDropped)
		ex.started++
		previous := f
		f = &feed{
			id: api.Feed{Term: ex.term, Number: ex.started}, unit: unit, epoch: ask.Epoch, copy: ask.Copy, next: 1,
			needsSeed: true,
		}
		if previous != nil {
			f.pace = previous.pace // the overload may be what ended that feed
		}
		ex.byUnit[unit] = f
	case f == nil || f.id != ask.Feed || f.call != nil:
		c.finish(nil, api.ErrDropped)
		return
	case f.overruns >= maxOverruns && role == broker.Shipping:
		ex.endFeed(unit, nil)
		c.refuse(api.ErrRelocation("new messages arrive faster than they are copied to the destination set; try again when the send rate is lower"))
		return
	default:
		f.pace.partCopied(f.exported, ex.now)
	}
	if len(ask.LaneEnds) > 0 && f.seed == nil && f.next == 1 {
		f.holdings.AddLaneEnds(ask.LaneEnds)
		ex.finishExport(c, f, new(seed.Buffer)) // a further page may follow
		return
	}
	// A seed in progress continues even if its state is outdated. Its messages are still useful, and finding out which messages are
	// missing takes time proportional to the size of the unit.
	if f.seed == nil && f.needsSeed {
		f.seed, f.backlog, f.bytes, f.needsSeed = seed.Freeze(ex.b, unit, ex.now), nil, 0, false
	}
	f.adaptPartSize(ex.now, ex.cfg.exportBytes())
	l := &seed.Buffer{Limit: f.partBytes}
	if f.seed == nil {
		ex.finishExport(c, f, l)
		return
	}
	f.call = c
	s, broken := f.seed, f.needsSeed
	ex.cfg.Go(func() { ex.seeds.ReadPart(s, &f.holdings, broken, l) }, func() { ex.onSeedRead(f, l) })
}

// adaptPartSize chooses the size of the next reply by how long the previous one took to be copied. Each part must be
// forwarded and committed within the timeout of one call. A part that is too large for a slow link would time out, and
// be sent again and again.
func (f *feed) adaptPartSize(now int64, limit int) {
	switch took := now - f.exportedAt; {
	case took > slowPartMillis:
		f.partBytes /= 2
	case took < slowPartMillis/2:
		f.partBytes *= 2
	}
	f.partBytes, f.exportedAt = min(max(f.partBytes, minExportBytes), limit), now
}

// onSeedRead continues on the loop after a part of the seed has been read.
func (ex *exporter) onSeedRead(f *feed, l *seed.Buffer) {
	c := f.call
	f.call = nil
	if ex.byUnit[f.unit] != f {
		return
	}
	s := f.seed
	if s.Failed != nil && !f.holdings.FailedAgain(s.Failed) {
		f.needsSeed, s.Done = true, true // most likely the message was deleted after the seed's state was frozen, and its space was reused
	} else if s.Failed != nil {
		ex.endFeed(f.unit, nil)
		ex.seeds.Repair(s.Failed, func(err error) {
			if errors.Is(err, seed.ErrLost) {
				c.refuse(api.ErrRelocation("one of its messages is damaged on every replica; that message is deleted when a consumer would receive it"))
				return
			}
			c.finish(nil, err)
		})
		return
	}
	if s.Done {
		f.seed = nil
	}
	ex.finishExport(c, f, l)
}

// finishExport answers an Export with the part of the seed that is in the buffer and, once the seed is complete, with changes from
// the backlog. Reply.CaughtUp is set if the copy is close enough for the handover.
func (ex *exporter) finishExport(c *Call, f *feed, l *seed.Buffer) {
	follows, handedOver := f.seed == nil && !f.needsSeed, ex.b.Role(f.unit) == broker.HandedOver
	for follows && len(f.backlog) > 0 && l.TryAdd(f.backlog[0]) {
		f.bytes -= len(f.backlog[0].Data)
		f.backlog[0], f.backlog = broker.Change{}, f.backlog[1:]
	}
	if follows {
		f.catchUpRounds++
	}
	if follows && handedOver && len(f.backlog) == 0 {
		b := seed.NewChangeBuilder(ex.b.Level())
		ex.b.AddTakeOver(b, f.unit, ex.now)
		l.Batches = append(l.Batches, b.Finish(ex.b.TimeOf(f.unit, ex.now)))
	}
	changes := command.FeedBatch{Epoch: f.epoch, Copy: f.copy, Feed: f.id, First: f.next, Final: handedOver, Batches: l.Batches}
	f.exported = l.Bytes
	f.next += uint64(len(l.Batches))
	r := &Result{Reply: api.Reply{Payload: codec.Append(make([]byte, 0, l.Bytes+256), fieldsOfChanges, &changes), Feed: f.id}}
	r.Reply.CaughtUp = follows && f.bytes <= l.Limit || f.catchUpRounds > maxCatchUpRounds
	c.finish(r, nil)
}

func fieldsOfChanges(f *codec.Form, p *command.FeedBatch) { p.Fields(f) }

// endFeed removes the feed of a unit. An Export that is waiting for a read ends with err.
func (ex *exporter) endFeed(unit api.ShardID, err error) {
	if f := ex.byUnit[unit]; f != nil && f.call != nil {
		f.call.finish(nil, err)
	}
	delete(ex.byUnit, unit)
}

// appendToFeeds adds the changes of the entry just applied to the backlogs of the feeds. It ends the feeds of units that are no
// longer being exported.
func (ex *exporter) appendToFeeds(batch *command.Batch, out *broker.Output) {
	changes := ex.b.ExtractChanges(batch, out, func(unit api.ShardID) bool { return ex.byUnit[unit] != nil && !ex.byUnit[unit].needsSeed })
	for _, unit := range sortedShards(ex.byUnit) {
		f, role := ex.byUnit[unit], ex.b.Role(unit)
		if role != broker.Shipping && role != broker.HandedOver {
			ex.endFeed(unit, api.ErrDropped)
			continue
		}
		if f.needsSeed {
			continue
		}
		p := changes[unit]
		f.bytes += len(p.Data)
		if p.Err != nil || f.bytes > maxFeedBacklog*ex.cfg.exportBytes() {
			f.backlog, f.bytes, f.needsSeed = nil, 0, true
			f.overruns++
		} else if p.Data != nil {
			f.backlog = append(f.backlog, p)
		}
	}
}

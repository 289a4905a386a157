package mirroring

import (
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/engine/seed"
)

// maxSeedsPerRead is how many units' seeds one background read may cover.
const maxSeedsPerRead = 256

// minSeedPart is the size in bytes with which the parts of seeds begin.
const minSeedPart = 64 << 10

// repairDelay is how many milliseconds the next seed waits for the repair of a damaged message.
const repairDelay = 1000

// seeding is the state of a seed that is being sent to a mirror. Seeding has three steps:
//
//  1. The stream sends a seed request. The mirror answers with a token and the messages that it holds. If these
//     need several pages, the stream asks for one after the other.
//  2. The leader freezes the unit's state, and sends the missing messages followed by that state. It buffers later changes
//     meanwhile.
//  3. The mirror installs the state, and the stream continues with the buffered changes.
//
// The mirror keeps its old state until step 3, so it can still be promoted during a seed. The exception is a replacing seed, for
// which the mirror first drops what it has (see Seed.NeedsReplace). After a failure or a change of leader, seeding restarts at step
// 1.
type seeding struct {
	token     uint64                  // chosen by the mirror, which accepts only the parts that carry it
	mark      api.ReplicationPosition // replication position of the frozen state
	at        int64                   // when the state was frozen
	next      uint64                  // number of the seed's next change, counted from 1
	seed      *seed.Seed              // the reading goroutine owns seed and holdings until ready is set
	holdings  seed.Holdings
	ready     *seed.Buffer // the next part to send; nil: it has not been read yet
	joint     *jointPart   // set if ready borrows from it
	decoding  bool         // the last part waits for the ack of the one before it; see seed.Seed.Announced
	fullySent bool         // the whole seed is sent, so the later changes may follow
	overtaken bool         // some later changes arrived before the seed and were refused; they must be resent
}

// listing is what a mirror has reported so far about the messages that it holds.
type listing struct {
	token    uint64 // see seeding
	ranges   uint64 // how many have arrived
	holdings seed.Holdings
}

// addPage handles the ack for a seed request or for a further page, and reports whether the mirror has accepted the
// request. The seed begins only after the last page: it would take an unlisted message for a missing one, and the
// changes that are buffered from its beginning on must not wait for the pages.
func (sd *Sender) addPage(p *sentBatch, r *command.Ack) bool {
	s := p.stream
	if p.purpose.BeginsSeed() {
		s.listing = &listing{token: r.Seed}
	}
	l := s.listing
	if r.Seed == 0 || r.Seed != l.token {
		return false
	}
	l.holdings.AddAck(r)
	l.ranges += uint64(len(r.StoredRanges) / 4)
	s.awaitsHoldings = false
	if r.Unlisted > 0 {
		s.seedRequest = command.PurposeListRanges
	} else {
		sd.beginSeed(s)
	}
	return true
}

// beginSeed freezes the state of a unit for a mirror that has reported which messages it holds. Freezing and restarting the buffer
// happen in one step on the loop, so the buffered changes follow the frozen state without a gap.
func (sd *Sender) beginSeed(s *stream) {
	sd.dropChanges(s)
	s.seedRequest, s.needsSeed = command.PurposeProbe, false
	s.seeding = &seeding{
		token: s.listing.token, mark: s.Position, at: sd.cfg.Now(), next: 1, holdings: s.listing.holdings,
		seed: seed.Freeze(sd.cfg.Broker(), s.Unit, sd.cfg.Now()),
	}
	s.listing = nil
	s.seeding.seed.WithCounts = true
	s.seeding.seed.MayJoin = sd.sharesBodies() && sd.cfg.Broker().HasArrivals(s.Unit)
	sd.queueSeedRead(s)
}

func (sd *Sender) queueSeedRead(s *stream) {
	l := &sd.leadership.queues[s.linkMode]
	l.seedReads = append(l.seedReads, seedRead{s, s.seeding})
}

// seedRead is a seed whose next part must be read.
type seedRead struct {
	stream *stream
	*seeding
}

// isCurrentSeed reports whether the seed still belongs to a current stream. The stream may have restarted or ended during a read.
func (sd *Sender) isCurrentSeed(w seedRead) bool {
	return sd.streamOf(w.stream.Unit) == w.stream && w.stream.seeding == w.seeding
}

// adaptSeedPart chooses the size of the next parts of seeds, after a request of the given size was answered. Only a few
// small asynchronous requests may be in flight, so the changes of other units do not wait behind megabytes of a seed.
func (sd *Sender) adaptSeedPart(mode api.LinkMode, answered int) {
	l := &sd.leadership.queues[mode]
	switch {
	case answered < minSeedPart/4: // says nothing about the bandwidth
	case sd.cfg.Link.Backlogged(mode):
		l.seedPart = min(l.seedPart, answered/2)
	default:
		l.seedPart = max(l.seedPart, 2*answered, minSeedPart+answered)
	}
}

func (l *modeQueue) seedPartLimit() int {
	return min(max(l.seedPart, minSeedPart), l.window.requestBytes())
}

// readSeeds reads the next parts of the queued seeds off the loop, about one replication request in total.
func (sd *Sender) readSeeds(l *modeQueue) {
	if l.readingSeeds || l.bytesInFlight >= l.window.bytes {
		return
	}
	var list []seedRead
	for ; len(l.seedReads) > 0 && len(list) < maxSeedsPerRead; l.seedReads = l.seedReads[1:] {
		if w := l.seedReads[0]; sd.isCurrentSeed(w) {
			if w.seed.ReadsJointly() {
				break
			}
			list = append(list, w)
		}
		l.seedReads[0] = seedRead{}
	}
	if len(list) == 0 {
		if len(l.seedReads) > 0 {
			sd.readJointPart(l)
		}
		return
	}
	l.readingSeeds = true
	leadership, limit := sd.leadership, l.seedPartLimit()
	var loads []*seed.Buffer
	sd.cfg.Go(func() {
		for bytes := 0; len(loads) < len(list) && bytes < limit; {
			w, part := list[len(loads)], &seed.Buffer{Limit: limit}
			sd.cfg.Seeds.ReadPart(w.seed, &w.holdings, false, part)
			loads, bytes = append(loads, part), bytes+part.Cost()
		}
	}, func() {
		if sd.leadership != leadership {
			return
		}
		l.readingSeeds, l.seedReads = false, append(list[len(loads):len(list):len(list)], l.seedReads...)
		for i, part := range loads {
			if sd.isCurrentSeed(list[i]) {
				sd.onMirrorSeedRead(list[i].stream, part)
			}
		}
		sd.sendAllDue()
	})
}

// onMirrorSeedRead continues on the loop after a part of a seed has been read.
func (sd *Sender) onMirrorSeedRead(s *stream, part *seed.Buffer) {
	switch z := s.seeding; {
	case z.seed.NeedsReplace:
		s.restart(s.sent)
		s.seedRequest = command.PurposeReplace
	case z.seed.Failed != nil && len(part.Batches) == 0:
		sd.seedFailed(s, z.seed.Failed)
	case z.seed.ReadsJointly() && len(part.Batches) == 0:
		sd.queueSeedRead(s)
	default:
		z.ready = part
	}
	sd.checkStream(s)
}

// seedFailed requests a new seed after a message could not be read. Most likely the message was deleted after the state was frozen
// and its space was reused, so the new seed will not need it. If the same message fails twice, it is damaged, and the leader asks
// the other replicas for it.
func (sd *Sender) seedFailed(s *stream, u *seed.Unreadable) {
	again := u.Repeats(s.failed)
	s.restart(s.sent)
	s.failed, s.seedRequest = u, command.PurposeBeginSeed
	if !again {
		return
	}
	s.backoff.until = sd.cfg.Now() + repairDelay
	sd.cfg.Seeds.Repair(u, func(err error) {
		if errors.Is(err, seed.ErrLost) {
			sd.cfg.Logger.Error("a queue or topic cannot be copied to the other site: "+
				"one of its messages is damaged on every replica; that message is deleted when a consumer would receive it",
				"set", sd.cfg.Set, "name", sd.cfg.QueueName(s.Unit.Queue()))
		}
	})
}

// packSeed adds the ready part of a seed to a request, in which its room is reserved.
func (sd *Sender) packSeed(s *stream, h *replicationRequest) {
	z := s.seeding
	p, sent := sd.addBatch(s, h, command.PurposeSeed)
	p.Position = z.mark
	p.Seed = z.token
	p.First = z.next
	sent.hasMessages = z.ready.Slots > 0
	s.maxSent = max(s.maxSent, z.mark.Number)
	for _, batch := range z.ready.Batches {
		p.Changes = append(p.Changes, command.Change{Batch: batch})
	}
	if z.joint != nil {
		p.Changes[0].Shared = z.joint.Messages
		z.joint = nil
	}
	z.next, z.ready = z.next+uint64(len(p.Changes)), nil
	z.fullySent = z.seed.Done
	z.decoding = z.seed.Announced
	if z.fullySent {
		s.sent, z.seed, z.holdings = z.mark.Number, nil, seed.Holdings{}
	} else if !z.decoding {
		sd.queueSeedRead(s)
	}
	sent.last = z.next - 1
}

// onSeedAck handles the ack for the part of a seed that ends with the change last, and reports whether the mirror has
// accepted the part.
func (sd *Sender) onSeedAck(s *stream, last uint64, r *command.Ack) bool {
	z := s.seeding
	if r.Seed != z.token || r.Next <= last {
		return false
	}
	if z.decoding && last == z.next-1 {
		z.decoding = false
		sd.queueSeedRead(s)
	}
	return true
}

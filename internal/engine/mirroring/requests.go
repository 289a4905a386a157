package mirroring

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// Limits of replication requests. One request carries at most about Config.RequestBytes.
const (
	maxBatchesPerRequest = 256
	// maxFullInFlight limits the bytes in flight per link mode, in multiples of a full request.
	maxFullInFlight = 8
	// maxLinkBackoff is the longest backoff of a link mode after failed requests, in milliseconds.
	maxLinkBackoff = 200
)

// maxSmallInFlight is how many requests that are less than half full may be in flight per link mode. No client waits for
// asynchronous requests, so they should be few and large.
var maxSmallInFlight = [api.NumLinkModes]int{api.AsyncMode: 3, api.SyncMode: 256}

// modeQueue schedules the streams that share one link mode, synchronous or asynchronous. The modes have separate limits, so an
// asynchronous backlog never delays a synchronous write.
type modeQueue struct {
	due           []*stream // streams that have data to send, in round-robin order
	bufferedBytes int       // total of its streams' buffered changes; shared messages count once
	smallInFlight int       // requests in flight that are less than half full
	bytesInFlight int       // total of all requests in flight
	window        window    // limits bytesInFlight
	backoff       retryPause

	seedReads    []seedRead // seeds whose next part must be read
	readingSeeds bool       // a goroutine is reading seeds
	seedPart     int        // see adaptSeedPart
	joint        *jointPart // the last one that was read, until it is sent
}

// replicationRequest holds change batches that are sent together. At the other site they become one log entry in each set that they
// concern, so their messages must fit into the slots of one entry.
type replicationRequest struct {
	changeBatches command.ReplicationRequest
	sentBatches   []sentBatch
	bytes, slots  int
	limit         int
	mode          api.LinkMode
}

// sentBatch is what the leader remembers about a change batch until its ack arrives.
type sentBatch struct {
	stream     *stream // of the stream when the batch was sent
	generation int
	purpose    command.Purpose
	last       uint64 // number of the last change that the mirror should have afterwards; for a seed, counted within the seed
	newest     uint64 // the unit's change number when the batch was sent

	hasMessages bool
}

// tryReserve reserves bytes and slots in the request, and reports whether they fit. The first item always fits.
func (h *replicationRequest) tryReserve(bytes, slots int) bool {
	if h.bytes > 0 && (h.bytes+bytes > h.limit || h.slots+slots > api.MaxSlots) {
		return false
	}
	h.bytes, h.slots = h.bytes+bytes, h.slots+slots
	return true
}

// hasDataToSend reports whether the stream has a probe, a seed request, a part of a seed or changes to send. An unchecked stream
// sends only probes, and a superseded stream sends nothing.
func (s *stream) hasDataToSend() bool {
	switch {
	case s.awaitsHoldings || s.superseded > s.Position.FailoverEpoch:
		return false
	case s.unchecked:
		return s.probeDue
	case s.seeding != nil && !s.seeding.fullySent:
		return s.seeding.ready != nil
	}
	return s.probeDue || s.seedRequest != command.PurposeProbe || s.sent < s.Position.Number
}

// queueStream adds a stream to the due list of its link mode, unless it is already queued.
func (sd *Sender) queueStream(s *stream) {
	if l := &sd.leadership.queues[s.linkMode]; !s.queued {
		s.queued, l.due = true, append(l.due, s)
	}
}

// sendAllDue sends what is due in both link modes, synchronous first, and starts reading seeds.
func (sd *Sender) sendAllDue() {
	for id := api.NumLinkModes; id > 0 && sd.leadership != nil; id-- {
		sd.sendDue(id - 1)
		sd.readSeeds(&sd.leadership.queues[id-1])
	}
}

// sendDue sends replication requests for the due streams of one link mode, within the limits on requests in flight.
func (sd *Sender) sendDue(id api.LinkMode) {
	l := &sd.leadership.queues[id]
	for len(l.due) > 0 && l.smallInFlight < maxSmallInFlight[id] && l.bytesInFlight < l.window.bytes {
		if l.backoff.until > sd.cfg.Now() || !sd.cfg.Link.Up() {
			sd.scheduleCheck()
			return
		}
		h := &replicationRequest{limit: l.window.requestBytes(), mode: id}
		for full := false; len(l.due) > 0 && len(h.changeBatches) < maxBatchesPerRequest && !full; {
			s := l.due[0]
			idle := sd.streamOf(s.Unit) != s || !s.hasDataToSend()
			if idle || s.backoff.until > sd.cfg.Now() { // the backoff began while the stream was queued
				l.due[0], l.due, s.queued = nil, l.due[1:], false
				if !idle {
					sd.leadership.unsettled[s.Unit] = s
					sd.scheduleCheck()
				}
				continue
			}
			full = !sd.pack(s, h)
			if !full {
				l.due[0], l.due, s.queued = nil, l.due[1:], false
				if s.hasDataToSend() {
					full = true
					sd.queueStream(s)
				}
			}
		}
		if len(h.changeBatches) > 0 {
			sd.dispatch(id, h)
		}
	}
}

// pack adds the stream's next change batch to a request, and reports whether there was room. The batch is a probe, a seed request, a
// part of a seed or a run of changes.
func (sd *Sender) pack(s *stream, h *replicationRequest) bool {
	// The mirror needs a change that is no longer buffered, so it must be seeded.
	if s.seedRequest == command.PurposeProbe && !s.probeDue && !s.hasNextChange() && (s.seeding == nil || s.seeding.fullySent) {
		s.seedRequest = command.PurposeBeginSeed
	}
	switch z := s.seeding; {
	case s.unchecked: // only a probe, which is an empty batch
		sd.addBatch(s, h, command.PurposeProbe)
	case s.seedRequest != command.PurposeProbe:
		s.generation++
		s.awaitsHoldings = true
		s.seeding = nil
		p, _ := sd.addBatch(s, h, s.seedRequest)
		p.Position = s.Position
		if p.Purpose == command.PurposeListRanges {
			p.Seed = s.listing.token
			p.First = s.listing.ranges
		}
	case z != nil && z.joint != nil:
		return sd.packJointPart(s, h)
	case z != nil && !z.fullySent:
		if !h.tryReserve(z.ready.Cost(), z.ready.Slots) {
			return false
		}
		sd.packSeed(s, h)
	case s.hasNextChange():
		before := h.bytes
		for fits := true; fits && s.hasNextChange(); {
			fits = sd.packChange(s, h)
		}
		return h.bytes > before // the stream has had its turn even if only other members of a group fitted
	default:
		sd.addBatch(s, h, command.PurposeProbe)
	}
	return true
}

// addBatch adds an empty change batch for a stream to a request. The results are valid until the next call.
func (sd *Sender) addBatch(s *stream, h *replicationRequest, p command.Purpose) (*command.ChangeBatch, *sentBatch) {
	s.probeDue = false
	s.request = h
	s.batch = len(h.changeBatches)
	clock := sd.cfg.Broker().SenderClock(s.Unit, sd.cfg.Now())
	h.changeBatches = append(h.changeBatches, command.ChangeBatch{Unit: s.Unit, Purpose: p, SenderClock: clock})
	h.sentBatches = append(h.sentBatches, sentBatch{
		stream: s, generation: s.generation, purpose: p, last: s.sent, newest: s.Position.Number,
	})
	return &h.changeBatches[s.batch], &h.sentBatches[s.batch]
}

// packChange adds the stream's next change to a request, and reports whether there was room.
func (sd *Sender) packChange(s *stream, h *replicationRequest) bool {
	c := s.buffered(s.sent + 1)
	if c.group != nil {
		return sd.packGroup(s, c.group, h)
	}
	if !h.tryReserve(len(c.Batch), c.slots) {
		return false
	}
	sd.addNextChange(s, h)
	return true
}

// addNextChange is packChange for a change whose room is reserved.
func (sd *Sender) addNextChange(s *stream, h *replicationRequest) {
	if s.request != h {
		sd.addBatch(s, h, command.PurposeReplicate)
	}
	s.sent++
	s.maxSent = max(s.maxSent, s.sent)
	c, p, sent := s.buffered(s.sent), &h.changeBatches[s.batch], &h.sentBatches[s.batch]
	p.Changes = append(p.Changes, c.Change)
	sent.last = s.sent
	sent.hasMessages = sent.hasMessages || c.slots > 0
}

// hasNextChange reports whether the change after the last one sent is buffered.
func (s *stream) hasNextChange() bool {
	return len(s.unacked) > 0 && s.unacked[0].Position.Number <= s.sent+1 && s.sent < s.unacked[len(s.unacked)-1].Position.Number
}

// dispatch passes a replication request to the link. A response that arrives after this leadership has ended is ignored.
func (sd *Sender) dispatch(id api.LinkMode, h *replicationRequest) {
	leadership, small := sd.leadership, 0
	if h.bytes < h.limit/2 {
		small = 1
	}
	l, data := &leadership.queues[id], h.changeBatches.Encode()
	l.smallInFlight, l.bytesInFlight, h.changeBatches = l.smallInFlight+small, l.bytesInFlight+h.bytes, nil
	sentAt, inFlight := sd.cfg.Now(), l.bytesInFlight
	sd.cfg.Link.Send(id, data, func(answer []byte, err error) {
		if sd.leadership != leadership {
			return
		}
		l.smallInFlight, l.bytesInFlight = l.smallInFlight-small, l.bytesInFlight-h.bytes
		if err == nil {
			l.window.answered(inFlight, sd.cfg.Now()-sentAt)
			sd.adaptSeedPart(id, h.bytes)
		}
		sd.onResponse(l, h.sentBatches, answer, err)
		sd.sendAllDue()
	})
}

package incoming

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
)

// MirrorRequest is a parsed api.Replicate call.
type MirrorRequest struct {
	changeBatches command.ReplicationRequest
	parsedBatches
	first  []int             // for each change batch, the index of its first change in batches
	shared []*sharedMessages // in their order
	ops    []int             // for each change batch that begins a seed, the index of its operation in the entry

	hasMessages []bool // for each change batch, whether it has messages
	refused     []bool // for each change batch, whether RefuseMessages has turned it into a probe
}

// ParseMirrorRequest decodes and validates a request. Exactly the batches of seeds and of changes must carry data.
func ParseMirrorRequest(data []byte) (req *MirrorRequest, ok bool) {
	changeBatches, err := command.ReadReplicationRequest(data)
	req, ok = parse(changeBatches)
	return req, ok && err == nil
}

func parse(changeBatches command.ReplicationRequest) (req *MirrorRequest, ok bool) {
	req = &MirrorRequest{changeBatches: changeBatches, hasMessages: make([]bool, len(changeBatches))}
	req.refused = make([]bool, len(changeBatches))
	req.first = make([]int, len(changeBatches))
	parsed := make(map[*command.SharedBatch]*sharedMessages)
	for _, batch := range changeBatches.SharedBatches() {
		parsed[batch], ok = parseShared(batch.Data)
		if !ok {
			return nil, false
		}
		req.shared = append(req.shared, parsed[batch])
	}
	for i := range changeBatches {
		p := &changeBatches[i]
		if carries := p.Purpose == command.PurposeSeed || p.Purpose == command.PurposeReplicate; carries != (len(p.Changes) > 0) {
			return nil, false
		}
		req.first[i] = len(req.batches)
		before := req.slots
		for k := range p.Changes {
			shared := parsed[p.Changes[k].Shared]
			if !req.add(p.Changes[k].Batch, shared) {
				return nil, false
			}
			if shared != nil {
				shared.borrowers = append(shared.borrowers, changeIndex{i, k})
			}
			req.hasMessages[i] = req.hasMessages[i] || req.slots > before || shared != nil
		}
	}
	return req, true
}

// SharesMessages reports whether the request needs api.FeatureSharedBodiesInSet.
func (req *MirrorRequest) SharesMessages() bool { return len(req.shared) > 0 }

// HasMessages reports whether the request would store messages for a unit that is full.
func (req *MirrorRequest) HasMessages(full func(unit api.ShardID) bool) bool {
	for i := range req.changeBatches {
		if req.hasMessages[i] && full(req.changeBatches[i].Unit) {
			return true
		}
	}
	return false
}

// RefuseMessages turns each change batch with messages for a unit that is full into a probe that is answered with
// command.AckFull. The other batches stay, because their deletes free space.
func (req *MirrorRequest) RefuseMessages(full func(unit api.ShardID) bool) {
	for i := range req.changeBatches {
		if p := &req.changeBatches[i]; req.hasMessages[i] && full(p.Unit) {
			*p = command.ChangeBatch{Unit: p.Unit}
			req.refused[i] = true
		}
	}
	rest, _ := parse(req.changeBatches) // these batches were parsed before
	rest.refused = req.refused
	*req = *rest
}

// OnlyReads reports whether the request only asks for positions and pages, and so needs no log entry.
func (req *MirrorRequest) OnlyReads() bool {
	return !slices.ContainsFunc(req.changeBatches, func(p command.ChangeBatch) bool {
		return p.Purpose != command.PurposeProbe && p.Purpose != command.PurposeListRanges
	})
}

// AddTo adds all change batches to the entry, or none if they do not fit. Each change gets a header operation, from which the broker
// decides whether to apply or skip it.
//
// Shared messages come after all earlier changes of the units that borrow them, so the messages of each unit have the
// same order as in the log of the active site.
func (req *MirrorRequest) AddTo(entry *command.Builder) (fit bool) {
	if entry.Slots()+req.slots > api.MaxSlots {
		return false
	}
	added := make([]int, len(req.changeBatches)) // for each change batch, how many of its changes the entry has
	addUpTo := func(i, end int) {
		for ; added[i] < end; added[i]++ {
			req.addChange(entry, changeIndex{i, added[i]})
		}
	}
	for _, shared := range req.shared {
		for _, at := range shared.borrowers {
			addUpTo(at.batch, at.change)
		}
		shared.addTo(entry)
		for _, at := range shared.borrowers {
			addUpTo(at.batch, at.change+1)
		}
	}
	for i := range req.changeBatches {
		p := &req.changeBatches[i]
		req.ops = append(req.ops, entry.Ops())
		if p.Purpose.BeginsSeed() {
			entry.Add(command.Op{Shard: p.Unit, Call: headerOf(p)})
		}
		addUpTo(i, len(p.Changes))
	}
	return true
}

func headerOf(p *command.ChangeBatch) *command.MirrorHeader {
	return &command.MirrorHeader{Purpose: p.Purpose, Position: p.Position, Seed: p.Seed, SenderClock: p.SenderClock}
}

// addChange adds one change and its header to the entry.
func (req *MirrorRequest) addChange(entry *command.Builder, at changeIndex) {
	p := &req.changeBatches[at.batch]
	batch := &req.batches[req.first[at.batch]+at.change]
	head := headerOf(p)
	head.Time = batch.Time
	head.Ops = batch.Count
	if p.Purpose == command.PurposeReplicate {
		head.Position = p.Changes[at.change].Position
		head.Sum = p.Changes[at.change].Sum
	} else {
		head.Number = p.First + uint64(at.change)
	}
	entry.Add(command.Op{Shard: p.Unit, Call: head})
	batch.copyTo(entry)
}

// Acks returns one ack per change batch, which reports the mirror's current position. The acks have no ranges yet; see
// Listings. results are those of the entry that AddTo filled; they are not used if the request only reads.
// For entryLimit, see command.Ack.
func (req *MirrorRequest) Acks(b *broker.Broker, results []broker.Result, entryLimit int) command.Acks {
	list := make(command.Acks, len(req.changeBatches))
	for i := range list {
		p, r := &req.changeBatches[i], &list[i]
		*r = b.Ack(p.Unit)
		if req.refused[i] && (r.State == command.AckReplicating || r.State == command.AckNeedsSeed) {
			r.State = command.AckFull
		}
		if p.Purpose == command.PurposeReplicate {
			r.EntryLimit = uint64(entryLimit)
		}
		if p.Purpose.BeginsSeed() {
			r.Seed = results[req.ops[i]].Number
		}
	}
	return list
}

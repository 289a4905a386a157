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
	ops []int // for each change batch, the index of its first operation in the entry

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
	for i := range changeBatches {
		p := &changeBatches[i]
		if carries := p.Purpose == command.PurposeSeed || p.Purpose == command.PurposeReplicate; carries != (len(p.Changes) > 0) {
			return nil, false
		}
		before := len(req.messages)
		for k := range p.Changes {
			if !req.add(p.Changes[k].Batch) {
				return nil, false
			}
		}
		req.hasMessages[i] = len(req.messages) > before
	}
	return req, true
}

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
	req.parsedBatches = rest.parsedBatches
	req.hasMessages = rest.hasMessages
}

// OnlyReads reports whether the request only asks for positions and pages, and so needs no log entry.
func (req *MirrorRequest) OnlyReads() bool {
	return !slices.ContainsFunc(req.changeBatches, func(p command.ChangeBatch) bool {
		return p.Purpose != command.PurposeProbe && p.Purpose != command.PurposeListRanges
	})
}

// AddTo adds all change batches to the entry, or none if they do not fit. Each change gets a header operation, from which the broker
// decides whether to apply or skip it.
func (req *MirrorRequest) AddTo(entry *command.Builder) (fit bool) {
	rest := req.parsedBatches
	if entry.Slots()+len(rest.messages) > api.MaxSlots {
		return false
	}
	for i := range req.changeBatches {
		p := &req.changeBatches[i]
		req.ops = append(req.ops, entry.Ops())
		head := command.MirrorHeader{Purpose: p.Purpose, Position: p.Position, Seed: p.Seed, SenderClock: p.SenderClock}
		if p.Purpose.BeginsSeed() {
			entry.Add(command.Op{Shard: p.Unit, Call: &head})
		}
		for k := range p.Changes {
			head.Number = p.First + uint64(k)
			if p.Purpose == command.PurposeReplicate {
				head.Position, head.Sum, head.Number = p.Changes[k].Position, p.Changes[k].Sum, 0
			}
			head.Time, head.Ops = rest.batches[0].Time, rest.batches[0].Count
			entry.Add(command.Op{Shard: p.Unit, Call: &head})
			rest.copyFirst(entry)
		}
	}
	return true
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

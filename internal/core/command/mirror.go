package command

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

func mirror(f *codec.Form, c *api.MirrorControl) {
	codec.Uint(f, &c.Step)
	if c.Step == 0 || c.Step >= api.MirrorStepEnd {
		f.Fail()
	}
	codec.Uint(f, &c.SwitchID)
	f.Bool(&c.Topic)
	codec.Uint(f, &c.Home)
	f.Bool(&c.OnlyIfSafe)
	period(f, &c.Downtime)
	ReplicationPosition(f, &c.Position)
	codec.Int(f, &c.OldestMissing)
	codec.Uint(f, &c.Offset)
}

// ReplicationPosition encodes or decodes a point in the history of a mirrored placement unit.
func ReplicationPosition(f *codec.Form, m *api.ReplicationPosition) {
	codec.Uint(f, &m.FailoverEpoch)
	codec.Uint(f, &m.Number)
	codec.Uint(f, &m.Messages)
	codec.Uint(f, &m.Bytes)
}

// Purpose says what a change batch asks of the mirror. The numbers are part of the log format.
type Purpose uint8

// The purposes.
const (
	PurposeProbe     Purpose = iota // only report the mirror's state; never written to the log
	PurposeBeginSeed                // begin a seed of the state at Position or later; the mirror lists the messages that it has
	PurposeReplace                  // like PurposeBeginSeed, but a demoted mirror first drops its state and messages
	PurposeSeed                     // the messages of a seed, and then its state
	PurposeReplicate                // changes that the active unit has applied
)

// PurposeListRanges asks for the next page of Ack.StoredRanges. It is never written to the log.
const PurposeListRanges = PurposeReplicate + 1

// BeginsSeed reports whether the purpose is PurposeBeginSeed or PurposeReplace.
func (p Purpose) BeginsSeed() bool { return p == PurposeBeginSeed || p == PurposeReplace }

// MirrorHeader begins one change in the log of the mirror's set: the next Ops operations of the batch are for the mirror of a
// placement unit. It exists from level 2 on.
type MirrorHeader struct {
	Purpose  Purpose
	Position api.ReplicationPosition // PurposeReplicate: the position after these operations; otherwise as in the ChangeBatch
	Sum      uint64                  // PurposeReplicate: the active unit's checksum after these operations
	Time     int64                   // PurposeReplicate: the time at which the active unit applied them
	Seed     uint64                  // PurposeSeed: the id that the mirror gave the seed in its ack of PurposeBeginSeed
	Number   uint64                  // PurposeSeed: number of the change within the seed, from 1
	SenderClock
	Ops int
}

// SenderClock describes the clock of the placement unit that sends changes, so that its mirror can continue that clock after a
// promotion. Times are in milliseconds.
type SenderClock struct {
	Now                         int64
	DowntimeFrom, DowntimeUntil int64 // the unit's latest downtime
	PrevDowntimeEnd             int64 // end of the downtime before that; 0: there is none
}

func (s *SenderClock) fields(f *codec.Form) {
	codec.Int(f, &s.Now)
	codec.Int(f, &s.DowntimeFrom)
	codec.Int(f, &s.DowntimeUntil)
	codec.Int(f, &s.PrevDowntimeEnd)
}

func purpose(f *codec.Form, p *Purpose, last Purpose) {
	codec.Uint(f, p)
	if *p > last {
		f.Fail()
	}
}

func (c *MirrorHeader) fields(f *codec.Form) {
	purpose(f, &c.Purpose, PurposeReplicate)
	ReplicationPosition(f, &c.Position)
	codec.Uint(f, &c.Sum)
	codec.Int(f, &c.Time)
	codec.Uint(f, &c.Seed)
	codec.Uint(f, &c.Number)
	c.SenderClock.fields(f)
	codec.Int(f, &c.Ops)
	if c.Ops < 0 {
		f.Fail()
	}
}

// ChangeBatch is the part of a replication request that is for the mirror of one placement unit.
type ChangeBatch struct {
	Unit     api.ShardID
	Purpose  Purpose
	Position api.ReplicationPosition // PurposeBeginSeed, PurposeReplace, PurposeSeed: the position of the seed's state
	Seed     uint64                  // PurposeSeed, PurposeListRanges: id of the seed
	First    uint64                  // PurposeSeed: number of the first change; PurposeListRanges: ranges so far
	SenderClock
	Changes []Change
}

// Change is a batch of operations on one placement unit, in which every message carries its id.
type Change struct {
	Position api.ReplicationPosition // after the change; Position and Sum are set only for PurposeReplicate
	Sum      uint64
	Batch    []byte
	Shared   *SharedBatch // from which the operations borrow their messages; nil: none
}

// ReplicationRequest is one request over the link: change batches for several mirrors.
type ReplicationRequest []ChangeBatch

// Encode returns the encoded request.
func (p ReplicationRequest) Encode() []byte {
	size := 16
	for i := range p {
		size += 64
		for _, c := range p[i].Changes {
			size += 48 + len(c.Batch)
		}
	}
	shared := p.SharedBatches()
	for _, batch := range shared {
		size += 8 + len(batch.Data)
	}
	f := codec.Writer(make([]byte, 0, size))
	fieldsOfChangeBatches(&f, (*[]ChangeBatch)(&p))
	if len(shared) > 0 {
		p.writeShared(&f, shared)
	}
	return f.Out
}

// ReadReplicationRequest decodes the result of ReplicationRequest.Encode. The changes' batches share the bytes of data.
func ReadReplicationRequest(data []byte) (list ReplicationRequest, err error) {
	f := codec.FormOf(data)
	fieldsOfChangeBatches(&f, (*[]ChangeBatch)(&list))
	if f.Len() > 0 {
		list.readShared(&f)
	}
	return list, f.End()
}

func fieldsOfChangeBatches(f *codec.Form, list *[]ChangeBatch) {
	for i := range codec.List(f, list, 12) {
		p := &(*list)[i]
		codec.Uint(f, &p.Unit)
		purpose(f, &p.Purpose, PurposeListRanges)
		ReplicationPosition(f, &p.Position)
		codec.Uint(f, &p.Seed)
		codec.Uint(f, &p.First)
		p.SenderClock.fields(f)
		for k := range codec.List(f, &p.Changes, 6) {
			c := &p.Changes[k]
			ReplicationPosition(f, &c.Position)
			codec.Uint(f, &c.Sum)
			f.Bytes(&c.Batch)
		}
	}
}

// AckState is the state of a mirror, as reported in an Ack.
type AckState uint8

// The states that an Ack can report.
const (
	AckUnknown     AckState = iota // the mirror's site could not process the change batch now
	AckReplicating                 // the mirror has the state at Position and accepts the changes that follow
	AckNeedsSeed                   // the mirror cannot apply changes until it is seeded
	AckUnreported                  // the mirror was demoted, and accepts nothing until its reconciliation report is written
	AckActive                      // the placement unit is active at the site that answers
	AckAbsent                      // the answering site, or its set, does not know the placement unit
	AckFull                        // like AckUnknown, because the mirror's disks are full
)

// Ack is a mirror's answer to a ChangeBatch. The zero value says that nothing is known.
type Ack struct {
	State    AckState
	Position api.ReplicationPosition
	Seed     uint64 // id of the seed that the mirror accepts; 0: none
	Next     uint64 // number of the next change that it expects in that seed

	// EntryLimit is the size in bytes to which a full link limits the entries of the mirror's set; 0: no link is full.
	// It only answers PurposeReplicate.
	EntryLimit uint64

	// The remaining fields answer PurposeBeginSeed and PurposeReplace. All but Floors also answer PurposeListRanges.
	StoredRanges []uint64 // (shard, lane, first position, end) of its messages; a prepared message's id serves as its position
	Floors       []uint64 // (shard, position): the shard cannot be given messages below that position
	Unlisted     uint64   // ranges that follow on later pages
}

// Acks is the answer to a ReplicationRequest, with one Ack per change batch.
type Acks []Ack

// Encode returns the encoded acks.
func (r Acks) Encode() []byte { return codec.Append(nil, fieldsOfAcks, (*[]Ack)(&r)) }

// ReadAcks decodes the result of Acks.Encode.
func ReadAcks(data []byte) (list Acks, err error) {
	f := codec.FormOf(data)
	fieldsOfAcks(&f, (*[]Ack)(&list))
	return list, f.End()
}

func fieldsOfAcks(f *codec.Form, list *[]Ack) {
	for i := range codec.List(f, list, 9) {
		r := &(*list)[i]
		codec.Uint(f, &r.State)
		ReplicationPosition(f, &r.Position)
		codec.Uint(f, &r.Seed)
		codec.Uint(f, &r.Next)
		codec.Uints(f, &r.StoredRanges)
		floorsOrEntryLimit(f, r)
	}
	// Earlier releases accept no further field, so Unlisted follows the list, and only if some ack needs it.
	paged := slices.ContainsFunc(*list, func(r Ack) bool { return r.Unlisted != 0 })
	if paged || (!f.Writes && f.Len() > 0) {
		for i := range *list {
			codec.Uint(f, &(*list)[i].Unlisted)
		}
	}
}

// floorsOrEntryLimit encodes an entry limit as a list of one number in place of the floors, which come in pairs. Releases
// before 0.5.0 accept no further field, but ignore that list in an ack for changes.
func floorsOrEntryLimit(f *codec.Form, r *Ack) {
	if f.Writes && r.EntryLimit != 0 && len(r.Floors) == 0 {
		codec.Uints(f, &[]uint64{r.EntryLimit})
		return
	}
	codec.Uints(f, &r.Floors)
	if !f.Writes && len(r.Floors) == 1 {
		r.EntryLimit, r.Floors = r.Floors[0], nil
	}
}

package command

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

func handover(f *codec.Form, c *api.Handover) {
	if !f.Writes {
		*c = api.Handover{}
	}
	codec.Uint(f, &c.Step)
	if c.Step == 0 || c.Step >= api.StepEnd {
		f.Fail()
	}
	codec.Uint(f, &c.Epoch)
	laterPage := c.FromShard != 0
	f.BoolWithFlag(&c.Topic, &laterPage)
	if laterPage {
		codec.Uint(f, &c.FromShard)
		codec.Int(f, &c.FromLane)
		if c.FromShard == 0 {
			f.Fail()
		}
	}
	switch c.Step {
	case api.StepOpen:
		codec.Uint(f, &c.Version)
		Attributes(f, &c.Attributes)
		codec.Uint(f, &c.CounterFloor)
	case api.StepInherit:
		HashRange(f, &c.ChildRange)
		HashRange(f, &c.ParentRange)
		f.Bytes(&c.DedupState)
	}
}

// HashRange encodes or decodes the range of deduplication keys that one active shard owns.
func HashRange(f *codec.Form, p *api.HashRange) {
	codec.Uint(f, &p.Index)
	codec.Uint(f, &p.Count)
	if p.Count > api.MaxActiveShards || p.Index >= max(p.Count, 1) {
		f.Fail()
	}
}

// Feed encodes or decodes the name of a feed, the stream of changes from a placement unit's owner to its copy.
func Feed(f *codec.Form, feed *api.Feed) {
	codec.Uint(f, &feed.Term)
	codec.Uint(f, &feed.Number)
}

// FeedHeader begins one change of a feed. The next Ops operations of the batch are for the copy of a placement unit that is being
// relocated. The copy applies them as the owner did, at the owner's Time, or skips all of them.
//
// The operations in this file exist from level 2 on.
type FeedHeader struct {
	Epoch  uint64 // of the relocation
	Copy   uint64 // identifies the copy for which the feed was begun; see api.Export
	Feed   api.Feed
	Number uint64 // of the change within the feed, from 1
	Time   int64
	Ops    int
}

// Stage gives messages to a copy or a mirror, at the positions that they have at the owner. It is valid only after a FeedHeader or a
// MirrorHeader.
type Stage struct{ Runs []Staged }

// Staged describes N messages in consecutive positions and slots that were sent at the same time. A prepared message has no
// position, so Seq holds its id.
type Staged struct {
	LaneSeq
	N    uint16
	Sent int64
}

// StageShared is a Stage for all shards of a topic, whose positions may refer to the same slots. They refer only to the
// messages of this operation, so it depends on no earlier part of a seed. It exists from level 9 on.
// The encoding has the differences from the previous run as signed numbers:
//
//	messages, n, n × (shard - previous, lane - previous, seq - previous, slot, n, sent - previous)
type StageShared struct{ Runs []SharedRun }

// SharedRun gives positions of one shard to messages of a StageShared. The runs of a lane must ascend.
type SharedRun struct {
	Shard api.ShardID
	Staged
	Slot uint16 // of the first message, counted from the operation's first slot
}

// Install carries one part of an encoded placement unit (broker.UnitSnapshot), whose messages were staged before. The last part
// installs the state, and the receiver then applies the owner's later changes. It is valid only after a FeedHeader or a
// MirrorHeader.
//
// An empty part that is not the last says that all bytes have been sent, so the receiver may begin to decode them. It
// does not change the replicated state.
type Install struct {
	Offset uint64
	Last   bool
	Bytes  []byte
}

// TakeOver makes a copy the owner, provided that the copy's checksum equals Sum, the old owner's checksum at the hand-over. It is
// valid only after a FeedHeader.
type TakeOver struct{ Sum uint64 }

// SetDiscards gives a shard the owner's counts of discarded and filtered messages: in a copy just before the TakeOver,
// and in a mirror with the Installs of a seed. No shard has such counts below level 4.
type SetDiscards struct {
	Counts       api.RemovalCounts // only discards are counted
	RecentlyLost int64             // messages lost since the last api.LossMemory without a loss, as of the last loss; 0: there was none
	SinceLoss    int64             // milliseconds from the last loss to the export; the clocks of two sets need not agree
	Filtered     int64             // optional
}

func (c *SetDiscards) fields(f *codec.Form) {
	codec.Int(f, &c.RecentlyLost)
	codec.Int(f, &c.SinceLoss)
	for r := api.FirstDiscard; r <= api.DiscardOwnerDeleted; r++ {
		codec.Int(f, &c.Counts[r])
	}
}

func (c *FeedHeader) fields(f *codec.Form) {
	codec.Uint(f, &c.Epoch)
	codec.Uint(f, &c.Copy)
	Feed(f, &c.Feed)
	codec.Uint(f, &c.Number)
	codec.Int(f, &c.Time)
	codec.Int(f, &c.Ops)
	if c.Ops < 0 {
		f.Fail()
	}
}

func (c *Stage) fields(f *codec.Form, op *Op) {
	n := 0
	for i := range codec.List(f, &c.Runs, 4) {
		r := &c.Runs[i]
		r.LaneSeq.fields(f)
		codec.Uint(f, &r.N)
		codec.Int(f, &r.Sent)
		if r.N == 0 || r.Lane < 0 {
			f.Fail()
		}
		n += int(r.N)
	}
	op.N = n
	if n > api.MaxSlots {
		f.Fail()
	}
}

func (c *StageShared) fields(f *codec.Form, op *Op) {
	codec.Int(f, &op.N)
	if op.N < 0 || op.N > api.MaxSlots {
		f.Fail()
	}
	var previous SharedRun
	for i := range codec.List(f, &c.Runs, 6) {
		r := &c.Runs[i]
		signedDelta(f, &r.Shard, previous.Shard)
		signedDelta(f, &r.Lane, previous.Lane)
		signedDelta(f, &r.Seq, previous.Seq)
		codec.Uint(f, &r.Slot)
		codec.Uint(f, &r.N)
		signedDelta(f, &r.Sent, previous.Sent)
		if r.N == 0 || r.Lane < 0 || r.Lane == api.PreparedLane || int(r.Slot)+int(r.N) > op.N {
			f.Fail()
		}
		previous = *r
	}
}

// signedDelta encodes or decodes *v as its difference from previous. Unlike with delta, a small decrease is short too.
func signedDelta[T ~int64 | ~uint64](f *codec.Form, v *T, previous T) {
	d := int64(*v - previous)
	codec.Varint(f, &d)
	if !f.Writes {
		*v = previous + T(d)
	}
}

// FeedBatch is the reply to one api.Export and the content of one api.Follow: consecutive changes of one placement unit. Each change
// is a batch of operations in which every message carries its id. The encoding is:
//
//	epoch, copy, feed, number of the first change, final, n, n × batch
type FeedBatch struct {
	Epoch   uint64
	Copy    uint64
	Feed    api.Feed
	First   uint64
	Final   bool // the owner has handed over, so the unit is unavailable until these changes are applied
	Batches [][]byte
}

// Fields encodes or decodes p.
func (p *FeedBatch) Fields(f *codec.Form) {
	codec.Uint(f, &p.Epoch)
	codec.Uint(f, &p.Copy)
	Feed(f, &p.Feed)
	codec.Uint(f, &p.First)
	f.Bool(&p.Final)
	bodies(f, &p.Batches)
}

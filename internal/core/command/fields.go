package command

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// The functions of this file both write and read, depending on the codec.Form that they get. Numbers are varints of encoding/binary,
// and times are milliseconds. Slots are assigned in the order of the operations, so slot numbers are not written:
//
//	operation  borrowed slots if there are any (see shared.go), keys if there are any (see keys.go), kind (1 byte),
//	           caller if there is one (see caller.go), shard,
//	           the optional fields if there are any (see tags.go), then the fields of Op.fields
//	Fold       n, n × (lane - previous, floor, tail - floor), n, n × (index - previous, slot, n, bytes, time - previous)
//	messages   their number
//
// Lists and texts are prefixed with their length.

// fields encodes or decodes the part of an operation that follows its shard.
func (op *Op) fields(f *codec.Form) {
	switch c := op.Call.(type) {
	case *Rewind:
		for i := range codec.List(f, &c.To, 2) {
			c.To[i].fields(f)
		}
	case *Expire:
		for i := range codec.List(f, &c.Watermarks, 4) {
			m := &c.Watermarks[i]
			codec.Int(f, &m.Lane)
			codec.Uint(f, &m.Low)
			codec.Uint(f, &m.Floor)
			codec.Uint(f, &m.Age)
		}
	case *RecordQueries:
		codec.Uints(f, &c.IDs)
	case *SetClock:
		codec.Int(f, &c.Ahead)
	case *SetWallOffset:
		codec.Varint(f, &c.Offset)
	case *Fold:
		c.fields(f)
	case *StartJob:
		codec.Uint(f, &c.ID)
		f.Bytes(&c.Spec)
	case *SetJobState:
		codec.Uint(f, &c.ID)
		codec.Uint(f, &c.State)
		if !c.State.Valid() {
			f.Fail()
		}
	case *Pick:
		codec.Uint(f, &c.ID)
		c.From.fields(f)
		c.Next.fields(f)
		codec.Uint(f, &c.Scanned)
		for i := range codec.List(f, &c.Picked, 4) {
			codec.Uint(f, &c.Picked[i].To)
			c.Picked[i].LaneSeq.fields(f)
			codec.Uint(f, &c.Picked[i].N)
		}
	case *Reclaim:
		codec.Uint(f, &c.Number)
		codec.Uint(f, &c.State)
		if c.State != 0 && !c.State.Valid() {
			f.Fail()
		}
	case *CorrectUsage:
		codec.Int(f, &c.Out)
		codec.Int(f, &c.First)
	case *FeedHeader:
		c.fields(f)
	case *Stage:
		c.fields(f, op)
	case *ShareMessages:
		c.fields(f, op)
	case *StageShared:
		c.fields(f, op)
	case *Install:
		codec.Uint(f, &c.Offset)
		f.Bool(&c.Last)
		f.Bytes(&c.Bytes)
	case *MirrorHeader:
		c.fields(f)
	case *SetDiscards:
		c.fields(f)
	case *Fail:
		c.fields(f)
	case *TakeOver:
		codec.Uint(f, &c.Sum)
	case *api.RaiseLevel:
		codec.Uint(f, &c.Level)
	default:
		callFields(f, c, op)
	}
}

// CallFields encodes or decodes a call in the form that nodes send to each other.
func CallFields(f *codec.Form, call api.Call) { callFields(f, call, nil) }

// callFields encodes or decodes a call: in its log form if op is not nil, otherwise in the form that nodes send to each other. The
// fields that depend on op exist in only one of the two forms.
func callFields(f *codec.Form, call api.Call, op *Op) {
	switch c := call.(type) {
	case *api.Send:
		f.Duration(&c.Delay)
		session(f, &c.Session)
		op.messages(f, &c.Bodies, &c.Attributes)
	case *api.Receive:
		maxCount(f, &c.Max)
		lockWithFlag(f, &c.Lock, &c.NoLock)
		if op == nil {
			f.Duration(&c.Wait)
			f.Bool(&c.Probe)
		}
	case *api.Delete:
		codec.Uints(f, &c.Handles)
	case *api.Release:
		codec.Uints(f, &c.Handles)
	case *api.ChangeVisibility:
		lockWithFlag(f, &c.Lock, &c.DeadLetter)
		codec.Uints(f, &c.Handles)
	case *api.DeadLetterNow:
		f.Text(&c.Reason)
		codec.Uints(f, &c.Handles)
	case *api.Rewind:
		f.Time(&c.Time)
	case *api.OpenShard:
		codec.Uint(f, &c.Version)
		Attributes(f, &c.Attributes)
		Subscriber(f, &c.Subscriber)
	case *api.SetShard:
		callFields(f, (*api.OpenShard)(c), op)
	case *api.TransferList:
		maxCount(f, &c.Max)
	case *api.Transfer:
		codec.Uint(f, &c.From)
		codec.Uint(f, &c.Base)
		codec.Uint(f, &c.Number)
		if op == nil {
			maxCount(f, &c.Returned)
			codec.Uints(f, &c.IDs)
			for i := range codec.List(f, &c.Sources, 5) {
				Source(f, &c.Sources[i])
			}
		}
		op.messages(f, &c.Bodies, &c.Attributes)
	case *api.Move:
		codec.Uint(f, &c.From)
		codec.Uint(f, &c.Number)
		idsAndSizes(f, &c.IDs, &c.Sizes)
	case *api.Spread:
		if op == nil {
			codec.Uints(f, &c.IDs)
		}
		op.messages(f, &c.Bodies, &c.Attributes)
		shares(f, &c.Shares)
		if op != nil && !f.Writes && !sharesInRange(c.Shares, op.N) {
			f.Fail()
		}
	case *api.Forget:
		codec.Uint(f, &c.Number)
	case *api.Meta:
		f.Bytes(&c.Payload)
	case *api.Prepare:
		f.Duration(&c.Interval)
		Origin(f, &c.Origin)
		op.messages(f, &c.Bodies, &c.Attributes)
	case *api.Decide:
		decisions(f, &c.Decisions)
	case *api.Queries:
		maxCount(f, &c.Max)
		f.Duration(&c.Wait)
		codec.Uint(f, &c.Node)
	case *api.OpenSession:
		codec.Uint(f, &c.ID)
	case *api.Publish:
		publication(f, &c.Publication)
		op.messages(f, &c.Bodies, &c.Attributes)
	case *api.Handover:
		handover(f, c)
	case *api.Export:
		codec.Uint(f, &c.Epoch)
		Feed(f, &c.Feed)
		codec.Uint(f, &c.Copy)
		codec.Uints(f, &c.LaneEnds)
	case *api.Follow:
		f.Bytes(&c.Changes)
	case *api.MirrorControl:
		mirror(f, c)
	case *api.Replicate:
		f.Bytes(&c.Batches)
	case *api.Discard:
		codec.Uint(f, &c.To)
		spans(f, &c.Spans)
	case *api.ChangeFailed:
		changeFailed(f, c)
	case *api.ChangeDelay:
		changeDelay(f, c, op)
	case *api.Replay:
		replay(f, c)
	case *api.ReplayPage:
		replayPage(f, c, op)
	case *api.ChangeMessage:
		codec.Int(f, &c.At.Lane)
		codec.Uint(f, &c.At.Seq)
		f.Text((*string)(&c.Change))
		f.Bool(&c.Force)
		codec.Uint(f, &c.To)
		f.Text(&c.Reason)
	case *api.Watch:
		f.Duration(&c.Wait)
	case *api.Clear, *api.Status, *api.DropShard:
	default: // rare calls use JSON, so that they can gain fields without a new format
		if f.Writes {
			f.Out = append(f.Out, api.Payload(c)...)
		} else if json.Unmarshal(f.Rest(), c) != nil {
			f.Fail()
		}
	}
}

// lockWithFlag encodes or decodes a lock, and a flag in its sign. With the flag, a lock of 0 becomes 1 ms.
func lockWithFlag(f *codec.Form, lock *time.Duration, flag *bool) {
	signed := *lock
	if *flag {
		signed = -max(signed, time.Millisecond)
	}
	f.Duration(&signed)
	if !f.Writes {
		*lock, *flag = signed.Abs(), signed < 0
	}
}

func (p *LaneSeq) fields(f *codec.Form) {
	codec.Int(f, &p.Lane)
	codec.Uint(f, &p.Seq)
}

func session(f *codec.Form, s *api.Session) {
	codec.Uint(f, &s.ID)
	if s.ID == 0 {
		if !f.Writes {
			*s = api.Session{}
		}
		return
	}
	codec.Uint(f, &s.Epoch)
	codec.Uint(f, &s.Number)
	codec.Uint(f, &s.Acked)
}

// messages encodes or decodes the messages of a call. The log form has only their number, because the bodies are in the slots.
func (op *Op) messages(f *codec.Form, sent *[][]byte, attributes *[]api.PackedAttributes) {
	if op == nil {
		bodies(f, sent)
		attributeList(f, attributes)
		return
	}
	n := uint64(max(len(*sent), op.N))
	codec.Uint(f, &n)
	if f.Writes {
		return
	}
	if n > api.MaxSlots {
		f.Fail()
		n = 0
	}
	op.N = int(n)
}

func bodies(f *codec.Form, list *[][]byte) {
	for i := range codec.List(f, list, 1) {
		f.Bytes(&(*list)[i])
	}
}

func attributeList(f *codec.Form, list *[]api.PackedAttributes) {
	for i := range codec.List(f, list, 1) {
		(*list)[i].Code(f)
	}
}

// maxCount encodes or decodes a requested number of messages. Decoding limits it to api.MaxSlots, the capacity of one entry.
func maxCount(f *codec.Form, v *int) {
	n := uint64(max(*v, 0))
	codec.Uint(f, &n)
	if !f.Writes {
		*v = int(min(n, api.MaxSlots))
	}
}

// idsAndSizes encodes or decodes message ids, each with the size of its body.
func idsAndSizes(f *codec.Form, ids *[]api.MsgID, sizes *[]uint32) {
	n := len(codec.List(f, ids, 2))
	if !f.Writes {
		*sizes = slices.Grow((*sizes)[:0], n)[:n]
	}
	for i := range n {
		codec.Uint(f, &(*ids)[i])
		codec.Uint(f, &(*sizes)[i])
	}
}

func decisions(f *codec.Form, list *[]api.Decision) {
	for i := range codec.List(f, list, 2) {
		codec.Uint(f, &(*list)[i].ID)
		f.Bool(&(*list)[i].Commit)
	}
}

func shares(f *codec.Form, list *[]api.Share) {
	for i := range codec.List(f, list, 5) {
		s := &(*list)[i]
		codec.Uint(f, &s.Shard)
		codec.Uint(f, &s.From)
		codec.Uint(f, &s.Base)
		codec.Uint(f, &s.Number)
		codec.Uints(f, &s.Indexes)
	}
}

// sharesInRange reports whether the shares refer only to messages 0 to n-1.
func sharesInRange(shares []api.Share, n int) bool {
	return !slices.ContainsFunc(shares, func(s api.Share) bool {
		return slices.ContainsFunc(s.Indexes, func(p uint16) bool { return int(p) >= n })
	})
}

// Origin encodes or decodes the node and connection on which a prepared message arrived.
func Origin(f *codec.Form, o *api.Origin) {
	codec.Uint(f, &o.Node)
	codec.Uint(f, &o.Conn)
}

// Source encodes or decodes where a dead letter came from.
func Source(f *codec.Form, s *api.Source) {
	codec.Uint(f, &s.Queue)
	f.Time(&s.Enqueued)
	codec.Int(f, &s.DequeueCount)
	deathCause(f, s)
	f.Time(&s.Since)
}

// deathCause encodes or decodes why a message became a dead letter.
func deathCause(f *codec.Form, s *api.Source) {
	f.Text((*string)(&s.Cause))
	f.Text(&s.Why)
}

// Attributes encodes or decodes the attributes of a shard. Negative durations are written as 0.
func Attributes(f *codec.Form, a *api.ShardAttributes) {
	if !f.Writes {
		*a = api.ShardAttributes{}
	}
	codec.Int(f, &a.MaxMsgHeapNum)
	period(f, &a.VisibilityTimeout)
	period(f, &a.MsgRetention)
	period(f, &a.Rewind)
	codec.Uint(f, &a.DeadLetter.Queue)
	codec.Int(f, &a.DeadLetter.Policy)
	codec.Int(f, &a.DeadLetter.MaxReceiveCount)
	period(f, &a.DeadLetter.MaxTimeToLive)
	codec.Int(f, &a.MaxInFlight)
	flags := attributeFlags(a)
	codec.Uint(f, &flags)
	if !f.Writes {
		a.Transaction.On = flags&transactional != 0
	}
	if flags&hasSitePolicy != 0 {
		codec.Uint(f, &a.Site.Mode)
		codec.Uint(f, &a.Site.Home)
	}
	if flags&hasGroupPolicies != 0 {
		groupPolicies(f, a)
	}
	if flags&hasTaggedAttributes != 0 {
		t := api.BeginTags(f)
		a.Tagged(&t)
		t.End()
	}
	if flags >= attributeFlagsEnd || a.Site.Mode > api.SiteWait || a.Site.Home > api.LastSite {
		f.Fail()
	}
	period(f, &a.Transaction.FirstQueryInterval)
	codec.Int(f, &a.Transaction.MaxQueryCount)
}

// The flags among the attributes of a shard. Attributes that later levels have added are omitted while they are zero.
const (
	transactional       = 1 << iota
	hasSitePolicy       // from level 2 on
	hasGroupPolicies    // from level 3 on
	hasTaggedAttributes // all later attributes; see api.ShardAttributes.Tagged
	attributeFlagsEnd
)

func attributeFlags(a *api.ShardAttributes) (flags uint8) {
	if a.Transaction.On {
		flags |= transactional
	}
	if a.Site != (api.SitePolicy{}) {
		flags |= hasSitePolicy
	}
	if a.Groups != (api.GroupPolicy{}) || a.Dedup != (api.DedupPolicy{}) || a.Backoff != (api.Backoff{}) {
		flags |= hasGroupPolicies
	}
	if a.TaggedLevel() != 0 {
		flags |= hasTaggedAttributes
	}
	return flags
}

func groupPolicies(f *codec.Form, a *api.ShardAttributes) {
	f.Bool(&a.Groups.FIFO)
	codec.Int(f, &a.Groups.MaxInFlight)
	codec.Int(f, &a.Groups.MaxGroups)
	period(f, &a.Dedup.Window)
	f.BoolWithFlag(&a.Dedup.ByContent, &a.Dedup.PerGroup)
	codec.Int(f, &a.Dedup.MaxIDs)
	period(f, &a.Backoff.Delay)
	period(f, &a.Backoff.MaxDelay)
}

// period encodes or decodes a duration that cannot be negative.
func period(f *codec.Form, v *time.Duration) {
	d := max(*v, 0)
	f.Duration(&d)
	if f.Writes {
		return
	}
	*v = d
	if d < 0 {
		f.Fail()
	}
}

// Subscriber encodes or decodes the topic and filter of a subscription's shard. It is nil for a queue's shard.
func Subscriber(f *codec.Form, s **api.Subscriber) {
	if !codec.Optional(f, s) {
		return
	}
	codec.Uint(f, &(*s).Topic)
	codec.Int(f, &(*s).Filter)
	f.Texts(&(*s).Tags)
	f.Texts(&(*s).Keys)
	flags := subscriberFlags(*s)
	codec.Uint(f, &flags)
	if flags >= subscriberFlagsEnd {
		f.Fail()
	}
	if !f.Writes {
		(*s).Forward, (*s).Inactive, (*s).Policy.OnBody = flags&forwards != 0, flags&inactive != 0, flags&policyOnBody != 0
	}
	if flags&hasHeaderFilter != 0 {
		f.Texts(&(*s).Headers)
	}
	if flags&hasPolicy != 0 {
		f.Text(&(*s).Policy.Text)
	}
	if flags&isDuplicate != 0 {
		codec.Uint(f, &(*s).DuplicateOf)
	}
}

// The flags of a subscriber.
const (
	forwards        = 1 << iota
	hasHeaderFilter // from level 2 on
	hasPolicy       // from level 3 on, like the next two
	policyOnBody
	inactive
	isDuplicate // from level 5 on
	subscriberFlagsEnd
)

func subscriberFlags(s *api.Subscriber) (flags uint8) {
	for bit, set := range [...]bool{s.Forward, len(s.Headers) > 0, s.Policy.Text != "", s.Policy.OnBody, s.Inactive, s.DuplicateOf != 0} {
		if set {
			flags |= 1 << bit
		}
	}
	return flags
}

func publication(f *codec.Form, p *api.Publication) {
	if !f.Writes {
		*p = api.Publication{} // the previous value's slices may still be in use
	}
	f.Texts(&p.Tags)
	f.Text(&p.RoutingKey)
}

// Publication encodes or decodes the tags and routing key of a published message. It is nil for other messages.
func Publication(f *codec.Form, p **api.Publication) {
	if codec.Optional(f, p) {
		publication(f, *p)
	}
}

func (c *Fold) fields(f *codec.Form) {
	lane := int64(0)
	for i := range codec.List(f, &c.Folded, 3) {
		l := &c.Folded[i]
		delta(f, &l.Lane, &lane)
		codec.Uint(f, &l.Floor)
		tail := l.Floor
		delta(f, &l.Tail, &tail)
	}
	index, time := uint64(0), int64(0)
	for i := range codec.List(f, &c.Runs, 5) {
		r := &c.Runs[i]
		delta(f, &r.Index, &index)
		codec.Uint(f, &r.Slot)
		codec.Uint(f, &r.N)
		codec.Uint(f, &r.Bytes)
		delta(f, &r.Time, &time)
	}
}

// delta encodes or decodes *v as its difference from *before, and then sets *before to *v.
func delta[T int64 | uint64](f *codec.Form, v, before *T) {
	d := uint64(*v - *before)
	codec.Uint(f, &d)
	if !f.Writes {
		*v = *before + T(d)
	}
	*before = *v
}

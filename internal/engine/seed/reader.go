package seed

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Reader reads seeds from the files of one replica. It has no state of its own, so several goroutines may read different seeds at
// the same time.
type Reader struct {
	Set api.SetID
	// Refs returns the replica's current references. It is called off the loop.
	Refs func() *msgindex.Log
	// Messages reads messages from this replica's files, and Fetch gets them from the other replicas. See engine.Config.
	Messages func(refs []store.Ref, got func(i int, msg store.Message, err error))
	Fetch    func(refs []store.Ref, done func(got []store.Message, err error))
	// RepairRefs repairs the references that err reports as damaged, and calls done on the loop.
	RepairRefs func(err error, done func(error))
}

var (
	// ErrLost means that a message of a seed is damaged on every replica.
	ErrLost = errors.New("a message is damaged on every replica")
	// errNotHeld means that the references do not contain a position. That is expected if the message has been deleted.
	errNotHeld = errors.New("the message is not in the message index")
)

// ReadPart puts the next part of a seed into the buffer. It runs off the loop. An outdated seed, which no changes can follow,
// ends after its messages and omits the state. The buffer stays empty if the seed turns out to be read jointly.
func (r *Reader) ReadPart(s *Seed, has *Holdings, outdated bool, buf *Buffer) {
	if !s.planned {
		s.plan(has)
		switch {
		case s.NeedsReplace:
		case s.MayJoin:
			s.planJoint(r.Refs())
		case s.mayShareBodies():
			s.Failed = s.merge.begin(r.Refs(), s.missing)
			s.missing = nil
		}
	}
	if s.NeedsReplace || s.Failed != nil || s.ReadsJointly() {
		return
	}
	if len(s.missing) > 0 {
		r.stage(s, has, buf)
	} else if len(s.merge.lanes) > 0 {
		r.stageShared(s, has, buf)
	}
	switch {
	case s.hasMessagesLeft() || s.Failed != nil:
	case outdated:
		s.Done = true
	default:
		s.install(buf)
	}
}

// seedMessage is one message of a seed.
type seedMessage struct {
	key  msgindex.Key
	seq  uint64
	sent int64
	command.Stored
	err error
}

// stage adds the next missing messages to the buffer, up to the first that cannot be read. The receiver stores them as staged
// messages, which become visible only when the state is installed.
func (r *Reader) stage(s *Seed, has *Holdings, buf *Buffer) {
	list, refs := s.locate(r.Refs(), buf.Limit)
	r.Messages(refs, func(i int, msg store.Message, err error) {
		one := &list[i]
		one.Stored = r.withID(msg, refs[i])
		one.sent, one.err = cmp.Or(one.sent, msg.Time), err
	})
	if i := slices.IndexFunc(list, func(one seedMessage) bool { return one.err != nil }); i >= 0 {
		s.Failed, list = &Unreadable{posRange{key: list[i].key, lo: list[i].seq}, &refs[i], list[i].err}, list[:i]
	}
	if len(list) == 0 {
		return
	}
	b := NewChangeBuilder(s.level)
	for len(list) > 0 {
		list = addStage(b, list, has)
	}
	buf.TryAdd(broker.Change{Data: b.Finish(0), Slots: b.Slots()})
}

// withID returns the message at ref in the form that a seed carries, which keeps its id at the receiver.
func (r *Reader) withID(msg store.Message, ref store.Ref) command.Stored {
	return command.Stored{Origin: msg.Origin, Body: msg.Body}.WithID(api.NewMsgID(r.Set, ref.Index, ref.Slot))
}

// addStage adds the messages of the first shard in list as one Stage operation, records them in has, and returns the remaining
// messages.
func addStage(b *command.Builder, list []seedMessage, has *Holdings) (rest []seedMessage) {
	var c command.Stage
	var messages []command.Stored
	shard := list[0].key.Shard
	for ; len(list) > 0 && list[0].key.Shard == shard; list = list[1:] {
		one := &list[0]
		messages = append(messages, one.Stored)
		if one.key.Lane == broker.PreparedLane {
			has.prepared[api.MsgID(one.seq)] = true
		} else {
			has.ends[one.key] = one.seq + 1
			if n := len(c.Runs) - 1; n >= 0 && c.Runs[n].Lane == one.key.Lane && c.Runs[n].Seq+uint64(c.Runs[n].N) == one.seq && c.Runs[n].Sent == one.sent {
				c.Runs[n].N++
				continue
			}
		}
		c.Runs = append(c.Runs, command.Staged{Lane: one.key.Lane, Seq: one.seq, N: 1, Sent: one.sent})
	}
	b.AddStored(command.Op{Shard: api.ShardID(shard), Call: &c}, messages)
	return list
}

// errBufferFull stops an iteration over references.
var errBufferFull = errors.New("the export buffer is full")

// locate removes about limit bytes of messages from the missing list, and finds where they are stored.
func (s *Seed) locate(index *msgindex.Log, limit int) (list []seedMessage, refs []store.Ref) {
	bytes := 0
	full := func() bool { return bytes >= limit || len(list) == api.MaxSlots }
	add := func(at *posRange, ref store.Ref, sent int64, size uint32) {
		list, refs = append(list, seedMessage{key: at.key, seq: at.lo, sent: sent}), append(refs, ref)
		at.lo, bytes = at.lo+1, bytes+int(size)
	}
	for len(s.missing) > 0 && !full() {
		at, err := &s.missing[0], error(nil)
		if h := at.prepared; h != nil {
			add(at, store.Ref{Index: h.Index, Slot: h.Slot}, h.Sent, h.Bytes)
		} else {
			err = index.Runs(at.key, at.lo, at.hi, func(r msgindex.Run) error {
				if r.Seq != at.lo {
					return errNotHeld
				}
				for i := range r.N {
					add(at, store.Ref{Index: r.Index, Slot: r.Slot + i}, r.Time, r.Bytes/uint32(r.N))
					if full() {
						return errBufferFull
					}
				}
				return nil
			})
		}
		if at.lo == at.hi {
			s.missing = s.missing[1:]
		} else if !full() {
			s.Failed = &Unreadable{at: *at, err: cmp.Or(err, errNotHeld)}
			break
		}
	}
	return list, refs
}

// Repair asks the other replicas for a message or reference that could not be read here. It calls done on the loop, always with an
// error, because the seed has failed even if the repair succeeds; the next seed can then read the message. The error is ErrLost if
// no replica has the message.
func (r *Reader) Repair(u *Unreadable, done func(error)) {
	failed := func(why error) {
		if errors.Is(why, maintain.ErrLost) {
			done(ErrLost)
			return
		}
		done(fmt.Errorf("set %d, shard %d: position %d of lane %d cannot be copied: %w", r.Set, u.at.key.Shard, u.at.lo, u.at.key.Lane, errors.Join(u.err, why)))
	}
	if u.ref == nil {
		r.RepairRefs(u.err, failed)
		return
	}
	r.Fetch([]store.Ref{*u.ref}, func(_ []store.Message, err error) { failed(err) })
}

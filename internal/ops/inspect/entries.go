package inspect

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/store/archive"
	"github.com/opencmq/cmq/internal/store/segment"
)

// Entry describes a Raft entry as it is stored in a segment file.
type Entry struct {
	Index    uint64      `json:"index"`
	Term     uint64      `json:"term"`
	File     string      `json:"file"`
	Offset   int64       `json:"offset"`
	Bytes    int         `json:"bytes"` // of its data
	Kind     string      `json:"kind"`  // operations, metadata, empty, membership, lost, or messages only
	Time     int64       `json:"time,omitempty"`
	Proposer api.NodeID  `json:"proposer,omitempty"` // the node that proposed the entry
	Replaced bool        `json:"replaced,omitempty"` // a later entry with the same index has replaced it
	Summary  string      `json:"summary"`
	Ops      []Operation `json:"operations,omitempty"`
	Problem  *Problem    `json:"problem,omitempty"`
}

// Operation is one operation of a data set's entry.
type Operation struct {
	Kind       string       `json:"kind"`
	Shard      api.ShardID  `json:"shard"`
	Queue      string       `json:"queue"` // the queue's name, or its id if the name is unknown
	Count      int          `json:"count"` // messages, handles or positions
	Delay      int64        `json:"delayMilliseconds,omitempty"`
	Level      api.SetLevel `json:"level,omitempty"`                  // the feature level from this operation on
	WallOffset *int64       `json:"wallOffsetMilliseconds,omitempty"` // the leader's wall clock minus cluster time
	Ahead      int64        `json:"aheadMilliseconds,omitempty"`      // offset of displayed times from cluster time, from this operation on
	Step       string       `json:"step,omitempty"`                   // of a relocation
	Epoch      uint64       `json:"epoch,omitempty"`                  // of that relocation
	Followed   bool         `json:"followed,omitempty"`               // the shard's owner has sent the operation to this copy of the shard
	Bodies     []Body       `json:"bodies,omitempty"`
}

// Body is one message of an entry.
type Body struct {
	Slot        int    `json:"slot"`
	Length      int    `json:"length"`
	OK          bool   `json:"ok"` // its checksum is correct
	ID          string `json:"id"`
	SourceQueue string `json:"diedIn,omitempty"` // for a dead letter: the queue that it came from
	// Tags and RoutingKey are set for a published message.
	Tags       []string `json:"tags,omitempty"`
	RoutingKey string   `json:"routingKey,omitempty"`
	// These fields are set only if Range.Body is. A body that is valid UTF-8 is in Text; any other body is in Bytes.
	Headers json.RawMessage `json:"msgHeaders,omitempty"`
	Text    string          `json:"body,omitempty"`
	Bytes   []byte          `json:"bodyBase64,omitempty"`
}

// Range selects the entries to show.
type Range struct {
	From  uint64 // lowest index; 0: start at the first stored entry
	Count int    // maximum number of indexes
	Body  bool   // include message bodies and headers
}

var errStopIteration = errors.New("enough")

// Entries returns the entries in the segment files in the order of their indexes, including replaced entries. name returns the name
// of a shard's queue.
func (s *Set) Entries(r Range, name func(api.ShardID) string) ([]Entry, error) {
	segs, err := s.listSegments()
	if err != nil {
		return nil, err
	}
	if r.From == 0 {
		r.From = lowest(segs)
	}
	e := &entries{s: s, Range: r, name: name, to: r.From + uint64(max(r.Count, 0)), at: map[uint64][]Entry{}}
	for i := range segs {
		if seg := &segs[i]; seg.head != nil && seg.head.Begun && seg.head.First < e.to && !e.endsBeforeRange(segs[i:]) {
			s.readSegment(seg, false, func(rec segment.Record) error { return e.collect(seg, rec) })
		}
	}
	return e.list(segs), nil
}

// lowest returns the lowest first index of any segment, and at least 1.
func lowest(segs []Segment) uint64 {
	low := uint64(0)
	for i := range segs {
		if h := segs[i].head; h != nil && h.Begun && (low == 0 || h.First < low) {
			low = h.First
		}
	}
	return max(low, 1)
}

// entries collects the entries of a range.
type entries struct {
	s *Set
	Range
	name func(api.ShardID) string
	to   uint64
	at   map[uint64][]Entry
}

// endsBeforeRange reports whether segs[0] ends before the range begins.
func (e *entries) endsBeforeRange(segs []Segment) bool {
	if len(segs) < 2 || segs[1].head == nil || !segs[1].head.Begun {
		return false
	}
	return segs[1].Number == segs[0].Number+1 && segs[1].head.First <= e.From
}

func (e *entries) collect(seg *Segment, rec segment.Record) error {
	if rec.Kind != segment.EntryRecord {
		return nil
	}
	if rec.Index < e.From || rec.Index >= e.to {
		return nil
	}
	e.at[rec.Index] = append(e.at[rec.Index], e.read(seg, rec))
	return nil
}

// list returns the collected entries in order, with a placeholder for each lost entry.
func (e *entries) list(segs []Segment) []Entry {
	var list []Entry
	end := uint64(0)
	for i := range segs {
		end = max(end, segs[i].Last+1)
	}
	for i := e.From; i < min(e.to, end); i++ {
		found := e.at[i]
		for k := range found {
			found[k].Replaced = k < len(found)-1
		}
		if len(found) == 0 {
			found = e.absent(i, segs)
		}
		list = append(list, found...)
	}
	return list
}

// absent returns a placeholder that explains why no entry was found at an index, or nil if none is expected there.
func (e *entries) absent(index uint64, segs []Segment) []Entry {
	out := Entry{Index: index, Kind: "lost", Summary: "none of the log's segment files contains the entry"}
	for i := range segs {
		seg := &segs[i]
		if seg.Place != "unused" && len(seg.Problems) > 0 && (seg.head == nil || seg.First <= index && index <= max(seg.Last, seg.First)) {
			p := seg.Problems[0]
			out.File, out.Offset, out.Problem = seg.File, p.Offset, &p
			out.Summary = "it cannot be read: " + p.What
			return []Entry{out}
		}
	}
	for _, info := range e.s.Contents.Files {
		if info.Lo <= index && index < info.Hi {
			if n := e.messagesIn(info, index); n > 0 {
				out.Kind, out.File = "messages only", info.Name()
				out.Summary = fmt.Sprintf("the entry was removed from the log; %d of its messages are kept in the archive", n)
				return []Entry{out}
			}
		}
	}
	if index < e.s.logBegin(segs) {
		return nil // the entry has left the log, and none of its messages is needed
	}
	return []Entry{out}
}

func (e *entries) messagesIn(info archive.Info, index uint64) (n int) {
	f := archive.Open(e.s.fs, e.s.Dir, e.s.archiveID(), info)
	defer f.Close()
	err := f.Each(func(r archive.Ref) error {
		if r.Index == index {
			n++
		}
		if r.Index > index {
			return errStopIteration
		}
		return nil
	})
	if err != nil && !errors.Is(err, errStopIteration) {
		return 0 // the archive listing reports the file's problem
	}
	return n
}

func (s *Set) archiveID() archive.ID {
	return archive.ID{Cluster: s.Owner.Cluster, Set: s.Owner.Set, Replica: s.Owner.Replica}
}

// logBegin returns the first index of the log's first segment.
func (s *Set) logBegin(segs []Segment) uint64 {
	for i := range segs {
		if segs[i].Place == "log" && segs[i].head != nil {
			return segs[i].head.First
		}
	}
	return 0
}

// read decodes one entry.
func (e *entries) read(seg *Segment, rec segment.Record) Entry {
	out := Entry{Index: rec.Index, Term: rec.Term, File: seg.File, Offset: rec.Offset, Bytes: len(rec.Data)}
	var err error
	switch typ := raftpb.EntryType(rec.Type); {
	case typ != raftpb.EntryNormal:
		out.Kind = "membership"
		out.Summary, err = membership(typ, rec.Data)
	case len(rec.Data) == 0:
		out.Kind, out.Summary = "empty", "a new leader began its term"
	case e.s.ID == api.ControllerSet:
		out.Kind = "metadata"
		err = out.readMeta(rec.Data)
	default:
		out.Kind = "operations"
		err = e.readOps(&out, rec.Data)
	}
	if err != nil {
		out.Problem = &Problem{File: e.s.path(seg.File), Offset: rec.Offset, What: err.Error(), Kind: Damaged}
		out.Summary = err.Error()
	}
	return out
}

func membership(typ raftpb.EntryType, data []byte) (string, error) {
	if typ == raftpb.EntryConfChange {
		cc := new(raftpb.ConfChange)
		err := proto.Unmarshal(data, cc)
		return fmt.Sprintf("%v of replica %d", cc.GetType(), cc.GetNodeId()), err
	}
	cc := new(raftpb.ConfChangeV2)
	err := proto.Unmarshal(data, cc)
	var parts []string
	for _, c := range cc.GetChanges() {
		parts = append(parts, fmt.Sprintf("%v of replica %d", c.GetType(), c.GetNodeId()))
	}
	return strings.Join(parts, ", "), err
}

// readMeta summarizes the commands of a controller entry. It omits their contents, which may include secret keys.
func (out *Entry) readMeta(data []byte) error {
	b, err := meta.ParseBatch(data)
	if err != nil {
		return err
	}
	out.Time, out.Proposer = b.Time, api.NodeID(b.Proposer)
	var parts []string
	for _, c := range b.Commands {
		parts = append(parts, meta.Summary(c))
	}
	out.Summary = strings.Join(parts, ", ")
	if len(parts) == 0 {
		out.Summary = "no command"
	}
	return nil
}

// readOps decodes the operations of a data set's entry.
func (e *entries) readOps(out *Entry, data []byte) error {
	b, err := command.Parse(data)
	if err != nil {
		return err
	}
	out.Time, out.Proposer = b.Time, api.NodeID(b.Proposer)
	var op command.Op
	var parts []string
	for ops, followed := b.Ops(), 0; ops.Next(&op); followed-- {
		o := Operation{Kind: op.Name(), Shard: op.Shard, Queue: e.name(op.Shard), Count: countOf(&op), Followed: followed > 0}
		switch c := op.Call.(type) {
		case *api.Send:
			o.Delay = c.Delay.Milliseconds()
		case *api.Spread, *command.ShareMessages:
			o.Queue = "several queues"
		case *api.RaiseLevel:
			o.Queue, o.Level = "", c.Level
		case *command.SetClock:
			o.Queue, o.Ahead = "", c.Ahead
		case *command.SetWallOffset:
			o.Queue, o.WallOffset = "", new(c.Offset)
		case *api.Handover:
			o.Step, o.Epoch = c.Step.String(), c.Epoch
		case *command.FeedHeader:
			o.Epoch, followed = c.Epoch, c.Ops+1
		}
		for i := range op.N {
			o.Bodies = append(o.Bodies, e.body(data, out.Index, op.SlotOf(uint16(i)), &b))
		}
		out.Ops = append(out.Ops, o)
		parts = append(parts, o.text())
	}
	out.Summary = strings.Join(parts, ", ")
	for _, o := range out.Ops {
		for _, body := range o.Bodies {
			if !body.OK {
				return fmt.Errorf("the checksum of the message in slot %d is wrong", body.Slot)
			}
		}
	}
	return nil
}

func (e *entries) body(data []byte, index uint64, slot uint16, b *command.Batch) Body {
	m, err := command.ReadMessage(data, slot)
	body := Body{Slot: int(slot), Length: int(b.BodyBytes(slot, 1)), OK: err == nil, ID: api.NewMsgID(e.s.ID, index, slot).String()}
	if err != nil {
		return body
	}
	properties, sent := command.DecodeProperties(m.Origin, m.Body)
	body.Length = len(sent)
	if properties.ID != 0 {
		body.ID = properties.ID.String()
	}
	if properties.Source != nil && properties.Source.Queue != 0 {
		body.SourceQueue = e.name(properties.Source.Queue.Shard(0))
	}
	if p := properties.Publication; p != nil {
		body.Tags, body.RoutingKey = p.Tags, p.RoutingKey
	}
	if e.Body {
		body.Headers = properties.Attributes.HeaderJSON()
	}
	switch {
	case !e.Body:
	case utf8.Valid(sent):
		body.Text = string(sent)
	default:
		body.Bytes = sent
	}
	return body
}

func (o *Operation) text() string {
	bytes := 0
	for _, b := range o.Bodies {
		bytes += b.Length
	}
	switch {
	case o.Level > 0:
		return fmt.Sprintf("feature level raised to %d", o.Level)
	case o.WallOffset != nil:
		return fmt.Sprintf("the wall clock is %v ahead of cluster time", time.Duration(*o.WallOffset)*time.Millisecond)
	case o.Ahead != 0:
		return fmt.Sprintf("clock offset set to %v", time.Duration(o.Ahead)*time.Millisecond)
	case o.Step != "":
		return fmt.Sprintf("%s %s: %s, epoch %d", o.Kind, o.Queue, o.Step, o.Epoch)
	case o.Epoch > 0:
		return fmt.Sprintf("the copy of %s applies %d replicated operations, epoch %d", o.Queue, o.Count, o.Epoch)
	case len(o.Bodies) > 0:
		return fmt.Sprintf("%s %d × %d B to %s", o.Kind, len(o.Bodies), bytes/len(o.Bodies), o.Queue)
	case o.Count > 0:
		return fmt.Sprintf("%s %d of %s", o.Kind, o.Count, o.Queue)
	}
	return o.Kind + " " + o.Queue
}

// countOf returns the number of messages, handles or positions that an operation covers, or 0 if no count applies.
func countOf(op *command.Op) int {
	switch c := op.Call.(type) {
	case *api.Send, *api.Transfer, *api.Prepare, *api.Publish, *api.ReplayPage, *command.Stage, *command.StageShared,
		*command.ShareMessages:
		return op.N
	case *api.ChangeDelay:
		return len(c.Positions)
	case *api.ChangeMessage:
		return 1
	case *command.FeedHeader:
		return c.Ops
	case *api.Receive:
		return c.Max
	case *api.Delete, *api.Release, *api.ChangeVisibility, *api.DeadLetterNow:
		return len(*api.HandlesIn(c))
	case *api.Decide:
		return len(c.Decisions)
	case *command.RecordQueries:
		return len(c.IDs)
	case *api.Move:
		return len(c.IDs)
	case *command.Rewind:
		return len(c.To)
	case *command.Expire:
		return len(c.Watermarks)
	case *command.Fold:
		return len(c.Folded)
	case *command.Pick:
		n := uint64(0)
		for i := range c.Picked {
			n += c.Picked[i].N
		}
		return int(n)
	}
	return 0
}

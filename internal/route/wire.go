package route

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/flow"
	"github.com/opencmq/cmq/internal/core/command"
)

// The format of requests and answers between Routers:
//
//	request:  version u8 = 9 | set | kind u8 | shard | epoch | caller | api.TaggedFields | command.CallFields
//	answer:   version u8 = 9 or 10 | outcome u8 | by outcome:
//	            0 reply        replyFields | the receipt of each message | taggedReplyFields
//	            1 not leader   set | leader
//	            6 failed       text
//	            others         nothing
//
// A reply that has errors is written in version 10: version 9, followed by the ReasonFields of each error. A new field
// gets a tag, and needs no new version. Requests of versions 6 to 8 are only read; see wire_0_1.go.
const (
	versionTagged  = 9
	versionReasons = 10
)

// Outcomes of a request.
const (
	outcomeReply = iota
	outcomeNotLeader
	outcomeDropped
	outcomeUnknown
	outcomeBusy
	outcomeStopping
	outcomeFailed
	outcomeExpired   // only for a request with an expiry time
	outcomeSaturated // outcomeBusy with a cause
	outcomeBacklog   // likewise
	outcomePartial
)

// outcomes maps outcome codes to the errors that keep their identity across the wire. The last match counts.
var outcomes = [...]error{
	outcomeDropped: api.ErrDropped, outcomeUnknown: api.ErrUnknownOutcome, outcomeBusy: api.ErrBusy, outcomeStopping: api.ErrStopping,
	outcomeExpired: api.ErrExpired, outcomeSaturated: flow.ErrSaturated, outcomeBacklog: flow.ErrBacklog,
	outcomePartial: api.ErrPartial,
}

var errCodec = errors.New("a request or reply from another node cannot be parsed")

// RemoteError is a failure at another node, as text.
type RemoteError struct{ Text string }

func (e *RemoteError) Error() string { return e.Text }

// encodeRequest encodes a request. The format is the same at every feature level from the floor on.
func encodeRequest(set api.SetID, req api.Request) []byte {
	size := 128 + len(req.By)
	for _, b := range api.BodiesIn(req.Call) {
		size += 8 + len(b)
	}
	f := codec.Writer(append(make([]byte, 0, size), versionTagged))
	codec.Uint(&f, &set)
	f.Out = append(f.Out, byte(req.Call.Kind()))
	requestFields(&f, &req)
	return f.Out
}

// requestFields encodes or decodes what follows the kind of a request.
func requestFields(f *codec.Form, req *api.Request) {
	codec.Uint(f, &req.Shard)
	codec.Uint(f, &req.Epoch)
	f.Text((*string)(&req.By))
	t := api.BeginTags(f)
	api.TaggedFields(&t, req.Call)
	t.End()
	command.CallFields(f, req.Call)
}

// decodeRequest reads a request. Bodies and payload alias b.
func decodeRequest(b []byte) (set api.SetID, req api.Request, err error) {
	f := codec.FormOf(b)
	switch version := f.Byte(); {
	case version == versionTagged:
		codec.Uint(&f, &set)
		req.Call = api.Kind(f.Byte()).New()
		if req.Call != nil {
			requestFields(&f, &req)
		}
	case version == version01:
		set, req = decodeRequest01(&f)
	case version == versionCompact, version == versionSQS:
		set, req = decodeUntaggedRequest(&f, version)
	case !f.Bad():
		return 0, req, unknown(version, version01, versionTagged)
	}
	if f.End() != nil || req.Call == nil || set > api.MaxSetID {
		return 0, api.Request{}, errCodec
	}
	return set, req, nil
}

func unknown(version, oldest, newest byte) error {
	return fmt.Errorf("%w: it has version %d, but this program supports versions %d to %d", errCodec, version, oldest, newest)
}

// answer is the outcome of a request, as it is encoded.
type answer struct {
	version byte
	call    api.Call // see replyNumber
	outcome byte
	reply   api.Reply
	not     api.NotLeaderError
	text    string
}

func (a *answer) fields(f *codec.Form) {
	switch a.outcome {
	case outcomeReply:
		replyFields(f, a.call, &a.reply)
		for i := range a.reply.Messages {
			a.reply.Messages[i].Receipt.Fields(f)
		}
		t := api.BeginTags(f)
		taggedReplyFields(&t, &a.reply)
		t.End()
		if a.version == versionReasons {
			reasonFields(f, &a.reply)
		}
	case outcomeNotLeader:
		codec.Uint(f, &a.not.Set)
		codec.Uint(f, &a.not.Leader)
	case outcomeFailed:
		f.Text(&a.text)
	default:
		if int(a.outcome) >= len(outcomes) {
			f.Fail()
		}
	}
}

// encodeAnswer encodes a reply or an error.
func encodeAnswer(call api.Call, reply *api.Reply, err error) []byte {
	a := answer{version: versionTagged, call: call}
	size := 128
	switch not := (*api.NotLeaderError)(nil); {
	case err == nil:
		a.reply = *reply
		if reply.Err != nil || cmp.Or(reply.Errors...) != nil {
			a.version = versionReasons
		}
		size += 8*len(reply.IDs) + len(reply.Payload)
		for i := range reply.Messages {
			size += 64 + len(reply.Messages[i].Body)
		}
	case errors.As(err, &not):
		a.outcome, a.not = outcomeNotLeader, *not
	default:
		a.outcome, a.text = outcomeFailed, err.Error()
		for outcome, known := range outcomes {
			if known != nil && errors.Is(err, known) {
				a.outcome = byte(outcome)
			}
		}
	}
	f := codec.Writer(append(make([]byte, 0, size), a.version, a.outcome))
	a.fields(&f)
	return f.Out
}

// decodeAnswer decodes an answer into a reply or an error. The reply's bodies and payload alias b.
func decodeAnswer(call api.Call, b []byte) (*api.Reply, error) {
	f := codec.FormOf(b)
	a := &answer{version: f.Byte(), outcome: f.Byte(), call: call}
	if len(b) > 0 && (a.version < versionTagged || a.version > versionReasons) {
		return nil, unknown(a.version, versionTagged, versionReasons)
	}
	a.fields(&f)
	if f.End() != nil || a.not.Set > api.MaxSetID {
		return nil, errCodec
	}
	switch a.outcome {
	case outcomeReply:
		return &a.reply, nil
	case outcomeNotLeader:
		return nil, &a.not
	case outcomeFailed:
		return nil, &RemoteError{a.text}
	case outcomeSaturated, outcomeBacklog:
		return nil, busyError{outcomes[a.outcome]}
	}
	return nil, outcomes[a.outcome]
}

// replyFields encodes or decodes the fields of a reply. Most replies use few of them, and an empty field takes one byte.
func replyFields(f *codec.Form, call api.Call, p *api.Reply) {
	refusal(f, &p.Err)
	codec.Uints(f, &p.IDs)
	for i := range codec.List(f, &p.Errors, 1) {
		refusal(f, &p.Errors[i])
	}
	for i := range codec.List(f, &p.Messages, minMessageSize) {
		message(f, &p.Messages[i])
	}
	f.Bytes(&p.Payload)
	replyNumber(f, call, p)
	replyBase(f, call, p)
	codec.Uint(f, replyQueue(call, p))
	codec.Uint(f, &p.Upto)
	codec.Int(f, &p.Overdue)
	replyNumbers(f, call, p)
	if counted := p.Status != (api.ShardStatus{}); flag(f, &counted) {
		status(f, &p.Status)
	}
	for i := range codec.List(f, &p.Queries, 4) {
		codec.Uint(f, &p.Queries[i].ID)
		codec.Int(f, &p.Queries[i].Count)
		command.Origin(f, &p.Queries[i].Origin)
	}
	for i := range codec.List(f, &p.Prepared, 7) {
		one := &p.Prepared[i]
		codec.Uint(f, &one.ID)
		codec.Int(f, &one.Bytes)
		codec.Int(f, &one.Queries)
		f.Time(&one.Sent)
		f.Time(&one.Next)
		command.Origin(f, &one.Origin)
	}
}

// taggedReplyFields lists the optional fields of a reply.
func taggedReplyFields(t *api.Tags, p *api.Reply) {
	api.TagUint(t, 8, api.FloorLevel, &p.ReadyPriorities)
	if api.TagList(t, 9, api.FloorLevel, &p.Orders) {
		codec.Uints(t.Form, &p.Orders)
	}
	ordered := slices.ContainsFunc(p.Messages, func(m api.Message) bool { return m.Order != 0 })
	t.Flag(10, api.FloorLevel, &ordered)
	for i := 0; ordered && i < len(p.Messages); i++ {
		codec.Uint(t.Form, &p.Messages[i].Order)
	}
	uncounted := slices.ContainsFunc(p.Messages, func(m api.Message) bool { return m.Uncounted != 0 })
	t.Flag(11, api.FeatureRecordedAges, &uncounted)
	for i := 0; uncounted && i < len(p.Messages); i++ {
		t.Form.Duration(&p.Messages[i].Uncounted)
	}
	t.Flag(12, api.FeatureFilteredPosts, &p.Discarded)
	unasked := slices.ContainsFunc(p.Prepared, func(m api.Prepared) bool { return m.Unasked })
	t.Flag(16, api.FeatureTransactionOutcomes, &unasked)
	for i := 0; unasked && i < len(p.Prepared); i++ {
		t.Form.Bool(&p.Prepared[i].Unasked)
	}
}

func flag(f *codec.Form, v *bool) bool {
	f.Bool(v)
	return *v
}

func refusal(f *codec.Form, e **api.Error) {
	if codec.Optional(f, e) {
		codec.Int(f, &(*e).Code)
		codec.Int(f, &(*e).Module)
		f.Text(&(*e).Text)
		inferEffect(f, *e)
	}
}

// inferEffect gives a decoded error the effect of its numbers. In versionReasons, the sender's value replaces it.
// A node of release 0.9.0 sends errors without that value while its table is below level 5.
func inferEffect(f *codec.Form, e *api.Error) {
	if !f.Writes {
		e.Effect = api.EffectOfNumbers(e.Code, e.Module)
	}
}

func reasonFields(f *codec.Form, p *api.Reply) {
	if p.Err != nil {
		p.Err.ReasonFields(f)
	}
	for _, e := range p.Errors {
		if e != nil {
			e.ReasonFields(f)
		}
	}
}

func status(f *codec.Form, s *api.ShardStatus) {
	for _, n := range []*int64{&s.Active, &s.Inactive, &s.Delayed, &s.Rewindable, &s.Prepared, &s.Undecided} {
		codec.Int(f, n)
	}
	for _, t := range []*time.Time{&s.MinMsgTime, &s.Now} {
		f.Time(t)
	}
}

// minMessageSize is the smallest encoded size of a message.
const minMessageSize = 10

func message(f *codec.Form, m *api.Message) {
	codec.Uint(f, &m.ID)
	codec.Uint(f, &m.Handle)
	f.Time(&m.Enqueued)
	f.Time(&m.FirstDequeue)
	f.Time(&m.NextVisible)
	codec.Int(f, &m.DequeueCount)
	f.Bytes(&m.Body)
	command.Publication(f, &m.Publication)
	if codec.Optional(f, &m.Source) {
		command.Source(f, m.Source)
	}
	m.Attributes.Code(f)
}

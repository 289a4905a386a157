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
//	request:  version u8 = 7 | set | kind u8 | shard | epoch | caller | the call's fields, see command.CallFields
//	answer:   version u8, that of the request | outcome u8 | by outcome:
//	            0 reply        see replyFields
//	            1 not leader   set | leader
//	            6 failed       text
//	            others         nothing
//
// The highest bit of the kind means that the call is api.Joined.
//
// From api.FeatureSQS on, nodes write version 8. It appends command.Level3Fields to a request, and the receipts of the messages to a reply.
//
// From api.FeatureTaggedFields on, nodes write version 9, which needs no successor for a new field. A request has api.TaggedFields before
// the call's fields, in place of the bit in the kind and the additions of version 8. A reply of version 8 is followed by taggedReplyFields.
//
// From api.FeatureErrorReasons on, a reply that has errors is written in version 10: version 9, followed by the
// ReasonFields of each error. Requests do not have this version.
//
// While the cluster may contain nodes of release 0.1.0, nodes write version 6, see wire_0_1.go. Newer nodes read both versions.
// Version 6 cannot carry message headers, so anything with headers is written in version 7. That is safe because headers exist only
// once all nodes read version 7, even nodes that have not learned of the new feature level yet.
const (
	versionReasons = 10
	versionTagged  = 9
	versionSQS     = 8
	wireVersion    = 7
	version01      = 6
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
	outcomeExpired // only for a request with an expiry time, so releases without request expiry never get it
	// These are outcomeBusy with a cause, from api.FeatureBusyCauses on.
	outcomeSaturated
	outcomeBacklog
	outcomePartial // from the same level on
)

// errorForPeer removes the cause from api.ErrBusy, and reports a partial effect as unknown, while a node of either
// site may be unable to decode these.
func errorForPeer(err error, sharedLevel func() api.SharedLevel) error {
	hasCause := errors.Is(err, flow.ErrSaturated) || errors.Is(err, flow.ErrBacklog)
	if hasCause && sharedLevel() < api.FeatureBusyCauses {
		return api.ErrBusy
	}
	if errors.Is(err, api.ErrPartial) && sharedLevel() < api.FeatureBusyCauses {
		return api.ErrUnknownOutcome
	}
	return err
}

// answerVersion returns the version in which to answer a request of the given version. reply may be nil.
func answerVersion(request byte, reply *api.Reply, sharedLevel func() api.SharedLevel) byte {
	hasErrors := reply != nil && (reply.Err != nil || cmp.Or(reply.Errors...) != nil)
	if hasErrors && request == versionTagged && sharedLevel() >= api.FeatureErrorReasons {
		return versionReasons
	}
	return request
}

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

// encodeRequest encodes a request in the format that all nodes understand at this feature level.
func encodeRequest(level api.Level, set api.SetID, req api.Request) []byte {
	size := 128 + len(req.By)
	for _, b := range api.BodiesIn(req.Call) {
		size += 8 + len(b)
	}
	version := byte(wireVersion)
	switch level := max(level, api.Level(api.RequiredLevel(req.Call))); {
	case level < api.FeatureCompactRequests:
		return encodeRequest01(make([]byte, 0, 2*size), set, req)
	case level >= api.FeatureTaggedFields:
		version = versionTagged
	case level >= api.Level(api.FeatureSQS):
		version = versionSQS
	}
	f := codec.Writer(append(make([]byte, 0, size), version))
	codec.Uint(&f, &set)
	kind := byte(req.Call.Kind())
	if api.IsJoined(req.Call) && version < versionTagged {
		kind |= isJoined
	}
	f.Out = append(f.Out, kind)
	codec.Uint(&f, &req.Shard)
	codec.Uint(&f, &req.Epoch)
	f.Text((*string)(&req.By))
	callFields(&f, version, req.Call)
	return f.Out
}

func callFields(f *codec.Form, version byte, call api.Call) {
	if version == versionTagged {
		t := api.BeginTags(f)
		api.TaggedFields(&t, call)
		t.End()
	}
	command.CallFields(f, call)
	if version == versionSQS {
		command.Level3Fields(f, call)
	}
}

// decodeRequest reads a request. Bodies and payload alias b.
func decodeRequest(b []byte) (set api.SetID, req api.Request, err error) {
	f := codec.FormOf(b)
	switch version := f.Byte(); {
	case version == version01:
		set, req = decodeRequest01(&f)
	case version >= wireVersion && version <= versionTagged:
		codec.Uint(&f, &set)
		req.Call = newCall(f.Byte())
		codec.Uint(&f, &req.Shard)
		codec.Uint(&f, &req.Epoch)
		f.Text((*string)(&req.By))
		if req.Call != nil {
			callFields(&f, version, req.Call)
		}
	case !f.Bad():
		return 0, req, unknown(version)
	}
	if f.End() != nil || req.Call == nil || set > api.MaxSetID {
		return 0, api.Request{}, errCodec
	}
	return set, req, nil
}

// isJoined is set in the kind of a call that is api.Joined.
const isJoined = 0x80

// newCall returns an empty call of the given kind, or nil if the kind is invalid.
func newCall(kind byte) api.Call {
	call := api.Kind(kind &^ isJoined).New()
	if kind&isJoined == 0 {
		return call
	}
	joined := api.Joined(call)
	if joined == nil {
		return nil
	}
	*joined = true
	return call
}

func unknown(version byte) error {
	return fmt.Errorf("%w: it has version %d, but this program supports versions %d to %d", errCodec, version, version01, versionTagged)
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
	old := a.version == version01
	switch a.outcome {
	case outcomeReply:
		if old {
			reply01(f, a.call, &a.reply)
		} else {
			replyFields(f, a.call, &a.reply)
		}
		for i := 0; i < len(a.reply.Messages) && a.version >= versionSQS; i++ {
			a.reply.Messages[i].Receipt.Fields(f)
		}
		if a.version >= versionTagged {
			t := api.BeginTags(f)
			taggedReplyFields(&t, &a.reply)
			t.End()
		}
		if a.version >= versionReasons {
			reasonFields(f, &a.reply)
		}
	case outcomeNotLeader:
		codec.Uint(f, &a.not.Set)
		codec.Uint(f, &a.not.Leader)
	case outcomeFailed:
		if old {
			text32(f, &a.text)
		} else {
			f.Text(&a.text)
		}
	default:
		if int(a.outcome) >= len(outcomes) {
			f.Fail()
		}
	}
}

// encodeAnswer encodes a reply or an error in the given version, or at least in version 7 if the reply has message headers.
func encodeAnswer(version byte, call api.Call, reply *api.Reply, err error) []byte {
	if reply != nil && api.ListAttributes(reply.Messages) != nil {
		version = max(version, wireVersion)
	}
	a := answer{version: version, call: call}
	size := 128
	switch not := (*api.NotLeaderError)(nil); {
	case err == nil:
		a.reply = *reply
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
	f := codec.Writer(append(make([]byte, 0, size), version, a.outcome))
	a.fields(&f)
	return f.Out
}

// decodeAnswer decodes an answer into a reply or an error. The reply's bodies and payload alias b.
func decodeAnswer(call api.Call, b []byte) (*api.Reply, error) {
	f := codec.FormOf(b)
	a := &answer{version: f.Byte(), outcome: f.Byte(), call: call}
	if len(b) > 0 && (a.version < version01 || a.version > versionReasons) {
		return nil, unknown(a.version)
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
	replyNumbers(f, wireVersion, call, p)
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

// taggedReplyFields lists the fields that replies have from version 9 on.
func taggedReplyFields(t *api.Tags, p *api.Reply) {
	api.TagUint(t, 8, api.FeatureScheduleOptions, &p.ReadyPriorities)
	if api.TagList(t, 9, api.FeatureSequenceNumbers, &p.Orders) {
		codec.Uints(t.Form, &p.Orders)
	}
	ordered := slices.ContainsFunc(p.Messages, func(m api.Message) bool { return m.Order != 0 })
	t.Flag(10, api.FeatureSequenceNumbers, &ordered)
	for i := 0; ordered && i < len(p.Messages); i++ {
		codec.Uint(t.Form, &p.Messages[i].Order)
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

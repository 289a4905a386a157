package route

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// An encoded reply has four slots whose meaning depends on the call: a number, a base, a queue and a list. The functions of this file
// map each slot to a field of api.Reply. A new field gets a tag instead; see taggedReplyFields.

// replyNumber encodes or decodes the one number that every reply has. The call decides which field it is. If call is nil or has no such
// field, the number is written as 0 and ignored.
func replyNumber(f *codec.Form, call api.Call, p *api.Reply) {
	switch c := call.(type) {
	case *api.Send, *api.Publish:
		codec.Uint(f, &p.Duplicates)
	case *api.TransferList, *api.ReadMeters:
		codec.Uint(f, &p.FirstTransfer)
	case *api.Transfer, *api.Move:
		codec.Uint(f, &p.NextTransfer)
	case *api.OpenSession:
		codec.Uint(f, &p.SessionEpoch)
	case *api.Meta:
		codec.Uint(f, &p.MetadataVersion)
	case *api.Handover, *api.Follow:
		codec.Uint(f, &p.Progress)
	case *api.MirrorControl:
		if c.Step == api.MirrorList {
			codec.Uint(f, &p.NextUnit)
		} else {
			codec.Uint(f, &p.StateSize)
		}
	case *api.ReadForReport:
		codec.Uint(f, &p.NextIndex)
	case *api.Watch:
		codec.Uint(f, &p.Ready)
	case *api.AgentHeartbeat:
		codec.Uint(f, &p.Members)
	case *api.ListLoads:
		codec.Uint(f, &p.MissingSets)
	case *api.RaiseLevel:
		codec.Uint(f, &p.Level)
	case *api.Export:
		f.Bool(&p.CaughtUp)
	default:
		codec.Uint(f, new(uint64))
	}
}

// replyBase encodes or decodes the second number of a reply.
func replyBase(f *codec.Form, call api.Call, p *api.Reply) {
	switch c := call.(type) {
	case *api.AgentHeartbeat:
		f.Bool(&p.MembersComplete)
	case *api.Handover:
		if c.Step == api.StepRetire {
			codec.Uint(f, &p.Floor)
		} else {
			codec.Uint(f, &p.Copy)
		}
	default:
		codec.Uint(f, &p.CompleteBelow)
	}
}

// replyQueue returns the field for the queue id of a reply.
func replyQueue(call api.Call, p *api.Reply) *api.QueueID {
	if _, ok := call.(*api.Meta); ok {
		return &p.ChangedQueue
	}
	return &p.Destination
}

// replyList returns the field for the list of numbers of a reply. For an Export, see replyFeed.
func replyList(call api.Call, p *api.Reply) *[]uint64 {
	switch call.(type) {
	case *api.Publish:
		return &p.Sequences
	case *api.Spread:
		return &p.NextTransfers
	case *api.ListLoads:
		return &p.Loads
	case *api.ReadMeters:
		return &p.Meters
	case *api.Handover:
		return &p.LaneEnds
	case *api.ReadForReport:
		return &p.BodySizes
	case *api.Discard:
		return &p.Removed
	case *api.Rewind:
		return &p.Restored
	}
	return &p.Positions
}

// replyFeed encodes or decodes the feed of an Export as a list of two numbers, which is empty in a refusal.
func replyFeed(f *codec.Form, feed *api.Feed) {
	var list []uint64
	if *feed != (api.Feed{}) {
		list = []uint64{feed.Term, feed.Number}
	}
	codec.Uints(f, &list)
	if len(list) == 2 {
		feed.Term, feed.Number = list[0], list[1]
	}
}

// replyNumbers encodes or decodes the list of numbers of a reply.
func replyNumbers(f *codec.Form, call api.Call, p *api.Reply) {
	if _, ok := call.(*api.Export); ok {
		replyFeed(f, &p.Feed)
	} else {
		codec.Uints(f, replyList(call, p))
	}
}

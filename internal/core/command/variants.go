package command

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// Levels 2 and 3 have no tagged fields. An operation with optional fields is a variant there, with a number of its own. This file is
// the codec of those levels, and gets no new variants.

// Kinds that are variants of a kind with a lower number.
const (
	transferWithReturned = 29 // a Transfer with Returned, from level 2 on
	publishWithHeaders   = 30 // a Publish with Headers, which filters read, from level 2 on

	joinedSend, joinedReceive, joinedDelete = 40, 41, 42 // calls that are Joined, from level 2 on

	sendWithDelays, receiveWithOptions, deleteWithReceipts, changeWithReceipts = 43, 44, 45, 46 // from level 3 on; see Level3Fields

	publishWithOptions = 47 // a Publish with the fields of level 3, and with its Headers if it has any
)

// Number returns the number that the operation has in a log without tagged fields. The broker's running hash has it at every level.
func (op *Op) Number() byte {
	switch c := op.Call.(type) {
	case *api.Send:
		if c.Joined {
			return joinedSend
		}
		if len(c.Delays) > 0 {
			return sendWithDelays
		}
	case *api.Receive:
		if c.Joined {
			return joinedReceive
		}
		if c.ReceiveOptions == api.AllReceiveOptions {
			return receiveWithOptions
		}
	case *api.Delete:
		if c.Joined {
			return joinedDelete
		}
		if len(c.Receipts) > 0 {
			return deleteWithReceipts
		}
	case *api.ChangeVisibility:
		if len(c.Receipts) > 0 {
			return changeWithReceipts
		}
	case *api.Transfer:
		if c.Returned > 0 {
			return transferWithReturned
		}
	case *api.Publish:
		if c.AllowUnmatched || c.AllowNoSubscription || c.FIFO || c.DedupPerGroup {
			return publishWithOptions
		}
		if len(c.Attributes) > 0 {
			return publishWithHeaders
		}
	}
	return numbers[op.Call.Kind()]
}

// variantFields encodes or decodes the additional fields of a variant. They precede the fields of the basic kind.
func (op *Op) variantFields(f *codec.Form, number byte) {
	switch number {
	case transferWithReturned:
		maxCount(f, &op.Call.(*api.Transfer).Returned)
	case publishWithHeaders:
		attributeList(f, &op.Call.(*api.Publish).Attributes)
	case publishWithOptions:
		attributeList(f, &op.Call.(*api.Publish).Attributes)
		Level3Fields(f, op.Call)
	case sendWithDelays, receiveWithOptions, deleteWithReceipts, changeWithReceipts:
		Level3Fields(f, op.Call)
	}
}

// Level3Fields encodes or decodes the fields that level 3 added to a call, in the form of that level. Most kinds of call have none.
func Level3Fields(f *codec.Form, call api.Call) {
	switch c := call.(type) {
	case *api.Send:
		api.DelayFields(f, &c.Delays)
	case *api.Publish:
		f.BoolWithFlag(&c.AllowUnmatched, &c.AllowNoSubscription)
		f.BoolWithFlag(&c.FIFO, &c.DedupPerGroup)
	case *api.Receive:
		all, repeatable := c.ReceiveOptions == api.AllReceiveOptions, c.Attempt != api.DedupHash{}
		f.BoolWithFlag(&all, &repeatable)
		if !f.Writes {
			c.ReceiveOptions = api.ReceiveOptions{AllowNoLock: all, DeadLetterExhausted: all, BatchGroups: all}
		}
		dedupHash(f, repeatable, &c.Attempt)
	case *api.Delete:
		api.ReceiptFields(f, &c.Receipts)
	case *api.ChangeVisibility:
		api.ReceiptFields(f, &c.Receipts)
	}
}

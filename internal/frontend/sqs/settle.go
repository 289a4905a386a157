package sqs

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// settlement is a validated delete or change of visibility.
type settlement struct {
	receiptHandle
	fifo    bool // the queue is a FIFO queue
	deletes bool
	timeout time.Duration // of a change of visibility
}

// hasReceipt is false for the handle of a receive before level 3.
func (s *settlement) hasReceipt() bool { return s.receipt != api.Receipt{} }

// sharesCallWith reports whether one call of the Backend can execute both settlements.
func (s *settlement) sharesCallWith(other *settlement) bool {
	return s.timeout == other.timeout && s.hasReceipt() == other.hasReceipt()
}

// settleCall returns the call that executes the settlements. In a FIFO queue, a handle expires with its visibility timeout.
func settleCall(list ...*settlement) api.Call {
	handles := make([]api.Handle, len(list))
	var receipts []api.Receipt
	for i, s := range list {
		handles[i] = s.handle
		if s.hasReceipt() {
			receipts = append(slices.Grow(receipts, len(list)-i), s.receipt)
		}
	}
	if list[0].deletes {
		anyDelivery := !list[0].fifo && receipts != nil
		return &api.Delete{Handles: handles, Receipts: receipts, RequireLock: list[0].fifo, AnyDelivery: anyDelivery}
	}
	return &api.ChangeVisibility{Handles: handles, Receipts: receipts, RequireLock: list[0].fifo, Lock: list[0].timeout}
}

// outcome converts the Backend's result for the settlement to the result that SQS defines.
func (s *settlement) outcome(refusal *api.Error, inBatch bool) error {
	switch {
	case refusal == nil:
		return nil
	case !refusal.Is(api.ErrHandleInvalid):
		return refusal
	case refusal.Equal(api.ErrHandleUndone):
		return invalidParameter.With("The receipt handle has expired: it is from before a forced failover to the other site. " +
			"The message may be delivered again.")
	case refusal.Equal(api.ErrLockExpired), refusal.Equal(api.ErrRedelivered) && s.fifo:
		return invalidParameter.With("The receipt handle has expired: the message is no longer in flight with it.")
	case refusal.Equal(api.ErrRedelivered), s.deletes && s.hasReceipt(): // another consumer has the message, or the delete is a repeat
		return nil
	case s.deletes:
		return invalidHandle.With("The visibility timeout has ended, or the message is already deleted.")
	case refusal.Equal(api.ErrMessageGone) && inBatch:
		return invalidHandle.With("The message of this receipt handle was deleted or dead-lettered.")
	}
	return invalidParameter.With("The message is no longer in flight with this receipt handle: it was deleted, dead-lettered or received again.")
}

// settlementInput is the input of a single action, or of an entry of a batch, without the queue and the id.
type settlementInput interface {
	validate(call, *queue) (*settlement, error)
}

type deletion struct{ ReceiptHandle string }

func (in deletion) validate(c call, q *queue) (*settlement, error) {
	handle, err := c.parseReceiptHandle(q.ID, in.ReceiptHandle)
	return &settlement{receiptHandle: handle, fifo: q.Attributes.Groups.FIFO, deletes: true}, err
}

type visibilityChange struct {
	ReceiptHandle     string
	VisibilityTimeout *int64
}

func (in visibilityChange) validate(c call, q *queue) (*settlement, error) {
	if in.VisibilityTimeout == nil {
		return nil, missing("VisibilityTimeout")
	}
	if err := inRange("VisibilityTimeout", in.VisibilityTimeout, visibilityRange); err != nil {
		return nil, err
	}
	handle, err := c.parseReceiptHandle(q.ID, in.ReceiptHandle)
	if err != nil {
		return nil, err
	}
	if left := max(0, visibilityRange.Max-(c.Now().Unix()-handle.received)); handle.received != 0 && *in.VisibilityTimeout > left {
		return nil, invalidParameter.With("A message can be hidden for at most %d seconds after its receive, so VisibilityTimeout must be at most %d now.",
			visibilityRange.Max, left)
	}
	return &settlement{receiptHandle: handle, fifo: q.Attributes.Groups.FIFO, timeout: time.Duration(*in.VisibilityTimeout) * time.Second}, nil
}

func (c call) settle(url string, in settlementInput) error {
	q, err := c.queueAt(url)
	if err != nil {
		return err
	}
	s, err := in.validate(c, q)
	if err != nil {
		return err
	}
	return c.Start(c.Backend(), q.target, settleCall(s), func(reply *api.Reply) error { return s.outcome(reply.Errors[0], false) })
}

// settleBatch executes a batch of settlements, and returns the outcome of each entry.
func settleBatch[E interface {
	batchEntry
	settlementInput
}](c call, url string, entries []E) (*batch, error) {
	q, err := c.queueAt(url)
	if err != nil {
		return nil, err
	}
	b, err := newBatch(entries)
	if err != nil {
		return nil, err
	}
	list := make([]*settlement, len(entries))
	for i, e := range entries {
		list[i], b.errors[i] = e.validate(c, q)
	}
	return b, b.runGroups(func(i, k int) bool { return list[i].sharesCallWith(list[k]) }, func(group []int) error {
		reply, err := c.StartAndWait(c.Backend(), q.target, settleCall(api.Pick(list, group)...))
		if err != nil {
			return err
		}
		for k, i := range group {
			b.errors[i] = list[i].outcome(reply.Errors[k], true)
		}
		return nil
	})
}

type deleteInput struct {
	queueInput
	deletion
}

func (c call) deleteMessage(in *deleteInput) error { return c.settle(in.QueueURL, &in.deletion) }

type deleteEntry struct {
	entryID
	deletion
}

type deleteBatchInput struct {
	queueInput
	Entries []deleteEntry `query:"DeleteMessageBatchRequestEntry"`
}

func (c call) deleteMessageBatch(in *deleteBatchInput) error {
	b, err := settleBatch(c, in.QueueURL, in.Entries)
	if err != nil {
		return err
	}
	c.Result = &struct {
		Successful []entryID     `query:"DeleteMessageBatchResultEntry"`
		Failed     []failedEntry `json:",omitempty" query:"BatchResultErrorEntry"`
	}{b.successful(), b.failed(c)}
	return nil
}

type changeVisibilityInput struct {
	queueInput
	visibilityChange
}

func (c call) changeMessageVisibility(in *changeVisibilityInput) error {
	return c.settle(in.QueueURL, &in.visibilityChange)
}

type changeVisibilityEntry struct {
	entryID
	visibilityChange
}

type changeVisibilityBatchInput struct {
	queueInput
	Entries []changeVisibilityEntry `query:"ChangeMessageVisibilityBatchRequestEntry"`
}

func (c call) changeMessageVisibilityBatch(in *changeVisibilityBatchInput) error {
	b, err := settleBatch(c, in.QueueURL, in.Entries)
	if err != nil {
		return err
	}
	c.Result = &struct {
		Successful []entryID     `query:"ChangeMessageVisibilityBatchResultEntry"`
		Failed     []failedEntry `json:",omitempty" query:"BatchResultErrorEntry"`
	}{b.successful(), b.failed(c)}
	return nil
}

package sqs

import (
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// settlement is a validated delete or change of visibility.
type settlement struct {
	receiptHandle
	deletes bool
	timeout time.Duration // of a change of visibility
}

// sharesCallWith reports whether one call of the Backend can execute both settlements.
func (s *settlement) sharesCallWith(other *settlement) bool {
	return s.timeout == other.timeout && s.outlivesLock() == other.outlivesLock()
}

// settleCall returns the call that executes the settlements.
func settleCall(list ...*settlement) api.Call {
	var handles []api.Handle
	var receipts []api.Receipt
	for _, s := range list {
		handles = append(handles, s.handle)
		if s.outlivesLock() {
			receipts = append(receipts, s.receipt)
		}
	}
	if list[0].deletes {
		return &api.Delete{Handles: handles, Receipts: receipts}
	}
	return &api.ChangeVisibility{Handles: handles, Receipts: receipts, Lock: list[0].timeout}
}

// outcome converts the Backend's result for the settlement to the result that SQS defines.
func (s *settlement) outcome(refusal *api.Error) error {
	switch {
	case refusal == nil:
		return nil
	case !errors.Is(refusal, api.ErrHandleInvalid):
		return refusal
	case !s.deletes:
		return invalidParameter.with("The message is no longer in flight with this receipt handle: it was deleted, dead-lettered or received again.")
	case s.outlivesLock(): // the message is gone, or another consumer has it
		return nil
	}
	return invalidHandle.with("The visibility timeout has ended, or the message is already deleted. Such deletes succeed for messages " +
		"that are received after the upgrade of the cluster is finalized.")
}

// settlementInput is the input of a single action, or of an entry of a batch, without the queue and the id.
type settlementInput interface {
	validate(*call, *queue) (*settlement, error)
}

type deletion struct{ ReceiptHandle string }

func (in deletion) validate(c *call, q *queue) (*settlement, error) {
	handle, err := c.parseReceiptHandle(q.ID, in.ReceiptHandle)
	return &settlement{receiptHandle: handle, deletes: true}, err
}

type visibilityChange struct {
	ReceiptHandle     string
	VisibilityTimeout *int64
}

func (in visibilityChange) validate(c *call, q *queue) (*settlement, error) {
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
	if left := max(0, visibilityRange.Max-(c.now().Unix()-handle.received)); *in.VisibilityTimeout > left {
		return nil, invalidParameter.with("A message can be hidden for at most %d seconds after its receive, so VisibilityTimeout must be at most %d now.",
			visibilityRange.Max, left)
	}
	return &settlement{receiptHandle: handle, timeout: time.Duration(*in.VisibilityTimeout) * time.Second}, nil
}

func (c *call) settle(url string, in settlementInput) error {
	q, err := c.queueAt(url)
	if err != nil {
		return err
	}
	s, err := in.validate(c, q)
	if err != nil {
		return err
	}
	return c.Start(c.backend(), q.target, settleCall(s), func(reply *api.Reply) error { return s.outcome(reply.Errors[0]) })
}

// settleBatch executes a batch of settlements, and returns the outcome of each entry.
func settleBatch[E interface {
	batchEntry
	settlementInput
}](c *call, url string, entries []E) (*batch, error) {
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
		reply, err := c.StartAndWait(c.backend(), q.target, settleCall(pick(list, group)...))
		if err != nil {
			return err
		}
		for k, i := range group {
			b.errors[i] = list[i].outcome(reply.Errors[k])
		}
		return nil
	})
}

type deleteInput struct {
	queueInput
	deletion
}

func (c *call) deleteMessage(in *deleteInput) error { return c.settle(in.QueueURL, &in.deletion) }

type deleteEntry struct {
	entryID
	deletion
}

type deleteBatchInput struct {
	queueInput
	Entries []deleteEntry `query:"DeleteMessageBatchRequestEntry"`
}

func (c *call) deleteMessageBatch(in *deleteBatchInput) error {
	b, err := settleBatch(c, in.QueueURL, in.Entries)
	if err != nil {
		return err
	}
	c.result = &struct {
		Successful []entryID     `query:"DeleteMessageBatchResultEntry"`
		Failed     []failedEntry `query:"BatchResultErrorEntry"`
	}{b.successful(), b.failed(c)}
	return nil
}

type changeVisibilityInput struct {
	queueInput
	visibilityChange
}

func (c *call) changeMessageVisibility(in *changeVisibilityInput) error {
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

func (c *call) changeMessageVisibilityBatch(in *changeVisibilityBatchInput) error {
	b, err := settleBatch(c, in.QueueURL, in.Entries)
	if err != nil {
		return err
	}
	c.result = &struct {
		Successful []entryID     `query:"ChangeMessageVisibilityBatchResultEntry"`
		Failed     []failedEntry `query:"BatchResultErrorEntry"`
	}{b.successful(), b.failed(c)}
	return nil
}

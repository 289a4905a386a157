package sqs

import (
	"errors"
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

// outlivesLock reports whether the handle can be used after its visibility timeout has ended.
func (s *settlement) outlivesLock() bool { return !s.fifo && s.receipt != api.Receipt{} }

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
	case api.IsHandleUndone(refusal):
		return errHandleUndone
	case s.fifo:
		return errHandleExpired
	case !s.deletes:
		return invalidParameter.With("The message is no longer in flight with this receipt handle: it was deleted, dead-lettered or received again.")
	case s.outlivesLock(): // the message is gone, or another consumer has it
		return nil
	}
	return invalidHandle.With("The visibility timeout has ended, or the message is already deleted. Such deletes succeed for messages " +
		"that are received after the upgrade of the cluster is finalized.")
}

var errHandleExpired = invalidParameter.With("The receipt handle has expired: the message is no longer in flight with it.")

var errHandleUndone = invalidParameter.With("The receipt handle has expired: it is from before a forced failover to the other site. " +
	"The message may be delivered again.")

// runSettlements executes settlements that can share a call, and returns the outcome of each.
func (c call) runSettlements(q *queue, list []*settlement) ([]error, error) {
	reply, err := c.StartAndWait(c.Backend(), q.target, settleCall(list...))
	if err != nil {
		return nil, err
	}
	outcomes := make([]error, len(list))
	for i, s := range list {
		outcomes[i] = s.outcome(reply.Errors[i])
	}
	if list[0].deletes && slices.Contains(outcomes, error(errHandleExpired)) {
		return outcomes, c.acceptRepeatedDeletes(q, list, outcomes)
	}
	return outcomes, nil
}

// acceptRepeatedDeletes removes errHandleExpired from the outcomes of the deletes whose messages do not wait for another receive. SQS
// refuses a late delete in a FIFO queue, but accepts a repeated delete, and the Backend reports both as an invalid handle. Ending the
// locks by receipt tells them apart: it has no effect on a lock that has ended, and succeeds only if the message is waiting.
func (c call) acceptRepeatedDeletes(q *queue, list []*settlement, outcomes []error) error {
	var refused []int
	probe := new(api.ChangeVisibility)
	for i, s := range list {
		if outcomes[i] == errHandleExpired {
			refused, probe.Handles, probe.Receipts = append(refused, i), append(probe.Handles, s.handle), append(probe.Receipts, s.receipt)
		}
	}
	reply, err := c.StartAndWait(c.Backend(), q.target, probe)
	if err != nil {
		return err
	}
	for k, i := range refused {
		switch refusal := reply.Errors[k]; {
		case api.IsHandleUndone(refusal):
			outcomes[i] = errHandleUndone
		case refusal != nil:
			outcomes[i] = nil
		}
	}
	return nil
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
	if s.fifo && s.deletes { // it may need two calls
		outcomes, err := c.runSettlements(q, []*settlement{s})
		if err != nil {
			return err
		}
		return outcomes[0]
	}
	return c.Start(c.Backend(), q.target, settleCall(s), func(reply *api.Reply) error { return s.outcome(reply.Errors[0]) })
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
		outcomes, err := c.runSettlements(q, pick(list, group))
		if err != nil {
			return err
		}
		for k, i := range group {
			b.errors[i] = outcomes[k]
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
		Failed     []failedEntry `query:"BatchResultErrorEntry"`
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
		Failed     []failedEntry `query:"BatchResultErrorEntry"`
	}{b.successful(), b.failed(c)}
	return nil
}

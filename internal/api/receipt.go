package api

import "github.com/opencmq/cmq/internal/base/codec"

// Receipt identifies the message of a delivery independently of its lock. A Handle is valid only while the lock is held. With the
// Receipt as well, a consumer can still delete the message, or lock it again, after the lock has ended.
type Receipt struct {
	Lane  int64 // the message's position in its shard
	Seq   uint64
	First int64 // the shard's time at the first delivery; it tells the message from a rewound one, or another in the same position
	Count int   // deliveries including this one
}

// The outcomes of a handle with a Receipt, if nothing was changed. They are forms of ErrHandleInvalid, which a handle without a
// Receipt gets in all these cases. Compare them with Error.Equal.
var (
	// ErrLockExpired means that the lock has ended and the message was not deleted.
	ErrLockExpired = ErrHandleInvalid.Variant("lock_expired", Fixed("the visibility timeout has ended"))
	// ErrRedelivered means that the lock has ended and the message was delivered again.
	ErrRedelivered = ErrHandleInvalid.Variant("redelivered", Fixed("the message was received again"))
	// ErrMessageGone means that the message was deleted, dead-lettered or discarded. A Delete with neither AnyDelivery
	// nor RequireLock also gets it while a later delivery holds the lock.
	ErrMessageGone = ErrHandleInvalid.Variant("message_gone", Fixed("the message is already gone"))
	// ErrHandleUndone means that a forced failover may have undone the delivery. Its message may never have reached this site, and can
	// still be delivered or restored.
	ErrHandleUndone = ErrHandleInvalid.Variant("handle_undone", Fixed("receipt handle is from before a forced failover"))
)

// RequireLockIn returns a pointer to the call's RequireLock, or nil if its kind has none.
func RequireLockIn(call Call) *bool {
	switch c := call.(type) {
	case *Delete:
		return &c.RequireLock
	case *ChangeVisibility:
		return &c.RequireLock
	}
	return nil
}

// Fields encodes or decodes the receipt. Log entries, replies between nodes and SQS's receipt handles use this format.
func (r *Receipt) Fields(f *codec.Form) {
	codec.Int(f, &r.Lane)
	codec.Uint(f, &r.Seq)
	codec.Int(f, &r.First)
	codec.Int(f, &r.Count)
}

// ReceiptFields encodes or decodes a list of receipts.
func ReceiptFields(f *codec.Form, list *[]Receipt) {
	for i := range codec.List(f, list, 4) {
		(*list)[i].Fields(f)
	}
}

// ReceiptsIn returns the receipts of a call: an empty list, or one item for each handle.
func ReceiptsIn(call Call) []Receipt {
	switch c := call.(type) {
	case *Delete:
		return c.Receipts
	case *ChangeVisibility:
		return c.Receipts
	}
	return nil
}

// SelectHandles returns a copy of the request that has only the handles, and their receipts, with these indexes.
func (r Request) SelectHandles(indexes []int) Request {
	r = r.WithHandles(Pick(*HandlesIn(r.Call), indexes))
	switch c := r.Call.(type) {
	case *Delete:
		c.Receipts = Pick(c.Receipts, indexes)
	case *ChangeVisibility:
		c.Receipts = Pick(c.Receipts, indexes)
	}
	return r
}

// Pick returns the items with these indexes, or nil if the list is empty.
func Pick[T any](list []T, indexes []int) []T {
	if len(list) == 0 {
		return nil
	}
	picked := make([]T, len(indexes))
	for k, i := range indexes {
		if i < len(list) {
			picked[k] = list[i]
		}
	}
	return picked
}

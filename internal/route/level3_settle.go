package route

import (
	"cmp"
	"context"

	"github.com/opencmq/cmq/internal/api"
)

// settleAtLevel3 executes a call with RequireLock while a leader or a mirror may run release 0.3.0, which lacks that field. The call is
// sent without its receipts. For each refused handle, ending its lock by receipt gives the outcome: that changes nothing once the lock
// has ended, and succeeds only if the message waits for its next delivery.
func (r *Router) settleAtLevel3(ctx context.Context, by api.Caller, owner, name string, op api.Call) (*api.Reply, error) {
	ask := func(call api.Call) (*api.Reply, error) {
		return api.Await(ctx, func(done func(*api.Reply, error)) api.Pending { return r.Start(by, owner, name, call, done) })
	}
	if !api.WellFormed(op) {
		return nil, api.ErrParameters
	}
	handles, receipts := *api.HandlesIn(op), api.ReceiptsIn(op)
	var plain api.Call = &api.Delete{Handles: handles}
	if change, ok := op.(*api.ChangeVisibility); ok {
		plain = &api.ChangeVisibility{Handles: handles, Lock: change.Lock}
	}
	reply, err := ask(plain)
	if err != nil {
		return nil, err
	}
	var refused []int
	for i := range receipts {
		if reply.Errors[i].Equal(api.ErrHandleInvalid) {
			refused = append(refused, i)
		}
	}
	if len(refused) == 0 {
		return reply, nil
	}
	unlock := api.Request{Call: &api.ChangeVisibility{Handles: handles, Receipts: receipts}}
	outcomes, err := ask(unlock.SelectHandles(refused).Call)
	if err != nil {
		return nil, api.AfterChange(err)
	}
	for k, i := range refused {
		reply.Errors[i] = cmp.Or(outcomes.Errors[k], api.ErrLockExpired)
	}
	return reply, nil
}

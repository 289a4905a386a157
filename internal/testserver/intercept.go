package testserver

import (
	"cmp"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend"
)

// interceptor applies the counted faults to the requests of all protocols, and records their delays. The node's own transfers and push
// deliveries bypass it.
type interceptor struct {
	faults *faults
	delays *delays
	next   frontend.Unguarded
}

// errDroppedAck is the error that a real node returns if it loses contact with a leader that may have stored the messages.
var errDroppedAck = fmt.Errorf("the injected fault %s: %w", adminapi.FaultDropAck, api.ErrUnknownOutcome)

// Start implements frontend.Messages.
func (x interceptor) Start(caller api.Caller, owner, name string, call api.Call, done func(*api.Reply, error)) api.Pending {
	if mayThrottle(call) && x.faults.take(adminapi.FaultThrottle, name) != nil {
		done(nil, api.ErrThrottled)
		return api.Answered{}
	}
	switch call := call.(type) {
	case *api.Send, *api.Publish, *api.Prepare:
		delays := x.delaysOf(owner, name, call)
		return x.next.Start(caller, owner, name, call, func(reply *api.Reply, err error) {
			if err == nil {
				x.delays.add(delays)
			}
			if err == nil && x.faults.take(adminapi.FaultDropAck, name) != nil {
				reply, err = nil, errDroppedAck
			}
			done(reply, err)
		})
	case *api.Receive:
		return x.next.Start(caller, owner, name, call, func(reply *api.Reply, err error) {
			if reply != nil {
				x.faults.noteRepeats(owner, name, reply.Messages)
			}
			done(reply, err)
		})
	case *api.Delete:
		return x.delete(caller, owner, name, call, done)
	}
	return x.next.Start(caller, owner, name, call, done)
}

// delaysOf returns the delay of each message of a Send, and nil for other calls.
func (x interceptor) delaysOf(owner, name string, call api.Call) (all []time.Duration) {
	send, isSend := call.(*api.Send)
	queue := x.next.KnownQueue(owner, name)
	if !isSend || queue == nil {
		return nil
	}
	for i := range send.Bodies {
		all = append(all, cmp.Or(send.DelayOf(i), queue.Attributes.Delay))
	}
	return all
}

// mayThrottle reports whether the fault throttle applies to a call. It excludes the auxiliary calls of SDKs and front ends,
// so that each request of the application uses one count.
func mayThrottle(call api.Call) bool {
	switch call.(type) {
	case *api.Send, *api.Publish, *api.Prepare, *api.Receive, *api.Delete, *api.ChangeVisibility:
		return true
	}
	return false
}

// delete applies the fault deliver-twice: it unlocks the affected messages instead of deleting them, and deletes the others.
func (x interceptor) delete(caller api.Caller, owner, name string, call *api.Delete, done func(*api.Reply, error)) api.Pending {
	var unlocked, deleted part
	var taken []*adminapi.Fault
	for i, handle := range call.Handles {
		var fault *adminapi.Fault
		if !x.faults.forgetRepeat(owner, name, handle) {
			fault = x.faults.take(adminapi.FaultDeliverTwice, name)
		}
		if fault == nil {
			deleted.add(call, i)
		} else {
			unlocked.add(call, i)
			taken = append(taken, fault)
		}
	}
	if len(taken) == 0 {
		return x.next.Start(caller, owner, name, call, done)
	}
	unlock := &api.ChangeVisibility{Handles: unlocked.handles, Receipts: unlocked.receipts, RequireLock: call.RequireLock}
	return x.next.Start(caller, owner, name, unlock, func(reply *api.Reply, err error) {
		for i, fault := range taken {
			if err != nil || reply.Errors[i] != nil { // the fault did not happen, and the real delete gives the answer
				x.faults.giveBack(fault)
				deleted.add(call, unlocked.positions[i])
			}
		}
		answer := &api.Reply{Errors: make([]*api.Error, len(call.Handles))}
		if len(deleted.handles) == 0 {
			done(answer, nil)
			return
		}
		rest := new(*call)
		rest.Handles, rest.Receipts = deleted.handles, deleted.receipts
		x.next.Start(caller, owner, name, rest, func(reply *api.Reply, err error) {
			if err != nil {
				done(nil, err)
				return
			}
			for i, position := range deleted.positions {
				answer.Errors[position] = reply.Errors[i]
			}
			done(answer, nil)
		})
	})
}

// part is a selection of the handles of a Delete.
type part struct {
	positions []int
	handles   []api.Handle
	receipts  []api.Receipt
}

func (p *part) add(call *api.Delete, position int) {
	p.positions = append(p.positions, position)
	p.handles = append(p.handles, call.Handles[position])
	if len(call.Receipts) > 0 {
		p.receipts = append(p.receipts, call.Receipts[position])
	}
}

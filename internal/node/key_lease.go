package node

import "github.com/opencmq/cmq/internal/api"

// A node without a lease sends its clients away, but only at its next periodic check. The methods here read the clock
// for each request, so that a process which was paused beyond its lease neither stores nor returns a message.

// Start implements frontend.Messages.
func (u frontendRouter) Start(by api.Caller, owner, name string, call api.Call, done func(*api.Reply, error)) api.Pending {
	if !u.admits(call) {
		done(nil, api.ErrNoContact)
		return api.Answered{}
	}
	if returnsMessages(call) {
		done = u.withheldWithoutLease(done, func(release api.Call, done func(*api.Reply, error)) {
			u.Router.Start(by, owner, name, release, done)
		})
	}
	return u.Router.Start(by, owner, name, call, done)
}

// StartForAgent implements frontend.Agents.
func (u frontendRouter) StartForAgent(
	by api.Caller, owner, agent string, id api.SubscriptionID, call api.Call, done func(*api.Reply, error),
) api.Pending {
	if !u.admits(call) {
		done(nil, api.ErrNoContact)
		return api.Answered{}
	}
	if returnsMessages(call) {
		done = u.withheldWithoutLease(done, func(release api.Call, done func(*api.Reply, error)) {
			u.Router.StartForAgent(by, owner, agent, id, release, done)
		})
	}
	return u.Router.StartForAgent(by, owner, agent, id, call, done)
}

// admits always admits a release, with which the front ends undo the receives that they could not deliver.
func (u frontendRouter) admits(call api.Call) bool {
	return call.Kind() == api.KindRelease || u.contact.Admits()
}

func returnsMessages(call api.Call) bool {
	switch call.(type) {
	case *api.Receive, *api.Peek, *api.Queries, *api.ListPrepared:
		return true
	}
	return false
}

// withheldWithoutLease wraps done. Messages that arrive while the node has no lease are released with put instead.
func (u frontendRouter) withheldWithoutLease(
	done func(*api.Reply, error), put func(api.Call, func(*api.Reply, error)),
) func(*api.Reply, error) {
	return func(reply *api.Reply, err error) {
		if err == nil && !u.contact.HasLease() {
			api.ReleaseDeliveries(reply.Deliveries(), put, func(error) {}) // at worst, their visibility timeout ends
			reply, err = nil, api.ErrNoContact
		}
		u.interrupted.observe(err)
		done(reply, err)
	}
}

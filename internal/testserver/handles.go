package testserver

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// distinctHandles makes the receipt handles of a node differ from those of the nodes before it. Each new node issues the same handles
// again, so a consumer that an earlier test has left running could otherwise delete a message of the current test.
type distinctHandles struct {
	frontend.Unguarded
	resets int
}

// Start implements frontend.Messages.
func (x distinctHandles) Start(caller api.Caller, owner, name string, call api.Call, done func(*api.Reply, error)) api.Pending {
	offset := api.QueueID(x.resets) << 20 // handles are converted as if each reset had used up a million queue ids
	if outward := api.HandlesIn(call); outward != nil {
		inward := make([]api.Handle, len(*outward))
		for i, h := range *outward {
			inward[i] = h.Inward(offset)
		}
		call = api.Request{Call: call}.WithHandles(inward).Call
	}
	return x.Unguarded.Start(caller, owner, name, call, func(reply *api.Reply, err error) {
		if reply != nil && len(reply.Messages) > 0 {
			converted := *reply
			converted.Messages = slices.Clone(reply.Messages)
			for i := range converted.Messages {
				if m := &converted.Messages[i]; m.Handle != 0 {
					m.Handle = m.Handle.Outward(offset)
				}
			}
			reply = &converted
		}
		done(reply, err)
	})
}

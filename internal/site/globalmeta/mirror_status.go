package globalmeta

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// MirrorStatusAt asks one site for the status of a placement unit. The role is api.MirrorNone if that site does not have the unit.
func MirrorStatusAt(ctx context.Context, do func(context.Context, api.Request) (*api.Reply, error), unit meta.Unit) (s api.MirrorStatus, err error) {
	reply, err := do(ctx, api.Request{Shard: unit.Shard, Call: &api.MirrorControl{Step: api.MirrorGetStatus, Topic: unit.Topic}})
	switch {
	case err != nil:
		return s, err
	case reply.Err == nil:
		return api.ReadPayload[api.MirrorStatus](reply.Payload)
	case reply.Err.Is(api.ErrQueueNotExist):
		return s, nil
	}
	return s, reply.Err
}

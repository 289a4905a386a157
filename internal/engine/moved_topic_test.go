package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
)

// The other site sends a mirror only to a set that reports the unit as absent.
func TestMovedTopicWithoutSubscriptionsCanBecomeAMirror(t *testing.T) {
	from, to := twoSets(t, 0, nil)
	topic := api.TopicID(99).Shard()
	host := to.step(topic, api.Handover{Step: api.StepPrepareCopy, Epoch: 2})
	from.step(topic, api.Handover{Step: api.StepAllowExport, Epoch: 2, Topic: true})
	next := &api.Export{Epoch: 2, Copy: host.Copy, LaneEnds: host.LaneEnds}
	carry := func() (caughtUp bool) {
		reply := from.do(api.Request{Shard: topic, Call: next})
		require.Nil(t, reply.Err)
		require.Nil(t, to.do(api.Request{Shard: topic, Call: &api.Follow{Changes: reply.Payload}}).Err)
		next = &api.Export{Epoch: 2, Feed: reply.Feed}
		return reply.CaughtUp
	}
	for !carry() {
	}
	from.step(topic, api.Handover{Step: api.StepHandOver, Epoch: 2})
	carry()

	require.Equal(t, broker.Active, to.m.b.Role(topic))
	require.Equal(t, command.AckAbsent, to.m.b.Ack(topic).State)
}

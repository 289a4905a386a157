package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestSlowCommitsAtLightLoadLeaveRoomForABurst(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	var sends outcomes
	req := api.Request{Shard: testShard, Call: &api.Send{Bodies: [][]byte{make([]byte, 10_000)}}}
	for _, count := range []int{1, 1, 1, 1, 1, 40, 1} {
		r.propose()
		r.now += 700
		for range count {
			r.m.Submit(r.now, req, sends.take)
		}
		r.applyHeld()
	}
	r.settle()
	require.Equal(t, outcomes{done: 46}, sends)
}

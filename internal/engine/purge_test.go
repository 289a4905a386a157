package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func (r *rig) changeAttributes(id api.ShardID, change func(*api.ShardAttributes)) {
	a, version, _ := r.m.b.Attributes(id)
	change(&a)
	call := &api.SetShard{Version: version + 1, Attributes: a, Subscriber: r.m.b.Subscriber(id)}
	require.Nil(r.t, r.do(api.Request{Shard: id, Call: call}).Err)
}

func TestPendingDeferredPurgeDeletesNothing(t *testing.T) {
	r, log := countingRig(t)
	r.do(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("later")}}})
	r.changeAttributes(testShard, func(a *api.ShardAttributes) { a.PurgedBefore = r.m.now + time.Minute.Milliseconds() })
	require.Len(t, r.do(api.Request{Call: &api.Receive{Max: 1}}).Messages, 1)
	require.Contains(t, log.String(), "purge the queue again")
}

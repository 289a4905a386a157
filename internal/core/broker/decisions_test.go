package broker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytesOfRememberedDecisions(t *testing.T) {
	r := newGroupRigAt(t, api.Level10, func(a *api.ShardAttributes) {
		a.Transaction = api.TransactionPolicy{On: true, FirstQueryInterval: time.Second, MaxQueryCount: 1}
	})
	r.do(&api.Prepare{Bodies: bodies(3)})
	decide := &api.Decide{Remember: true}
	for i, p := range r.b.ListPrepared(groupShard, 0, 0, false, 3) {
		decide.Decisions = append(decide.Decisions, api.Decision{ID: p.ID, Commit: i > 0})
	}
	r.do(decide)
	golden.Bytes(t, "image of a shard with remembered decisions", api.FeatureTransactionOutcomes, r.b.Encode())
	r.restore()
	want := []*api.Error{api.ErrAlreadyRolledBack, api.ErrAlreadyCommitted, api.ErrAlreadyCommitted}
	require.Equal(t, want, r.do(decide).Errors)
}

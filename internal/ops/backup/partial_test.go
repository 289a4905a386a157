package backup

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/raft/transport"
)

// lostSets is a fakeCluster that also has the empty sets 1 and 2. The listed sets do not answer.
type lostSets []api.SetID

func (lostSets) Cluster(ctx context.Context) (*Cluster, error) {
	c, err := fakeCluster{}.Cluster(ctx)
	c.Sets = append(c.Sets, 1, 2)
	return c, err
}

func (l lostSets) Ask(ctx context.Context, id api.SetID, q *api.AskReplica) ([]byte, error) {
	if slices.Contains(l, id) {
		return nil, ErrBusy
	}
	m, err := transport.Decode(q.Message)
	if err != nil || id == api.ControllerSet {
		return fakeCluster{index: 11}.Ask(ctx, id, q)
	}
	a := &fetch.Response{ID: m.Request.ID, Kind: m.Request.Kind, Verdict: fetch.Found, Index: 2, Term: 1, Commit: 2}
	return transport.Encode(&set.Message{Response: a}), nil
}

func TestPartialGenerationsDisplaceNoCompleteOne(t *testing.T) {
	inEachDestination(t, func(t *testing.T, p Destination) {
		ctx := t.Context()
		run := func(keep int, lost ...api.SetID) (kept []int) {
			began := time.Now()
			r, err := Create(ctx, lostSets(lost), p, Options{Keep: keep, Partial: true})
			require.NoError(t, err)
			require.Equal(t, lost, r.MissingSets)
			require.Less(t, time.Since(began), 2*responseTimeout)
			generations, _, err := List(ctx, p)
			require.NoError(t, err)
			for _, m := range generations {
				v, err := Verify(ctx, p, m.Generation)
				require.NoError(t, err)
				require.Empty(t, v.Damage)
				require.Equal(t, m.partial(), v.Err() != nil)
				kept = append(kept, m.Generation)
			}
			return kept
		}
		require.Equal(t, []int{1}, run(2, 1))
		_, err := Read(ctx, p, Newest)
		require.ErrorContains(t, err, "has only partial generations")
		require.Equal(t, []int{2}, run(2))
		require.Equal(t, []int{2, 3}, run(2))
		require.Equal(t, []int{2, 3, 4}, run(1, 1))
		require.Equal(t, []int{2, 3, 5}, run(1, 1))
		require.Equal(t, []int{2, 3, 5, 6}, run(1, 1, 2), "5 has the newest copy of set 2")
		newest, err := Read(ctx, p, Newest)
		require.NoError(t, err)
		require.Equal(t, 3, newest.Generation)
		require.Len(t, objectNames(t, p, "generations/"), 2, "what release 0.5.0 reads")
		require.Equal(t, []int{3, 7}, run(2))
		require.Empty(t, objectNames(t, p, "after-"))

		_, err = Create(ctx, lostSets{api.ControllerSet}, p, Options{Partial: true})
		require.ErrorIs(t, err, ErrBusy)
	})
}

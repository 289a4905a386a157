package set

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
)

func TestEntrySizeFollowsTheLinksToAMajority(t *testing.T) {
	const narrow, fast = 30_000, 64 << 20
	for name, row := range map[string]struct {
		followers []int
		want      int
	}{
		"no follower":              {nil, maxEntryBytes},
		"the only link is narrow":  {[]int{narrow}, narrow},
		"one of two is narrow":     {[]int{narrow, fast}, maxEntryBytes},
		"the other one is down":    {[]int{narrow, 0}, narrow},
		"two of four are narrow":   {[]int{narrow, fast, narrow, fast}, maxEntryBytes},
		"three of four are narrow": {[]int{narrow, fast, narrow, narrow}, narrow},
	} {
		r := &Replica{id: 1, conf: &raftpb.ConfState{Voters: []uint64{1, 2, 3, 4, 5}[:1+len(row.followers)]}}
		r.cfg.SendWindow = func(id api.NodeID) int { return row.followers[id-2] }
		require.Equal(t, row.want, r.EntryLimit(1<<20), name)
	}
}

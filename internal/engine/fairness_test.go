package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/queue"
)

func withRetryDelay(a *api.ShardAttributes) { a.Backoff.Delay = 15 * time.Minute }

func asTenant(tenant string) func(string) api.MessageKeys {
	return func(string) api.MessageKeys { return api.MessageKeys{GroupID: tenant} }
}

// sendBehindRetries gives the tenants "retrying" and "flood" a backlog. The first also has 50 waiting retries.
func (r *rig) sendBehindRetries() {
	r.do(keyedSend(0, 100, "retrying", asTenant("retrying")))
	for _, m := range r.receive(50) {
		r.do(api.Request{Call: &api.ChangeVisibility{Handles: []api.Handle{m.Handle}}})
	}
	r.do(keyedSend(0, 50, "flood", asTenant("flood")))
}

func TestFairnessBeginsWhenTheSetAndBothSitesHaveItsLevel(t *testing.T) {
	for _, setFirst := range []bool{true, false} {
		r := newRig(t)
		shared := api.FeatureFairness - 1
		r.m.cfg.SharedLevel = func() api.SharedLevel { return shared }
		raises := map[bool]func(){
			true:  func() { r.do(api.Request{Call: &api.RaiseLevel{Level: api.SetLevel(api.FeatureFairness)}}) },
			false: func() { shared = api.FeatureFairness },
		}
		r.open(withRetryDelay)
		r.sendBehindRetries()
		raises[setFirst]()
		require.NotContains(t, bodies(r.receive(4)), "retrying")
		raises[!setFirst]()
		require.Contains(t, bodies(r.receive(2)), "retrying")
	}
}

func TestMirrorServesTheSameGroupsAsTheActiveShard(t *testing.T) {
	p := twoSites(t, api.SiteAsync, withRetryDelay)
	p.a.sendBehindRetries()
	p.a.send("ungrouped", "ungrouped", "ungrouped")
	require.Subset(t, bodies(p.a.receive(10)), []string{"retrying", "flood", "ungrouped"})
	p.pass(time.Second)
	p.a.receive(10)
	p.pass(time.Second)
	require.Equal(t, p.a.shardSnapshot(), p.b.shardSnapshot())
}

func (r *rig) shardSnapshot() (snapshot []byte) {
	err := broker.WalkSnapshot(r.set, [][]byte{r.m.b.Encode()}, func(id api.ShardID, s *queue.Shard) error {
		if !id.Internal() {
			snapshot = s.AppendSnapshot(snapshot)
		}
		return nil
	})
	require.NoError(r.t, err)
	require.NotEmpty(r.t, snapshot)
	return snapshot
}

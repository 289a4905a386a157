package failover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/site/witness"
)

func TestFence(t *testing.T) {
	const now = time.Minute
	record := func(revision uint64, change func(*api.Sites)) *api.Sites {
		s := &api.Sites{Revision: revision, Other: api.Site{Number: 2, Cluster: 2}}
		change(s)
		return s
	}
	staged := func(stage api.WitnessStage) *api.Sites {
		return record(2, func(s *api.Sites) { s.Witness, s.WitnessState = "third:1", api.WitnessState{ID: 7, Stage: stage} })
	}
	plain, standalone := record(1, func(*api.Sites) {}), record(1, func(s *api.Sites) { s.Standalone = true })
	inForce, forced := staged(api.WitnessActive), &api.Switch{SwitchID: 18, To: 2}
	for name, row := range map[string]struct {
		scenario func(*Fence)
		why      FenceReason
	}{
		"it has no table":                  {func(*Fence) {}, Starting},
		"an old table without link":        {func(f *Fence) { f.Observe(&api.Sites{}) }, Starting},
		"no link":                          {func(f *Fence) { f.ObserveCurrent(&api.Sites{}) }, NotFenced},
		"the link is made while it runs":   {func(f *Fence) { f.ObserveCurrent(&api.Sites{}); f.Observe(plain) }, NotFenced},
		"it starts":                        {func(f *Fence) { f.ObserveCurrent(plain) }, AwaitingPeer},
		"it was answered long ago":         {func(f *Fence) { f.ObserveCurrent(plain); f.ApplyPeerLease(PeerResponse{}, 0) }, NotFenced},
		"standalone":                       {func(f *Fence) { f.ObserveCurrent(standalone); f.MarkPeerUnreachable() }, NotFenced},
		"standalone, peer not tried yet":   {func(f *Fence) { f.MarkPeerUnreachable(); f.ObserveCurrent(standalone) }, AwaitingPeer},
		"a lease before a try at the link": {func(f *Fence) { f.ObserveCurrent(inForce); f.ApplyWitnessLease(7, witness.Response{}, now+1) }, NoLease},
		"a lease for a newer record": {func(f *Fence) {
			f.ObserveCurrent(inForce)
			f.MarkPeerUnreachable()
			f.ApplyWitnessLease(7, witness.Response{Count: 1}, now+1)
		}, NoLease},
		"it went back in time": {func(f *Fence) {
			f.ObserveCurrent(record(1, (*api.Sites).SetWentBack))
			f.ApplyPeerLease(PeerResponse{}, now+1)
		}, WentBack},
		"standalone in an old table": {func(f *Fence) {
			f.Observe(standalone)
			f.ObserveCurrent(record(2, func(*api.Sites) {}))
			f.MarkPeerUnreachable()
		}, AwaitingPeer},
		"a voucher":                      {func(f *Fence) { f.ApplyStartupState(StartupState{Sites: *plain}) }, NotFenced},
		"a voucher with news":            {func(f *Fence) { f.ApplyStartupState(StartupState{Sites: *plain, PeerFailover: forced}) }, PeerFailedOver},
		"a voucher from before the link": {func(f *Fence) { f.Observe(plain); f.ApplyStartupState(StartupState{}) }, AwaitingPeer},
		"a voucher is no lease":          {func(f *Fence) { f.Observe(plain); f.ApplyStartupState(StartupState{Sites: *inForce}); f.Observe(plain) }, NoLease},
		"a lease": {func(f *Fence) {
			f.ObserveCurrent(inForce)
			f.MarkPeerUnreachable()
			f.ApplyWitnessLease(7, witness.Response{}, now+1)
		}, NotFenced},
		"one that has just ended": {func(f *Fence) {
			f.ObserveCurrent(inForce)
			f.MarkPeerUnreachable()
			f.ApplyWitnessLease(7, witness.Response{}, now)
		}, NoLease},
		"one of an earlier witness": {func(f *Fence) {
			f.ObserveCurrent(inForce)
			f.MarkPeerUnreachable()
			f.ApplyWitnessLease(6, witness.Response{}, now+1)
		}, NoLease},
		"one of a witness that is leaving": {func(f *Fence) {
			f.ObserveCurrent(staged(api.WitnessLeaving))
			f.MarkPeerUnreachable()
			f.ApplyWitnessLease(7, witness.Response{}, now+1)
		}, NoLease},
		"a refusal": {func(f *Fence) {
			f.ObserveCurrent(inForce)
			f.MarkPeerUnreachable()
			f.ApplyWitnessLease(7, witness.Response{Refusal: "no"}, now+1)
		}, NoLease},
		"a late answer takes nothing back": {func(f *Fence) {
			f.ObserveCurrent(plain)
			f.ApplyPeerLease(PeerResponse{Failover: forced}, 2)
			f.ApplyPeerLease(PeerResponse{}, 1)
		}, PeerFailedOver},
		"the failover is acknowledged": {func(f *Fence) {
			f.ApplyStartupState(StartupState{Sites: *plain, PeerFailover: forced})
			f.Observe(record(2, func(s *api.Sites) { s.FailoverAcked = 18 }))
		}, NotFenced},
		"a late response of a former peer": {func(f *Fence) {
			f.ApplyStartupState(StartupState{Sites: *record(3, func(s *api.Sites) { s.Other = api.Site{Number: 3, Cluster: 3} })})
			f.ApplyPeerLease(PeerResponse{Failover: forced}, now+1)
			f.ObservePeerFailover(forced)
		}, NotFenced},
		"it is of an earlier link": {func(f *Fence) {
			f.ApplyStartupState(StartupState{Sites: *plain, PeerFailover: forced})
			f.Observe(record(3, func(s *api.Sites) { s.Other.Cluster = 3 }))
		}, NotFenced},
	} {
		var f Fence
		row.scenario(&f)
		clock := func() time.Duration {
			require.NotEmpty(t, f.Sites().Witness, "%s: the clock costs time", name)
			return now
		}
		require.Equal(t, row.why, f.Reason(clock), name)
		require.Equal(t, row.why != NotFenced, f.Fenced(logs.Shard(1), clock), name)
		_, vouches := f.StartupState()
		require.False(t, vouches && (row.why == Starting || row.why == AwaitingPeer), name)
	}
}

package membership

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/cluster/bootstrap"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// rejoinBackoff is the minimum time between two attempts to rejoin a recovered cluster. Rejected connections trigger attempts in
// quick succession.
const rejoinBackoff = time.Second

// AdviceHasOldData is reported by a node that returns with its old data to a cluster that was recovered without it.
const AdviceHasOldData = "the cluster was recovered without this node, which has data of its own: stop it, move its data directory " +
	"aside, keep that directory until you are sure that no message is missing, and start the node with an empty data directory"

// NotifyRecoveredWithoutNode is called by the transport when a peer reports that the cluster was recovered without this node.
func (m *Member) NotifyRecoveredWithoutNode() {
	wake.Signal(m.recoveredWithoutNode)
}

// WatchForRecovery rejoins the cluster after it was recovered without this node.
// A node with its own data of a recovered set does not rejoin: it reports that an operator must decide about that data.
func (m *Member) WatchForRecovery(ctx context.Context) {
	var logged string
	for {
		select {
		case <-m.recoveredWithoutNode:
		case <-ctx.Done():
			return
		}
		why, err := m.rejoinRecovered(ctx)
		if err != nil {
			m.cfg.Fail(err)
			return
		}
		m.cfg.Health.Excluded.Set(why)
		if why != "" && why != logged {
			m.cfg.Logger.Error(why)
		}
		logged = why
		clock.Wait(ctx, m.cfg.Clock, rejoinBackoff, nil)
	}
}

// rejoinRecovered makes this node a member of the recovered cluster, or returns the reason why it cannot.
func (m *Member) rejoinRecovered(ctx context.Context) (why string, err error) {
	self := m.bootstrapInfo()
	nodes, _ := m.askSeeds(ctx, nil)
	if to, why := bootstrap.Rejoin(&self, nil, nodes); to == 0 {
		return why, nil // the node has rejoined meanwhile, or the peers disagree
	}
	kept := bootstrap.KeptSets(self.Cluster, nodes)
	if self.VotesOutside(kept) {
		return AdviceHasOldData, nil
	}
	// The replicas are suspended so that their logs cannot grow between the decision and its recording.
	has, ok := m.cfg.Replicas.Suspend(kept)
	defer m.cfg.Replicas.Resume()
	if !ok && self.HasVotingData {
		return "a replica is being repaired; if this lasts, " + AdviceHasOldData, nil
	}
	if !ok {
		return "", nil // the next rejected connection triggers another attempt
	}
	to, why := bootstrap.Rejoin(&self, has, nodes)
	if to == 0 {
		return why, nil
	}
	return "", m.adoptClusterID(to, datadir.FormerCluster{ID: self.Cluster, Ends: has, Kept: kept})
}

// adoptClusterID durably records the ID of the recovered cluster. It then reconnects, which drops the peers that have not adopted
// that ID yet.
func (m *Member) adoptClusterID(to datadir.Number, former datadir.FormerCluster) error {
	err := m.cfg.Identity.Update(func(id *datadir.Identity) bool {
		id.Former = append(id.Former[:len(id.Former):len(id.Former)], former)
		id.ID = to
		return true
	})
	if err != nil {
		return err
	}
	m.cfg.Logger.Info("the cluster was recovered without this node, which joins it again", "id", to.String())
	m.cfg.Network.AnnounceIdentity()
	m.cfg.Network.Transport().SetPeers(nil)
	m.cfg.Network.Connect()
	return nil
}

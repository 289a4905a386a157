package hosting

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/raft/set"
)

// watchLeaders follows the leader changes of a set. It informs the router, cancels the calls to a previous leader that has stopped
// responding, and signals when this node gains or loses the leadership.
func (m *Manager) watchLeaders(h *Replica) {
	known, leads := api.NodeID(0), false
	for {
		changed := h.Host.Changed()
		leader := h.Host.Leader()
		if leader != 0 && leader != known {
			if known != 0 && m.cfg.Network.Peer(known).Suspect() {
				m.cfg.Network.Transport().AbortCalls(known)
			}
			known = leader
			m.cfg.Router.LeaderChanged(h.ID, leader)
		}
		if (leader == m.cfg.Self) != leads {
			leads = !leads
			m.cfg.Events.LeadershipChanged(h.ID, leads)
		}
		select {
		case <-changed:
		case <-h.ctx.Done():
			return
		}
	}
}

// CampaignWherePreferred starts an election in each set that has no leader and whose preferred leader is this node. Call it when a
// peer connects.
func (m *Manager) CampaignWherePreferred() {
	for _, h := range m.cfg.Replicas.All() {
		if m.preferredLeader(h) == m.cfg.Self && h.Host.Leader() == 0 {
			h.campaign()
		}
	}
}

// preferredLeader returns the node that should lead the set: the first of its replicas that is not being drained. It returns 0 if
// there is none.
func (m *Manager) preferredLeader(h *Replica) api.NodeID {
	list := h.replicas
	if s := m.cfg.Meta.Table().Set(h.ID); s != nil {
		list = s.Replicas
	}
	for _, id := range list {
		if !m.cfg.Meta.Table().StateOf(id).Draining {
			return id
		}
	}
	return 0
}

// preferredLeaderInterval is how often leaders check whether to transfer leadership. A restarted preferred leader may have become
// ready.
const preferredLeaderInterval = 10 * time.Second

// RestorePreferredLeaders periodically transfers leaderships to the preferred leaders, until the node stops.
func (m *Manager) RestorePreferredLeaders() {
	for m.cfg.Context.Err() == nil {
		for _, h := range m.cfg.Replicas.All() {
			m.maybeTransferLeadership(h)
		}
		clock.Wait(m.cfg.Context, m.cfg.Clock, preferredLeaderInterval, nil)
	}
}

// maybeTransferLeadership transfers the leadership of a set to its preferred leader, if that node can take it. The controller
// balances leaders by changing the order of a set's replicas.
func (m *Manager) maybeTransferLeadership(h *Replica) {
	if preferred := m.preferredLeader(h); preferred != 0 && preferred != m.cfg.Self && h.Host.Status().Leading {
		h.Host.Exec(func(now set.Now) { h.Raft.PlanTransferTo(now, preferred) })
	}
}

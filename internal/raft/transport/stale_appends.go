package transport

import (
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
)

// terms holds the Raft term of each local replica, as seen in its latest outgoing message.
//
// A leader can queue megabytes of entries for a lagging follower. After an election the follower discards them, and on
// a slow link they would delay the new leader's entries for minutes. So the writer drops the appends of earlier terms.
type terms struct {
	mu    sync.Mutex
	bySet map[api.SetID]uint64
}

// observe records the term of an outgoing message, which may be nil. Requests for a pre-vote, and their answers, do
// not count, because they name a term that may never begin.
func (t *terms) observe(set api.SetID, m *raftpb.Message) {
	if kind := m.GetType(); m.GetTerm() == 0 || kind == raftpb.MsgPreVote || kind == raftpb.MsgPreVoteResp {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.bySet[set] = m.GetTerm()
}

// isStaleAppend reports whether a queued item carries entries from a term that has ended.
func (t *terms) isStaleAppend(it *item) bool {
	if it.msg.Raft.GetType() != raftpb.MsgApp {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return it.msg.Raft.GetTerm() < t.bySet[it.set]
}

package set

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
)

// catchUp determines when a replica that has joined Raft has caught up. Raft does not provide this, because a lagging follower's
// commit index never exceeds its own log. So the replica asks the leader once for the commit index and waits until it has applied
// that index. It then counts as caught up, however far it lags under load, until it needs a repair or a snapshot download.
type catchUp struct {
	done   bool
	target uint64 // the leader's commit index; 0 if not known yet
	task   *fetch.Task
}

// step is called from every Ready.
func (c *catchUp) step(r *Replica) {
	switch {
	case r.rn == nil || r.download != nil:
		r.fetcher.Cancel(c.task)
		*c = catchUp{}
	case c.done:
	case r.leading || c.target != 0 && r.applied >= c.target:
		r.fetcher.Cancel(c.task)
		*c = catchUp{done: true}
	case c.target == 0 && !c.task.Open() && r.leader != 0 && r.appTerm == r.term: // until this term's first entry is applied, the leader may not be serving yet
		c.task = r.fetcher.Add(&fetch.Task{
			Kind: fetch.LogEnd, Urgent: true, Preferred: r.leader,
			OnData: func(_ Now, _ api.NodeID, a *fetch.Response) fetch.Outcome {
				c.target = a.Commit
				return fetch.Complete
			},
		})
	}
}

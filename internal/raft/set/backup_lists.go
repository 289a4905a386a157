package set

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve"
	"github.com/opencmq/cmq/internal/raft/serve/copylist"
)

// pinForBackup answers the Manifest request of a backup. A backup that reads no lists gets a stand-in snapshot, but not
// before the upgrade is finalized: until then, the previous release must be able to restore the backup.
func (r *Replica) pinForBackup(from serve.RequesterID, q *fetch.Request, a *fetch.Response, reply func(Now)) {
	m, parsed := r.machine.(LevelReporter)
	if !parsed || m.Level() < api.FeatureCopyLists || q.Name == copylist.Wanted {
		r.read(from, q, a, reply)
		return
	}
	if x := r.pins[from]; x != nil && x.Awaited && x.Index >= q.Lo {
		r.readDerived(x, q, a, reply)
		return
	}
	r.read(from, q, a, func(now Now) {
		if a.Verdict != fetch.Found {
			reply(now)
			return
		}
		x := r.pins[from]
		x.StandIn, x.Awaited = true, true
		r.readDerived(x, q, a, reply)
	})
}

// readDerived runs serve.Pin.ReadDerived outside the loop. If that fails, for example because the message index is
// damaged, the backup must not get an incomplete list. It loses its pin, and starts again.
func (r *Replica) readDerived(x *serve.Pin, q *fetch.Request, a *fetch.Response, reply func(Now)) {
	var failure error
	r.answering++
	r.jobs = append(r.jobs, &Job{
		Class: Reader, Bytes: fetch.PartBytes,
		run: func() error {
			failure = x.ReadDerived(r.set, r.machine, q, a)
			return nil
		},
		done: func(now Now, _ error) {
			r.answering--
			if failure != nil {
				r.log.Warn("the messages for a backup cannot be listed", "index", x.Index, "err", failure)
				r.pins.Drop(x)
			}
			reply(now)
		},
	})
}

package set

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve"
)

// ErrOldBackupCommand refuses a backup command that is older than the floor. The admin server knows such a command by
// its User-Agent. The leader refuses every command that does not ask for lists, which also covers requests through a
// node of the previous release: that command would parse the snapshot, and could miss messages.
var ErrOldBackupCommand = api.ErrUnsupported("this backup command is too old for the cluster, so no backup was made; "+
	"use cmq %s or later for the backup", api.Level(api.FloorLevel).Release())

// readList runs serve.Pin.ReadList outside the loop. If that fails, for example because the message index is
// damaged, the backup must not get an incomplete list. It loses its pin, and starts again.
func (r *Replica) readList(x *serve.Pin, q *fetch.Request, a *fetch.Response, reply func(Now)) {
	var failure error
	r.answering++
	r.jobs = append(r.jobs, &disk.Job{
		Class: disk.Reader, Bytes: fetch.PartBytes,
		Work: func() error {
			failure = x.ReadList(r.machine, q, a)
			return nil
		},
		Done: func(now Now, _ error) {
			r.answering--
			if failure != nil {
				r.log.Warn("the messages for a backup cannot be listed", "index", x.Index, "err", failure)
				r.pins.Drop(x)
			}
			reply(now)
		},
	})
}

package push

import (
	"runtime"
	"sync"

	"github.com/opencmq/cmq/internal/api"
)

// maxJoined limits the messages of one joined delete. It equals the maximum number of messages of one receive.
const maxJoined = 256

// deleteJoiner combines the deletes of one worker's messages that were delivered at the same moment into one call; see
// api.Joined. A delete waits for no timer, no endpoint and no earlier delete.
type deleteJoiner struct {
	mu   sync.Mutex
	open *joinedDelete // the call that is not sent yet; nil: none
}

// joinedDelete is one call. The attempt with the first handle sends it.
type joinedDelete struct {
	by      api.Caller   // has the result of the attempts, which must be equal
	handles []api.Handle // changes only while the call is deleteJoiner.open

	done  chan struct{} // closed when reply and err are set
	reply *api.Reply
	err   error
}

// do executes a delete with one handle, and returns the reply for that handle. call sends a request to the shard.
func (j *deleteJoiner) do(req api.Request, call func(api.Request) (*api.Reply, error)) (*api.Reply, error) {
	d, i := j.add(req.By, req.Call.(*api.Delete).Handles[0])
	if i == 0 {
		runtime.Gosched() // the attempts whose responses have already arrived run first, and add their handles
		j.seal(d)
		req.Call = &api.Delete{Handles: d.handles, Joined: len(d.handles) > 1}
		d.reply, d.err = call(req)
		close(d.done)
	}
	<-d.done
	if d.err != nil || len(d.reply.Errors) != len(d.handles) {
		return d.reply, d.err
	}
	return &api.Reply{Errors: d.reply.Errors[i : i+1]}, nil
}

// add adds a handle to the open call or to a new one, and returns that call and the handle's index.
func (j *deleteJoiner) add(by api.Caller, h api.Handle) (*joinedDelete, int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.open == nil || j.open.by != by || len(j.open.handles) == maxJoined {
		j.open = &joinedDelete{by: by, done: make(chan struct{})}
	}
	j.open.handles = append(j.open.handles, h)
	return j.open, len(j.open.handles) - 1
}

// seal makes sure that no more handles are added to the call.
func (j *deleteJoiner) seal(d *joinedDelete) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.open == d {
		j.open = nil
	}
}

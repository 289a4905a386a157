package transport

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/transport/stall"
)

// Control calls, such as polls for metadata, have a connection of their own, so that they never wait behind messages.
// They cannot share the control connection, because a reply with all metadata would delay the heartbeats. The first
// control call to a peer opens the connection. While it is not open, they use the call connection.

// StartControl is StartExpiring for a control call. Such calls may overtake each other.
func (t *Transport) StartControl(
	to api.NodeID, payload []byte, expires time.Time, done func([]byte, error), late func([]byte),
) api.Pending {
	k := call
	if p := (*t.links.Load())[to]; p != nil {
		p.wantControlCalls()
		if p.link[controlCall].connectedNow() {
			k = controlCall
		}
	}
	return t.startOn(k, to, payload, expires, done, late)
}

// runOnDemand runs the peer's link for control calls from the first such call until ctx ends.
func (p *peer) runOnDemand(ctx context.Context, l *link) {
	l.queue.close()
	var unwanted context.Context
	unwanted, p.wantControlCalls = context.WithCancel(ctx)
	p.wg.Go(func() {
		<-unwanted.Done()
		l.run(ctx)
	})
}

// dropIfStalled closes a stalled connection for control calls. The other connections decide whether the peer is stalled.
func (l *link) dropIfStalled(d *stall.Detector) {
	if !l.connectedNow() {
		*d = stall.Detector{}
		return
	}
	l.checkStall(d)
	if d.Stalled() {
		*d = stall.Detector{}
		l.drop()
	}
}

// Package flow limits the calls that a node puts on the connection to one destination. Bytes in a socket cannot be
// withdrawn, and everything else waits behind them. So a Window keeps requests at the sender until the link has room,
// and Replies limits the calls whose replies fill the other direction. Package route has one of each per destination.
//
// Both measure the link with probes, and have no goroutines or timers. internal/raft/transport/DESIGN.md has the rules.
package flow

import (
	"errors"
	"time"
)

// Probe sends a small call behind all earlier calls. The destination answers it at once, behind all earlier replies.
// done must be called once: with nil after the answer, or with the error for the waiting requests if there is none.
type Probe func(done func(error))

// ErrSaturated refuses a request that the link cannot carry in time.
var ErrSaturated = errors.New("a network link between the servers is saturated; nothing was done, please retry later")

// ErrBacklog refuses a request that a leader cannot commit in time. The leader does not know whether the network, the
// disks or the processors are the limit.
var ErrBacklog = errors.New("the servers cannot store messages fast enough; nothing was done, please retry later")

// saturatedFor is how long a link counts as saturated after the last sign of it, so that a status check sees it.
const saturatedFor = 10 * time.Second

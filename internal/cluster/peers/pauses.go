package peers

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// pause is a period in which this process did not run. Its times count from Network.started.
type pause struct{ from, to time.Duration }

// after returns the length of the part of the pause that follows t.
func (p pause) after(t time.Duration) time.Duration { return max(p.to-max(p.from, t), 0) }

// pauses records the pauses of this process. Of those since a peer's last response, two do not count as the peer's
// silence:
//
//   - The first, because this process may not have sent a ping before it.
//   - The latest, because this process may not have read a response that arrived during it.
//
// A running peer would have responded during any pause between them. So repeated pauses cannot hide a dead peer.
//
// A published value is immutable.
type pauses struct {
	latest pause
	first  map[api.NodeID]pause // missing or outdated if the first pause is also the latest
}

// with adds a pause. responded has the time of each peer's last response.
func (p *pauses) with(latest pause, responded map[api.NodeID]time.Duration) *pauses {
	next := &pauses{latest: latest, first: map[api.NodeID]pause{}}
	for id, at := range responded {
		next.first[id] = p.first[id]
		if p.first[id].after(at) == 0 {
			next.first[id] = p.latest
		}
	}
	return next
}

// excused returns how much of the time since a peer's last response does not count as silence.
func (p *pauses) excused(id api.NodeID, responded time.Duration) time.Duration {
	return p.first[id].after(responded) + p.latest.after(responded)
}

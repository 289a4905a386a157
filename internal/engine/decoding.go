package engine

import (
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// decodings decodes the large states of copies and mirrors off the loop, on every replica. The leader answers the
// entry that completed a state only afterwards, and the source sends the last part only after that answer. Applying the
// last part then waits at most for the time by which a replica is slower than its leader.
type decodings struct {
	*replicaState
	running int
	started bool         // by the entry applied last
	held    []heldAnswer // empty while running is 0
}

type heldAnswer struct {
	call   *Call
	result *Result
}

// start begins to decode the states that an entry has completed.
func (d *decodings) start(units []api.ShardID) {
	d.started = false
	if d.cfg.Go == nil { // an offline tool has no loop to keep free
		return
	}
	for _, unit := range units {
		decode := d.b.DecodeAhead(unit, sync.OnceValue[*broker.UnitSnapshot])
		if decode == nil {
			continue
		}
		d.started = true
		d.running++
		d.cfg.Go(func() { decode() }, func() {
			d.running--
			if d.running == 0 {
				d.release()
			}
		})
	}
}

// answer finishes a call that brought changes for copies or mirrors. decodes says that its entry has started a
// decoding.
func (d *decodings) answer(c *Call, r *Result, decodes bool) {
	if decodes && d.running > 0 && d.leading {
		d.held = append(d.held, heldAnswer{c, r})
		return
	}
	c.finish(r, nil)
}

// release sends the answers that wait. Their entries are committed, so they are valid also after a change of leader.
func (d *decodings) release() {
	held := d.held
	d.held = nil
	for _, h := range held {
		h.call.finish(h.result, nil)
	}
}

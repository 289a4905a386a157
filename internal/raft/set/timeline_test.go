package set

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/observe/slow"
	"github.com/opencmq/cmq/internal/raft/disk"
)

func TestTimelineAttributesWaitTime(t *testing.T) {
	const ms = time.Millisecond
	// A stretch is one loop iteration and the wait after it.
	type stretch struct {
		turn, rest     time.Duration
		writes, flies  bool
		applies, waits bool
		times          int
	}
	for name, row := range map[string]struct {
		story []stretch
		want  map[slow.Cause]time.Duration
	}{
		"own disk, then followers": {[]stretch{{rest: 50 * ms, writes: true, flies: true, times: 4}, {rest: 40 * ms, flies: true, times: 1}},
			map[slow.Cause]time.Duration{slow.Disk: 200 * ms, slow.Followers: 40 * ms}},
		"a long turn": {[]stretch{{turn: 150 * ms, rest: 10 * ms, flies: true, times: 1}},
			map[slow.Cause]time.Duration{slow.Processor: 150 * ms, slow.Followers: 10 * ms}},
		"no turn":          {[]stretch{{rest: time.Second, writes: true, times: 1}}, map[slow.Cause]time.Duration{slow.Paused: time.Second}},
		"a hand-over":      {[]stretch{{rest: 50 * ms, waits: true, times: 3}}, map[slow.Cause]time.Duration{slow.Election: 150 * ms}},
		"many entries":     {[]stretch{{rest: 10 * ms, writes: true, applies: true, times: 30}}, map[slow.Cause]time.Duration{slow.Load: 300 * ms}},
		"nothing is known": {[]stretch{{rest: 50 * ms, times: 3}}, map[slow.Cause]time.Duration{slow.Processor: 150 * ms}},
		"many entries behind a slow one": {[]stretch{{rest: 50 * ms, writes: true, times: 10}, {rest: 10 * ms, flies: true, applies: true, times: 10}},
			map[slow.Cause]time.Duration{slow.Disk: 500 * ms, slow.Followers: 100 * ms}},
		"longer than is remembered": {[]stretch{{rest: 50 * ms, flies: true, times: 4 * samplesKept}}, map[slow.Cause]time.Duration{slow.Followers: 4 * samplesKept * 50 * ms}},
	} {
		var line timeline
		m := new(list)
		r, now := &Replica{leading: true, machine: m}, time.Second
		for _, s := range row.story {
			for range s.times {
				r.disk, r.pendingProposals, m.queue = nil, 0, nil
				if s.writes {
					r.disk = new(disk.Job)
				}
				if s.flies {
					r.pendingProposals = 1
				}
				if s.waits {
					m.queue = []string{"x"}
				}
				if s.applies {
					r.applied++
				}
				line.turn(now, now+s.turn, ms, r)
				now += s.turn + s.rest
			}
		}
		line.turn(now, now, ms, r)
		got := map[slow.Cause]time.Duration{}
		for _, w := range line.since(time.Second) {
			if w.Took > 0 {
				got[w.For] = w.Took.Round(ms)
			}
		}
		require.Equal(t, row.want, got, name)
		require.LessOrEqual(t, len(line.samples), 2*samplesKept)
	}
}

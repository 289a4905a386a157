package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/raft/maintain"
)

// The seeds with backlogs and a deadline for deleted data run all kinds of maintenance at once, on crowded disks: until
// the faults end, other files keep the free space of every node near the soft watermark.

const (
	// crowdedPause replaces the pauses between scrubs and between scans, which are longer than a run.
	crowdedPause = 2 * time.Second
	// crowdedSegments is the most room on a crowded disk, in segments. Sorting one segment needs four.
	crowdedSegments = 8
)

func (k *knobs) maybeCrowdDisks(cfg Config) {
	mayFill := cfg.Faults == nil || slices.Contains(cfg.Faults, "fulldisk")
	if cfg.Erase && cfg.Mode == Safety && mayFill {
		k.crowdedDisks = true
		k.backupPercent = 100
	}
}

func (n *node) maintenanceSettings() maintain.Settings {
	s := maintain.Settings{
		SnapshotBytes: n.w.knobs.snapshotBytes, SnapshotEvery: n.w.knobs.snapshotEvery,
		ScrubPause: 30 * time.Second, EraseDeadline: n.w.cfg.eraseDeadline(), DiskLoad: n.diskLoad,
		Room: func() uint64 { return n.room },
	}
	if n.w.knobs.crowdedDisks {
		s.ScrubPause = crowdedPause
		s.ScanPause = crowdedPause
	}
	return s
}

// crowdDisks changes the free space of the disks from time to time. The load fills some of them in between.
func (w *world) crowdDisks() {
	if !w.knobs.crowdedDisks {
		return
	}
	s := newStream(w.cfg.Seed, "crowded disks")
	var crowd func()
	crowd = func() {
		if w.phase != loading {
			return
		}
		for _, n := range w.nodes {
			if n.diskSize < 0 {
				n.fillDisk(softFree + s.Int64N(crowdedSegments*w.knobs.segmentSize))
			}
		}
		w.after(s.between(300*time.Millisecond, 1500*time.Millisecond), crowd)
	}
	crowd()
}

// hitIfCrowded counts an event if it happens on a crowded disk.
func (n *node) hitIfCrowded(event string) {
	if n.w.knobs.crowdedDisks && n.diskFull {
		n.w.stats.hit(event + " on crowded disks")
	}
}

// noticeScrubbing counts the passes of the scrubber.
func (p *replica) noticeScrubbing() {
	if !p.node.w.knobs.crowdedDisks {
		return
	}
	if passes := p.r.Status(p.node.now()).Scrub.Passes; passes > p.scrubs {
		p.scrubs = passes
		p.node.hitIfCrowded("scrubs")
	}
}

// EraseTraces implements maintain.Erasable. It is the last step of an erasure.
func (m *machine) EraseTraces(index uint64, throttle func(bytes int) error) error {
	m.p.node.hitIfCrowded("erasures")
	return m.Machine.EraseTraces(index, throttle)
}

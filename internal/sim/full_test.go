package sim

import (
	"testing"

	"github.com/opencmq/cmq/test/support/tier"
)

// A disk that stays full for ever does not keep the other nodes from serving, whichever node was the leader.
func TestOthersServeBesideAFullDisk(t *testing.T) {
	for seed := range tier.Size[uint64](8, 40) {
		simulate(t, Config{Seed: 900_000 + seed, Steps: 2000, Mode: Liveness, Faults: []string{"fulldisk"}})
	}
}

// The test chooses the seeds whose pushes fail early, until enough of them have filled all disks of a site.
func TestFailedMessagesSurviveFullDisks(t *testing.T) {
	faults := []string{"fulldisk", "crash", "powercut", "transfer", "switch", "force", relocationGroup}
	wanted, reached, runs := tier.Size(2, 20), 0, 0
	for seed := uint64(1); seed < 10_000 && reached < wanted; seed++ {
		fills := newStream(seed, "fault fulldisk").chance(50)
		if !fills || !givesUpEarly(seed) || !newStream(seed, "pushes").chance(35) {
			continue
		}
		cfg := Config{Seed: seed, Sites: runs%3 == 1, Steps: 2 * DefaultSteps, Faults: faults}
		runs++
		r := Run(cfg)
		for _, v := range r.Violations {
			t.Errorf("seed %d, two sites %t: %s", seed, cfg.Sites, v)
		}
		if r.Hits["all disks of a site filled"] > 0 && r.Hits["failed messages redriven"] > 0 {
			reached++
		}
	}
	if reached < wanted {
		t.Errorf("only %d runs had failed messages and full disks", reached)
	}
}

// The test chooses the seeds whose reports meet nearly full disks, until enough reports have had to wait.
func TestReportOnNearlyFullDisksIsComplete(t *testing.T) {
	faults := []string{"fulldisk", "crash", "lostreply", "switch", "force"}
	wanted, reached := tier.Size(2, 20), 0
	for seed := uint64(1); seed < 10_000 && reached < wanted; seed++ {
		if !reportLacksRoom(seed) {
			continue
		}
		r := Run(Config{Seed: seed, Sites: true, Steps: 2 * DefaultSteps, Faults: faults})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %s", seed, v)
		}
		if r.Hits["reports that wait for room"] > 0 {
			reached++
		}
	}
	if reached < wanted {
		t.Errorf("only %d runs had a report that waited for room", reached)
	}
}

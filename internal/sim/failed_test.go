package sim

import (
	"testing"

	"github.com/opencmq/cmq/test/support/tier"
)

// The test chooses the seeds with a push subscription that gives messages up early.
func TestFailedMessagesSurviveFaults(t *testing.T) {
	redriven := 0
	faults := []string{"crash", "powercut", "transfer", "lostreply", "switch", "force", "fulldisk"}
	for seed, runs := uint64(1), 0; runs < tier.Size(8, 24); seed++ {
		if !givesUpEarly(seed) || !newStream(seed, "pushes").chance(35) {
			continue
		}
		cfg := Config{Seed: seed, Sites: runs%3 == 2, Steps: 2 * DefaultSteps, Faults: faults}
		r := Run(cfg)
		for _, v := range r.Violations {
			t.Errorf("seed %d, two sites %t: %s", seed, cfg.Sites, v)
		}
		t.Logf("seed %d: %d given up, %d redriven", seed, r.Hits["pushes given up"], r.Hits["failed messages redriven"])
		runs, redriven = runs+1, redriven+r.Hits["failed messages redriven"]
	}
	if redriven == 0 {
		t.Error("no failed message was redriven")
	}
}

// The test chooses the seeds that also have operators, until these have changed enough failed messages.
func TestOperatorsChangeFailedMessages(t *testing.T) {
	changed := 0
	for seed := uint64(1); seed < 1000 && changed < 5; seed++ {
		if !givesUpEarly(seed) || !newStream(seed, "pushes").chance(35) || !newStream(seed, "message changes").chance(50) {
			continue
		}
		r := Run(Config{Seed: seed, Steps: 2 * DefaultSteps, Faults: []string{"transfer", "lostreply"}})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %s", seed, v)
		}
		changed += r.Hits["failed messages changed by id"]
	}
	if changed == 0 {
		t.Error("no failed message was changed by its id")
	}
}

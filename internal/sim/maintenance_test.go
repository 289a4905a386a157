package sim

import (
	"slices"
	"testing"

	"github.com/opencmq/cmq/test/support/tier"
)

// A code change moves the events to other seeds, so the test continues until enough runs have had all of them. Few
// runs do, so the small size accepts a run that lacks one.
func TestAllKindsOfMaintenanceRunAtOnceOnCrowdedDisks(t *testing.T) {
	events := []string{"backlogs sorted", "erasures", "scrubs", "nodes healed", "backups", "sends refused"}
	wanted, reached, ran := tier.Size(1, 5), 0, 0
	for seed := uint64(760_177); reached < wanted && ran < 40*wanted; seed++ {
		c := Config{Seed: seed, Erase: true, Steps: 3 * DefaultSteps}
		if !newKnobs(c.withDefaults()).crowdedDisks {
			continue
		}
		ran++
		r := simulate(t, c)
		lacking := slices.DeleteFunc(slices.Clone(events), func(event string) bool {
			return r.Hits[event+" on crowded disks"] > 0
		})
		t.Logf("seed %d lacks %q", seed, lacking)
		if len(lacking) <= tier.Size(1, 0) {
			reached++
		}
	}
	if reached < wanted {
		t.Errorf("only %d of %d runs had all of %q", reached, ran, events)
	}
}

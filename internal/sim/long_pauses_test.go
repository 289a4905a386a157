package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/tier"
)

func TestLongPausesLoseNothing(t *testing.T) {
	wanted := []string{
		"queues paused beyond their retention", "queues paused beyond their time to live",
		"subscriptions paused beyond their retention",
	}
	if tier.Large() {
		wanted = append(wanted, "subscriptions paused beyond their time to live")
	}
	simulateShortRetentions(t, true, wanted)
}

func TestFailedMessagesStayForAWholeRetention(t *testing.T) {
	simulateShortRetentions(t, false, []string{
		"failed messages kept for a whole retention", "messages failed at the end of their retention",
		"redriven messages kept for a whole retention", "failed messages delivered after a late redrive",
	})
}

// simulateShortRetentions runs seeds at the newest level in which a push subscription has the shortest retention. A
// code change moves the wanted events to other seeds, so it continues until each has happened often enough.
func simulateShortRetentions(t *testing.T, longPauses bool, wanted []string) {
	const maxSeeds = 100
	sum := NewSummary()
	tooRare := func(name string) bool { return sum.Hits[name] < tier.Size(1, 5) }
	for seed := uint64(550_000); sum.Seeds < maxSeeds && slices.ContainsFunc(wanted, tooRare) && !t.Failed(); seed++ {
		c := Config{Seed: seed, Sites: sum.Seeds%3 == 2, Faults: []string{"crash", "powercut", "switch", "force"}}
		if c.Sites {
			c.Nodes = 1
		}
		fits := pushRetention(seed, "shop") == time.Second && pausesLong(seed, "shop") == longPauses
		k := newKnobs(c.withDefaults())
		if fits && k.level == api.NewestLevel && !k.operations && newStream(seed, "pushes").chance(35) {
			sum.add(c, simulate(t, c))
		}
	}
	for _, name := range wanted {
		t.Logf("%d seeds: %s: %d", sum.Seeds, name, sum.Hits[name])
		if tooRare(name) {
			t.Errorf("too rare: %s", name)
		}
	}
}

//go:build integration && !race

package cost

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"text/tabwriter"
	"time"

	"github.com/opencmq/cmq/test/support/tier"
)

// The sizes of a backlog, in items.
const (
	fewItems   = 100 // shows what an event costs regardless of the backlog
	smallItems = 2000
	// copiedItems replaces smallItems for a copy. Ten times as many have a state that takes more to decode than
	// the largest part of a copy takes to apply.
	copiedItems = 5000
	scale       = 10 // from the small size to the large size
)

// Limits of a cell.
const (
	// maxGrowth applies to the work for one item, and to the largest turn.
	maxGrowth = 2
	// minItemBytes is the work for one item below which background work disturbs a comparison.
	minItemBytes = 100
	// boundedTurn is what a turn may allocate at any size. Applying the largest part of a copy takes about 4 MiB.
	boundedTurn = 6 << 20
	maxSend     = 250 * time.Millisecond
	maxElection = 3 * time.Second // two rounds, as after a split vote
	maxOverdue  = 2 * time.Second
)

// maxTurnReadings is how often the largest turn is measured while it seems too large.
const maxTurnReadings = 3

// sample has the cells of the small size.
var sample = []string{
	"due times/emptied node", "prepared/emptied node", "prepared/move, split", "prepared/seeding", "holes/seeding",
	"plain/backup", "groups/expiry", "holes/expiry", "subscriptions/purge", "history/job", "failed/job",
	"rewind window/listing", "deduplication ids/new leader",
}

// cell is the work of one event for one shape.
type cell struct {
	items             int // of the small size
	few, small, large work
}

// itemBytes returns the bytes for one item at both sizes, without the fixed cost of the event.
func (c cell) itemBytes() (small, large uint64) {
	each := func(w work, items int) uint64 { return (w.bytes - min(w.bytes, c.few.bytes)) / uint64(items-fewItems) }
	return each(c.small, c.items), each(c.large, scale*c.items)
}

func (c cell) turnGrows() bool { return c.large.turn > max(maxGrowth*c.small.turn, boundedTurn) }

// faults lists the limits that the cell exceeds.
func (c cell) faults(e event) (list []string) {
	if small, large := c.itemBytes(); large > maxGrowth*max(small, minItemBytes) {
		list = append(list, "work grows")
	}
	if c.turnGrows() {
		list = append(list, "turn grows")
	}
	onTime := maxSend
	if e.elections != nil {
		onTime = maxElection
	}
	if max(c.small.slowestSend, c.large.slowestSend) > onTime {
		list = append(list, "neighbour waits")
	}
	if overdue := max(c.small.overdue, c.large.overdue); overdue > maxOverdue {
		list = append(list, fmt.Sprint("expires late by ", overdue.Round(time.Second)))
	}
	return list
}

// String returns the figures of the cell, separated by tabs.
func (c cell) String() string {
	small, large := c.itemBytes()
	return fmt.Sprintf("%d\t%d\t%d\t%d\t%d\t%v", c.items, small, large, c.small.turn>>10, c.large.turn>>10,
		c.large.slowestSend.Round(time.Millisecond))
}

func measureCell(t *testing.T, sh shape, e event) cell {
	at := func(items int) (w work) {
		synctest.Test(t, func(t *testing.T) { w = measure(t, sh, e, items) })
		return w
	}
	items := smallItems
	if e.copies {
		items = copiedItems
	}
	c := cell{items: items, few: at(fewItems), small: at(items), large: at(scale * items)}
	// A turn that the runtime preempts is charged for other goroutines too. So the lowest reading counts.
	for readings := 1; readings < maxTurnReadings && c.turnGrows(); readings++ {
		c.large.turn = min(c.large.turn, at(scale*items).turn)
	}
	return c
}

// It does not run in parallel, because it counts the allocations of the whole process.
func TestWorkOfAnIncidentIsBounded(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // see turnMeter
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "shape\tevent\titems\tB/item\tat 10x\tKiB/turn\tat 10x\tslowest send\tresult")
	for _, sh := range shapes {
		for _, e := range events {
			name := sh.name + "/" + e.name
			if !tier.Large() && !slices.Contains(sample, name) {
				continue
			}
			t.Run(name, func(t *testing.T) {
				figures, result := "\t\t\t\t\t", "FAIL: did not finish"
				defer func() { fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", sh.name, e.name, figures, result) }()
				if why := sh.without[e.name]; why != "" {
					result = "does not apply: " + why
					return
				}
				c := measureCell(t, sh, e)
				figures, result = c.String(), "ok"
				if faults := c.faults(e); len(faults) > 0 {
					result = "FAIL: " + strings.Join(faults, ", ")
					t.Error(result)
				}
			})
		}
	}
	table.Flush()
	t.Log("\n" + text.String())
}

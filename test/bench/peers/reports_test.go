package main

import (
	"strings"
	"testing"
)

func TestUncountedEventIsAnError(t *testing.T) {
	const output = "7;;readv;1;100.00;;\n12;;read;1;100.00;;\n<not counted>;;write;0;100.00;;\n"
	if n, err := perfValue(output, "read"); n != 12 || err != nil {
		t.Errorf("read: got %v, %v", n, err)
	}
	if n, err := perfValue(output, "write"); err == nil {
		t.Errorf("write: got %v", n)
	}
}

func TestScalingComparesWithHalfTheNodes(t *testing.T) {
	run := func(work string, nodes int, rate float64) Result {
		return Result{Work: work, Outstanding: 100 * nodes, ConsumeRate: rate, ShareUsed: make([]float64, nodes)}
	}
	got := scalingTable([]Result{run("a", 6, 180), run("a", 3, 100), run("a", 9, 250), run("b", 3, 200), run("b", 6, 320)})
	for _, want := range []string{"| a | 6 | 180 | 1.80 | met |", "| a | 9 | 250 | 2.50 | – |", "| b | 6 | 320 | 1.60 | missed |"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in:\n%s", want, got)
		}
	}
}

func TestTopicsAreComparedWithTheLastRelease(t *testing.T) {
	run := func(system, work string, rate float64) Result {
		return Result{Peer: system, Work: work, ConsumeRate: rate}
	}
	got := topicsTable([]Result{run(cmq, "a", 120), run(cmq, "b", 90), run(cmqOld, "a", 100), run(cmqOld, "b", 100)})
	wantIn(t, got, "| a | cmq | 0 | 120 | 1.20 | met |", "| b | cmq | 0 | 90 | 0.90 | missed |",
		"| b | cmq-old | 0 | 100 | 1.00 | – |")
}

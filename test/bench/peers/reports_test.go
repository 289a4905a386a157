package main

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"
)

func TestChartPlacesMediansOnALogarithmicAxis(t *testing.T) {
	svg := latencyChart([]string{"cmq", "naive"}, []Result{
		{Peer: "cmq", Work: "steady-50-200", P50: 1000, P99: 10_000},
		{Peer: "cmq", Work: "steady-50-2000", P50: 5000, P99: 50_000},
		{Peer: "cmq", Work: "steady-50-2000", P50: 10_000, P99: 50_000},
		{Peer: "cmq", Work: "steady-50-2000", P50: 40_000, P99: 50_000},
	})
	var drawn struct {
		Lines []struct {
			Points string `xml:"points,attr"`
		} `xml:"g>polyline"`
	}
	if err := xml.Unmarshal([]byte(svg), &drawn); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, line := range drawn.Lines {
		got = append(got, line.Points)
	}
	// The axis runs from 1 ms at y = 295 to 100 ms at y = 95.
	if want := []string{"89,295 350,195", "89,195 350,125"}; !slices.Equal(got, want) {
		t.Errorf("got the lines %q, want %q", got, want)
	}
}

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

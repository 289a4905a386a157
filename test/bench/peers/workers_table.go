package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/opencmq/cmq/test/bench/harness"
)

// workersTableMain is "bench workers-table". It prints the results of "bench workers" as a Markdown table.
func workersTableMain(args []string) {
	fs := flag.NewFlagSet("workers-table", flag.ExitOnError)
	in := fs.String("in", "workers.jsonl", "results file")
	names := fs.String("rows", "", "names of the rows (default: all)")
	systems := fs.String("systems", "cmq", "names of the columns, separated by spaces")
	chartFile := fs.String("chart", "latency.svg", "file for the chart, which is drawn if its rows were measured")
	fs.Parse(args)
	rows, err := selectRows(*names)
	check(err)
	results, err := readResults(*in)
	check(err)
	fmt.Print(workersTable(rows, strings.Fields(*systems), results))
	if svg := latencyChart(strings.Fields(*systems), results); svg != "" {
		check(os.WriteFile(*chartFile, []byte(svg), 0o644))
		fmt.Fprintln(os.Stderr, "The chart is in", *chartFile)
	}
}

// workersTable has the median and the range of each row and system. Its ratios are ratios of medians.
func workersTable(rows []workersRow, systems []string, results []Result) string {
	_, runs := groupRuns(results)
	head := slices.Concat([]string{"work (messages a second)"}, systems, []string{"cmq / cmq-old", "goal", "cmq / reference", "result"})
	table := tableHead(head...)
	for _, row := range rows {
		cells := []string{row.title}
		for _, system := range systems {
			cells = append(cells, row.cell(runs[row.key(system)]))
		}
		toOld, _ := row.ratio(runs, "cmq-old")
		toReference, result := row.ratio(runs, row.reference)
		table += tableLine(append(cells, toOld, row.goal(), toReference, result))
	}
	return table
}

// figure is the row's value in one run. If producers and consumers run together, it is the lower of their rates.
func (row workersRow) figure(r Result) float64 {
	switch {
	case row.metric == processorTime:
		return 2 * r.BrokerCPU / 1e3 // a Result counts a message when it is sent, and again when it is deleted
	case row.metric == p99Latency:
		return r.P99 / 1e3
	case row.metric == medianLatency:
		return r.P50 / 1e3
	case row.work == "produce":
		return r.ProduceRate
	case row.work == "fan-out":
		return min(r.ProduceRate, r.ConsumeRate/float64(len(fanOutQueues)))
	case row.work == "both":
		return min(r.ProduceRate, r.ConsumeRate)
	}
	return r.ConsumeRate
}

func (row workersRow) format(figure float64) string {
	switch row.metric {
	case p99Latency:
		return fmt.Sprintf("%.1f", figure)
	case medianLatency, processorTime:
		return fmt.Sprintf("%.2f", figure)
	}
	return fmt.Sprintf("%.0f", figure)
}

// cell describes the runs of one system.
func (row workersRow) cell(runs []Result) string {
	if len(runs) == 0 {
		return "–"
	}
	v := figures(runs, row.figure)
	cell := row.format(harness.Median(v))
	if len(v) > 1 {
		cell += fmt.Sprintf(" (%s–%s)", row.format(slices.Min(v)), row.format(slices.Max(v)))
	}
	failed := int64(0)
	for _, r := range runs {
		failed += r.Failed
	}
	if failed > 0 {
		cell += fmt.Sprintf(", %d failed", failed)
	}
	return cell
}

func (row workersRow) goal() string {
	if row.reference == "" {
		return "–"
	}
	if row.metric != messageRate {
		return fmt.Sprintf("≤ %.1f × %s", row.factor, row.reference)
	}
	return fmt.Sprintf("≥ %.1f × %s", row.factor, row.reference)
}

// ratio compares cmq with another system, and says whether that ratio meets the row's goal. Both are dashes if a figure is missing.
func (row workersRow) ratio(runs map[resultKey][]Result, other string) (ratio, result string) {
	own, theirs := runs[row.key("cmq")], harness.Median(figures(runs[row.key(other)], row.figure))
	if len(own) == 0 || theirs == 0 {
		return "–", "–"
	}
	r := harness.Median(figures(own, row.figure)) / theirs
	met := r >= row.factor
	if row.metric != messageRate {
		met = r <= row.factor
	}
	return fmt.Sprintf("%.2f", r), verdict(met, own)
}

// verdict counts a goal as missed if a request has failed.
func verdict(met bool, runs []Result) string {
	if met && !slices.ContainsFunc(runs, func(r Result) bool { return r.Failed > 0 }) {
		return "met"
	}
	return "missed"
}

package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// This file measures the way in which most applications use a queue: few workers, and one message in a request.
// scripts/workers.sh calls "bench workers" once for each row, system and repetition, and then "bench workers-table".

// rabbit is the name of RabbitMQ in scripts/peers.sh.
const rabbit = "rabbit-quorum"

// metric is what a row shows. Only for messageRate is a higher figure better.
type metric string

const (
	messageRate   metric = ""
	medianLatency metric = "median, ms"
	p99Latency    metric = "p99, ms"
	processorTime metric = "processor ms a message"
)

// workersRow is one row of the table. Rows with the same name show different metrics of the same runs.
type workersRow struct {
	name, title string
	client      cmqClient // the other systems always use their own protocol
	work        string    // a workload of bench.run; empty for a row with percent or steady
	outstanding int
	percent     int // of the peak rate, for a latency row
	steady      steadyLoad
	metric      metric

	// The goal is a rate of at least factor times the rate of the reference system, or a time of at most that factor. A row
	// without a reference has no goal.
	reference string
	factor    float64
}

// workersRows begins with the everyday rows, because a system may still be compacting its files after a peak row.
var workersRows = slices.Concat(
	everydayRows(steadyLoad{1, 200}, 1), everydayRows(steadyLoad{1, 1000}, 0.5),
	everydayRows(steadyLoad{manyQueues, 200}, 1), everydayRows(steadyLoad{manyQueues, 500}, 0),
	everydayRows(steadyLoad{manyQueues, 1000}, 0.5), everydayRows(steadyLoad{manyQueues, 2000}, 0),
	peakRows,
)

// everydayRows returns the three rows of a load. A load without a latencyGoal is for the chart, and has no goals.
func everydayRows(l steadyLoad, latencyGoal float64) (rows []workersRow) {
	queues := fmt.Sprint(l.queues, " queues")
	if l.queues == 1 {
		queues = "1 queue"
	}
	goals := map[metric]float64{medianLatency: latencyGoal, p99Latency: latencyGoal, processorTime: 0.5}
	for _, m := range []metric{medianLatency, p99Latency, processorTime} {
		row := workersRow{name: l.String(), title: fmt.Sprintf("%s, %d a second: %s", queues, l.rate, m), steady: l, metric: m}
		if latencyGoal > 0 {
			row.reference, row.factor = rabbit, goals[m]
		}
		rows = append(rows, row)
	}
	return rows
}

var peakRows = []workersRow{
	{name: "worker", title: "one worker: receive, delete", client: viaWorker, work: "consume", outstanding: 1, reference: rabbit, factor: 1.2},
	{name: "worker-both", title: "one producer and one worker", client: viaWorker, work: "both", outstanding: 1, reference: rabbit, factor: 1.2},
	{name: "http", title: "CMQ over HTTP, 64 connections: receive, delete", client: viaHTTP, work: "consume", outstanding: 64, reference: rabbit, factor: 1},
	{name: "sqs", title: "SQS, 64 connections: receive, delete", client: viaSQS, work: "consume", outstanding: 64, reference: rabbit, factor: 1},
	{name: "http-both", title: "CMQ over HTTP, 64 connections: both", client: viaHTTP, work: "both", outstanding: 64, reference: rabbit, factor: 1},
	{name: "sqs-both", title: "SQS, 64 connections: both", client: viaSQS, work: "both", outstanding: 64, reference: rabbit, factor: 1},
	{name: "batch", title: "SQS, 64 batches: receive, delete", client: viaBatches, work: "consume", outstanding: 640, reference: rabbit, factor: 2},
	{name: "batch-both", title: "SQS, 64 batches: both", client: viaBatches, work: "both", outstanding: 640, reference: rabbit, factor: 2},
	{name: "fifo", title: "SQS FIFO, 64 batches: receive, delete", client: viaFIFO, work: "consume", outstanding: 640, reference: rabbit, factor: 2},
	{name: "fifo-both", title: "SQS FIFO, 64 batches: both", client: viaFIFO, work: "both", outstanding: 640, reference: rabbit, factor: 2},
	{name: "tcp-send", title: "TCP, 1,000 outstanding: send", work: "produce", outstanding: 1000, reference: rabbit, factor: 4},
	{name: "tcp-one", title: "TCP, one send: median latency, ms", work: "produce", outstanding: 1, metric: medianLatency},
	{name: "tcp-both", title: "TCP, 1,000 outstanding: both", work: "both", outstanding: 1000, reference: rabbit, factor: 4},
	{name: "p99-40", title: "p99 of sends at 40 % of peak, ms", percent: 40, metric: p99Latency, reference: "naive", factor: 1.5},
	{name: "p99-50", title: "p99 of sends at 50 % of peak, ms", percent: 50, metric: p99Latency, reference: "naive", factor: 1.5},
	{name: "p99-60", title: "p99 of sends at 60 % of peak, ms", percent: 60, metric: p99Latency, reference: "naive", factor: 1.5},
	// These come last, because they leave messages that are still being delivered.
	{name: "sns-raw", title: "SNS to 3 queues, raw: publishes", client: cmqClient{name: "sns-raw"}, work: "fan-out", outstanding: 64},
	{name: "sns", title: "SNS to 3 queues, signed envelopes: publishes", client: cmqClient{name: "sns"}, work: "fan-out", outstanding: 64},
}

// cmqClient is a way to reach cmq. The zero value keeps the settings of the command line.
type cmqClient struct {
	name    string // the peer is "cmq-" + name
	backlog int64  // see the flag -backlog
}

var viaWorker, viaHTTP, viaSQS = cmqClient{"worker", 600_000}, cmqClient{"http", 300_000}, cmqClient{"sqs", 400_000}
var viaBatches, viaFIFO = cmqClient{"sqs-batch", 1_500_000}, cmqClient{"sqs-fifo", 1_100_000}

// isCMQ reports whether a system of scripts/peers.sh is a version of cmq.
func isCMQ(system string) bool { return system == "cmq" || system == "cmq-old" }

// key identifies the results of a system for the row. Rows that differ only in cmq's client share the results of the other systems.
func (row workersRow) key(system string) resultKey {
	switch {
	case row.steady.rate > 0:
		return resultKey{system, row.steady.String(), 0}
	case row.percent > 0:
		return resultKey{system, fmt.Sprint("open-loop-", row.percent), 0}
	case isCMQ(system) && row.client.name != "":
		system += "/" + row.client.name
	}
	return resultKey{system, row.work, row.outstanding}
}

// covers reports whether the row is measured for a system. Latency is measured only for cmq and the row's reference, and
// fan-out and everyday load only for cmq and RabbitMQ.
func (row workersRow) covers(system string) bool {
	if row.work == "fan-out" || row.steady.rate > 0 {
		return isCMQ(system) || system == rabbit
	}
	return row.percent == 0 || isCMQ(system) || system == row.reference
}

// selectRows returns the rows with the given names, which are separated by spaces or commas, or all rows if there is no name.
func selectRows(names string) (rows []workersRow, err error) {
	var known []string
	for _, row := range workersRows {
		known = append(known, row.name)
	}
	for name := range strings.FieldsSeq(strings.ReplaceAll(names, ",", " ")) {
		named := slices.DeleteFunc(slices.Clone(workersRows), func(row workersRow) bool { return row.name != name })
		if len(named) == 0 {
			return nil, fmt.Errorf("there is no row %q; the rows are: %s", name, strings.Join(slices.Compact(known), " "))
		}
		rows = append(rows, named...)
	}
	if rows == nil {
		return workersRows, nil
	}
	return rows, nil
}

// printRowNames is "bench workers-rows". It prints the name of each selected row once.
func printRowNames(names string) {
	rows, err := selectRows(names)
	check(err)
	for i, row := range rows {
		if i == 0 || row.name != rows[i-1].name {
			fmt.Println(row.name)
		}
	}
}

// workers is "bench workers". It measures the rows once, and appends the results to the results file.
func (b *bench) workers(names string) {
	rows, err := selectRows(names)
	check(err)
	measured := map[resultKey]bool{}
	peak := 0.0
	for _, row := range rows {
		key := row.key(b.name)
		if measured[key] || !row.covers(b.name) {
			continue
		}
		measured[key] = true
		var r Result
		var err error
		switch {
		case row.steady.rate > 0:
			r, err = b.measureSteady(row.steady)
		case row.percent > 0:
			if peak == 0 {
				peak = b.peak()
			}
			r, _ = b.sendAt(float64(row.percent) / 100 * peak)
		default:
			r, err = b.measureRate(row)
		}
		if errors.Is(err, errNoSQS) {
			fmt.Fprintf(os.Stderr, "%s %s: skipped: %v\n", b.name, row.name, err)
			continue
		}
		check(err)
		r.Peer, r.Work = key.Peer, key.Work
		check(appendJSON(b.out, r))
		fmt.Printf("%s %s rep %d: %s; %v\n", b.name, row.name, b.rep, row.format(row.figure(r)), r)
	}
}

// measureRate runs the row's workload on an emptied queue.
func (b *bench) measureRate(row workersRow) (Result, error) {
	name, backlog := "", b.backlog
	switch c := row.client; {
	case isCMQ(b.name) && c.name != "":
		name, backlog = "cmq-"+c.name, c.backlog
	case row.work == "fan-out":
		name = "rabbit-fan-out"
	}
	if name != "" {
		peer, err := openPeer(name, b.addrs)
		if err != nil {
			return Result{}, err
		}
		b = new(*b)
		b.peer, b.backlog = peer, backlog
	}
	if err := b.peer.Setup(); err != nil {
		return Result{}, err
	}
	if row.work == "consume" {
		return b.measureConsume(row.outstanding)
	}
	return b.run(row.work, row.outstanding)
}

// measureConsume fills the queue and measures its consumers. If they empty the queue, the rate understates the system, so the run is
// repeated with a larger backlog.
func (b *bench) measureConsume(outstanding int) (Result, error) {
	for _, factor := range []int64{1, 3, 9} {
		if err := b.fillBacklog(factor, outstanding); err != nil {
			return Result{}, err
		}
		r, err := b.run("consume", outstanding)
		if err != nil || r.DepthEnd > int64(outstanding) {
			return r, err
		}
		fmt.Fprintf(os.Stderr, "%s: the consumers emptied the queue; the run is discarded\n", b.name)
	}
	return Result{}, errors.New("the consumers emptied the queue in every attempt; raise -backlog")
}

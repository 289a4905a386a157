package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// This file measures the way in which most applications use a queue: few workers, and one message in a request.
// scripts/workers.sh calls "bench workers" once for each system and repetition, and then "bench workers-table".

// workersRow is one row of the table.
type workersRow struct {
	name, title string
	client      cmqClient // the other systems always use their own protocol
	work        string    // a workload of Load.Run; empty for a latency row
	outstanding int
	percent     int // of the peak rate, for a latency row

	// The goal is a rate of at least factor times the rate of the reference system, or a latency of at most that factor.
	reference string
	factor    float64
}

var workersRows = []workersRow{
	{name: "worker", title: "one worker: receive, delete", client: viaWorker, work: "consume", outstanding: 1, reference: "rabbit-quorum", factor: 1.2},
	{name: "worker-both", title: "one producer and one worker", client: viaWorker, work: "both", outstanding: 1, reference: "rabbit-quorum", factor: 1.2},
	{name: "http", title: "CMQ over HTTP, 64 connections: receive, delete", client: viaHTTP, work: "consume", outstanding: 64, reference: "rabbit-quorum", factor: 1},
	{name: "sqs", title: "SQS, 64 connections: receive, delete", client: viaSQS, work: "consume", outstanding: 64, reference: "rabbit-quorum", factor: 1},
	{name: "http-both", title: "CMQ over HTTP, 64 connections: both", client: viaHTTP, work: "both", outstanding: 64, reference: "rabbit-quorum", factor: 1.2},
	{name: "sqs-both", title: "SQS, 64 connections: both", client: viaSQS, work: "both", outstanding: 64, reference: "rabbit-quorum", factor: 1.2},
	{name: "tcp-both", title: "TCP, 1,000 outstanding: both", work: "both", outstanding: 1000, reference: "naive", factor: 0.8},
	{name: "p99-40", title: "p99 of sends at 40 % of peak, ms", percent: 40, reference: "naive", factor: 1.5},
	{name: "p99-50", title: "p99 of sends at 50 % of peak, ms", percent: 50, reference: "naive", factor: 1.5},
	{name: "p99-60", title: "p99 of sends at 60 % of peak, ms", percent: 60, reference: "naive", factor: 1.5},
}

// cmqClient is a way to reach cmq. The zero value keeps the settings of the command line.
type cmqClient struct {
	name, peer string
	option     string // is set to true
	conns      int
	backlog    int64 // see the flag -backlog
}

var (
	viaWorker = cmqClient{name: "worker", peer: "cmq", option: "worker", conns: 4, backlog: 400_000}
	viaHTTP   = cmqClient{name: "http", peer: "cmq", option: "http", conns: 64, backlog: 300_000}
	viaSQS    = cmqClient{name: "sqs", peer: "sqs", conns: 64, backlog: 300_000}
)

// isCMQ reports whether a system of scripts/peers.sh is a version of cmq.
func isCMQ(system string) bool { return system == "cmq" || system == "cmq-old" }

// key identifies the results of a system for the row. Rows that differ only in cmq's client share the results of the other systems.
func (row workersRow) key(system string) resultKey {
	switch {
	case row.percent > 0:
		return resultKey{system, fmt.Sprint("open-loop-", row.percent), 0}
	case isCMQ(system) && row.client.name != "":
		system += "/" + row.client.name
	}
	return resultKey{system, row.work, row.outstanding}
}

// covers reports whether the row is measured for a system. Latency is measured only for cmq and the row's reference.
func (row workersRow) covers(system string) bool {
	return row.percent == 0 || isCMQ(system) || system == row.reference
}

// selectRows returns the rows with the given names, which are separated by spaces or commas, or all rows if there is no name.
func selectRows(names string) (rows []workersRow, err error) {
	var known []string
	for _, row := range workersRows {
		known = append(known, row.name)
	}
	for name := range strings.FieldsSeq(strings.ReplaceAll(names, ",", " ")) {
		i := slices.Index(known, name)
		if i < 0 {
			return nil, fmt.Errorf("there is no row %q; the rows are: %s", name, strings.Join(known, " "))
		}
		rows = append(rows, workersRows[i])
	}
	if rows == nil {
		return workersRows, nil
	}
	return rows, nil
}

// workersMain is "bench workers". It measures the rows once for the system l.Name, and appends the results to the file out.
func (l *Load) workersMain(names string, config Config, backlog int64, rep int, out string) {
	rows, err := selectRows(names)
	check(err)
	measured := map[resultKey]bool{}
	peak := 0.0
	for _, row := range rows {
		key := row.key(l.Name)
		if measured[key] || !row.covers(l.Name) {
			continue
		}
		measured[key] = true
		var r Result
		if row.percent > 0 {
			if peak == 0 {
				peak = l.peak(1000)
			}
			r, err = l.measureLatency(row, peak)
		} else {
			r, err = l.measureRate(row, config, backlog)
		}
		if errors.Is(err, errNoSQS) {
			fmt.Fprintf(os.Stderr, "%s %s: skipped: %v\n", l.Name, row.name, err)
			continue
		}
		check(err)
		r.Peer, r.Work, r.Rep = key.Peer, key.Work, rep
		check(r.appendTo(out, ""))
		fmt.Printf("%s %s rep %d: %s; produce %.0f/s consume %.0f/s for %.1f s, CPU broker %.1f client %.1f µs/msg, failed %d\n",
			l.Name, row.name, rep, row.format(row.figure(r)), r.ProduceRate, r.ConsumeRate, r.Secs, r.BrokerCPU, r.ClientCPU, r.Failed)
	}
}

// measureRate runs the row's workload on an emptied queue.
func (l *Load) measureRate(row workersRow, config Config, backlog int64) (Result, error) {
	if c := row.client; isCMQ(l.Name) && c.name != "" {
		config.Opt = options{c.option: "true"}
		p, err := openPeer(c.peer, config)
		if err != nil {
			return Result{}, err
		}
		defer p.Close()
		l = &Load{Name: l.Name, Peer: p, Size: l.Size, Conns: c.conns, Warm: l.Warm, Dur: l.Dur, PidDir: l.PidDir, Profile: l.Profile, Ready: l.Ready}
		backlog = c.backlog
	}
	if err := l.Peer.Setup(); err != nil {
		return Result{}, err
	}
	if row.work == "consume" {
		return l.measureConsume(backlog, row.outstanding)
	}
	return l.Run(row.work, row.outstanding, 0)
}

// measureConsume fills the queue and measures its consumers. If they empty the queue, the rate understates the system, so the run is
// repeated with a larger backlog.
func (l *Load) measureConsume(backlog int64, outstanding int) (Result, error) {
	for _, factor := range []int64{1, 3, 9} {
		if err := l.fillBacklog(factor*backlog, outstanding); err != nil {
			return Result{}, err
		}
		r, err := l.Run("consume", outstanding, 0)
		if err != nil || r.DepthEnd > int64(outstanding) {
			return r, err
		}
		fmt.Fprintf(os.Stderr, "%s: the consumers emptied the queue; the run is discarded\n", l.Name)
	}
	return Result{}, errors.New("the consumers emptied the queue in every attempt; raise -backlog")
}

// measureLatency sends to an emptied queue in an open loop, at the row's share of the peak rate.
func (l *Load) measureLatency(row workersRow, peak float64) (Result, error) {
	if err := l.Peer.Setup(); err != nil {
		return Result{}, err
	}
	s := l.step(float64(row.percent)/100, peak)
	return Result{Size: l.Size, Conns: l.Conns, Secs: l.Dur.Seconds(), ProduceRate: s.Rate, Failed: s.Failed, P50: s.P50, P99: s.P99, P999: s.P999}, nil
}

package main

import (
	"strings"
	"testing"
)

func TestWorkersTable(t *testing.T) {
	rows, err := selectRows("worker http-both,sqs-both tcp-both p99-40 p99-50 sns tcp-one steady-50-200")
	if err != nil {
		t.Fatal(err)
	}
	got := workersTable(rows, []string{"cmq", "cmq-old", "rabbit-quorum", "naive"}, []Result{
		{Peer: "cmq/worker", Work: "consume", Outstanding: 1, ConsumeRate: 1300},
		{Peer: "cmq/worker", Work: "consume", Outstanding: 1, ConsumeRate: 900},
		{Peer: "cmq/worker", Work: "consume", Outstanding: 1, ConsumeRate: 1200},
		{Peer: "cmq-old/worker", Work: "consume", Outstanding: 1, ConsumeRate: 600},
		{Peer: "rabbit-quorum", Work: "consume", Outstanding: 1, ConsumeRate: 800},
		{Peer: "cmq/http", Work: "both", Outstanding: 64, ProduceRate: 9000, ConsumeRate: 4000},
		{Peer: "cmq/sqs", Work: "both", Outstanding: 64, ProduceRate: 8000, ConsumeRate: 8100, Failed: 2},
		{Peer: "rabbit-quorum", Work: "both", Outstanding: 64, ProduceRate: 5000, ConsumeRate: 5000},
		{Peer: "cmq", Work: "both", Outstanding: 1000, ProduceRate: 40000, ConsumeRate: 40000},
		{Peer: "cmq", Work: "open-loop-40", P99: 10_000},
		{Peer: "naive", Work: "open-loop-40", P99: 20_000},
		{Peer: "cmq", Work: "open-loop-50", P99: 40_000},
		{Peer: "naive", Work: "open-loop-50", P99: 20_000},
		{Peer: "cmq/sns", Work: "fan-out", Outstanding: 64, ProduceRate: 2000, ConsumeRate: 2700},
		{Peer: "cmq", Work: "produce", Outstanding: 1, ProduceRate: 1000, P50: 930},
		{Peer: "cmq", Work: "steady-50-200", P50: 2000, P99: 9000, BrokerCPU: 1500},
		{Peer: "rabbit-quorum", Work: "steady-50-200", P50: 4000, P99: 6000, BrokerCPU: 2500},
	})
	const want = `| work (messages a second) | cmq | cmq-old | rabbit-quorum | naive | cmq / cmq-old | goal | cmq / reference | result |
|---|---|---|---|---|---|---|---|---|
| one worker: receive, delete | 1200 (900–1300) | 600 | 800 | – | 2.00 | ≥ 1.2 × rabbit-quorum | 1.50 | met |
| CMQ over HTTP, 64 connections: both | 4000 | – | 5000 | – | – | ≥ 1.0 × rabbit-quorum | 0.80 | missed |
| SQS, 64 connections: both | 8000, 2 failed | – | 5000 | – | – | ≥ 1.0 × rabbit-quorum | 1.60 | missed |
| TCP, 1,000 outstanding: both | 40000 | – | – | – | – | ≥ 4.0 × rabbit-quorum | – | – |
| p99 of sends at 40 % of peak, ms | 10.0 | – | – | 20.0 | – | ≤ 1.5 × naive | 0.50 | met |
| p99 of sends at 50 % of peak, ms | 40.0 | – | – | 20.0 | – | ≤ 1.5 × naive | 2.00 | missed |
| SNS to 3 queues, signed envelopes: publishes | 900 | – | – | – | – | – | – | – |
| TCP, one send: median latency, ms | 0.93 | – | – | – | – | – | – | – |
| 50 queues, 200 a second: median, ms | 2.00 | – | 4.00 | – | – | ≤ 1.0 × rabbit-quorum | 0.50 | met |
| 50 queues, 200 a second: p99, ms | 9.0 | – | 6.0 | – | – | ≤ 1.0 × rabbit-quorum | 1.50 | missed |
| 50 queues, 200 a second: processor ms a message | 3.00 | – | 5.00 | – | – | ≤ 0.5 × rabbit-quorum | 0.60 | missed |
`
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestUnknownRowIsRefused(t *testing.T) {
	_, err := selectRows("worker wroker")
	if err == nil || !strings.Contains(err.Error(), `"wroker"; the rows are: steady-1-200 steady-1-1000`) {
		t.Errorf("got the error %v", err)
	}
}

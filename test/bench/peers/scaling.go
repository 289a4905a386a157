package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/bench/harness"
	"github.com/opencmq/cmq/test/bench/rawhttp"
)

// This file measures the capacity of a cluster whose nodes each have the same share of a processor.
// scripts/scaling.sh starts the nodes, has the queues created, splits one of them, and then limits the nodes.

// scalingGoal is the factor by which twice the nodes must raise the rate.
const scalingGoal = 1.7

// scalingQueues is "bench scaling-queues".
func (b *bench) scalingQueues() {
	peer := steadySQS{b.nodes}
	for queue := range manyQueues {
		_, err := peer.createQueue(queue)
		check(err)
	}
	check(b.peer.Setup())
}

// scaling is "bench scaling". share is each node's limit, in per cent of a processor.
func (b *bench) scaling(clientsPerNode int, share float64) {
	b.measureCapacity("one split queue", func(int) string { return queueName }, clientsPerNode, share)
	b.measureCapacity("50 queues", func(client int) string { return steadyQueueName(client % manyQueues) }, clientsPerNode, share)
}

func (b *bench) measureCapacity(work string, queueOf func(client int) string, clientsPerNode int, share float64) {
	var c clients
	defer c.close()
	bodies := []string{strings.Repeat("x", bodySize)}
	for i := range clientsPerNode * len(b.addrs) {
		conn, err := rawhttp.Dial(b.addrs[i/clientsPerNode])
		check(err)
		c.onClose(conn.Close)
		q := rawhttp.SQSQueue(conn.Host, queueOf(i), accessKey)
		c.Consumers = append(c.Consumers, &cycle{send: conn.Producer(q), consumer: conn.Consumer(q, time.Second), bodies: bodies})
	}
	run := load.Start(context.Background(), c.Spec)
	defer run.Finish()
	time.Sleep(b.warm)
	failedEarly, before := run.Take().Failed, b.cpuOfNodes()
	r, _ := b.measure(run, b.dur)
	for node, after := range b.cpuOfNodes() {
		r.ShareUsed = append(r.ShareUsed, (after-before[node]).Seconds()/r.Secs/(share/100))
	}
	r.Work, r.Outstanding, r.Failed = work, len(c.Consumers), r.Failed+failedEarly
	check(appendJSON(b.out, r))
	fmt.Printf("%d nodes, %s, rep %d: %.0f/s; use of the shares %.2f\n", len(b.pids), work, b.rep, r.ConsumeRate, r.ShareUsed)
}

func (b *bench) cpuOfNodes() (used []time.Duration) {
	for _, pid := range b.pids {
		usage, ok := load.UsageOf(pid)
		if !ok {
			fatal(fmt.Sprintf("the node with process id %d has ended", pid))
		}
		used = append(used, usage.CPU)
	}
	return used
}

// cycle is a client that sends a message, receives a message and deletes it. So the three rates are equal, and no
// backlog grows.
type cycle struct {
	send     load.SendFunc
	consumer load.Consumer
	bodies   []string
	sent     bool // the client has received nothing since its last send
}

func (c *cycle) Receive(ctx context.Context) (load.Batch, error) {
	if !c.sent {
		if err := c.send(ctx, c.bodies); err != nil {
			return nil, err
		}
	}
	batch, err := c.consumer.Receive(ctx)
	c.sent = batch == nil
	return batch, err
}

// scalingTable has a line for each workload and number of nodes, with the medians of the runs.
func scalingTable(results []Result) string {
	order, runs := groupRuns(results)
	slices.SortFunc(order, func(a, b resultKey) int { return cmp.Or(strings.Compare(a.Work, b.Work), a.Outstanding-b.Outstanding) })
	var table strings.Builder
	table.WriteString(tableHead("work", "nodes", "messages a second", "× smallest cluster", fmt.Sprintf("≥ %.1f × half the nodes", scalingGoal),
		"processor ms a message", "each node's use of its share, %", "client, % of a processor"))
	consumed := func(r Result) float64 { return r.ConsumeRate }
	rate := func(k resultKey) float64 { return harness.Median(figures(runs[k], consumed)) }
	for _, key := range order {
		median := func(format string, of func(Result) float64) string {
			return fmt.Sprintf(format, harness.Median(figures(runs[key], of)))
		}
		size := len(runs[key][0].ShareUsed)
		result := "–"
		if half := rate(resultKey{key.Peer, key.Work, key.Outstanding / 2}); half > 0 {
			failed := slices.ContainsFunc(runs[key], func(r Result) bool { return r.Failed > 0 })
			result = verdict(rate(key) >= scalingGoal*half && !failed)
		}
		smallest := order[slices.IndexFunc(order, func(k resultKey) bool { return k.Work == key.Work })]
		table.WriteString(tableLine([]string{
			key.Work, strconv.Itoa(size), withRange(figures(runs[key], consumed), grouped),
			fmt.Sprintf("%.2f", rate(key)/rate(smallest)), result,
			median("%.2f", func(r Result) float64 { return r.BrokerCPU / 1e3 }), sharesUsed(runs[key]),
			median("%.0f", func(r Result) float64 { return r.ClientCPU * r.ConsumeRate / 1e4 }),
		}))
	}
	return table.String()
}

// sharesUsed lists the median of each node's use of its share, in per cent.
func sharesUsed(runs []Result) string {
	var used []string
	for node := range runs[0].ShareUsed {
		shares := figures(runs, func(r Result) float64 { return 100 * r.ShareUsed[node] })
		used = append(used, fmt.Sprintf("%.0f", harness.Median(shares)))
	}
	return strings.Join(used, " ")
}

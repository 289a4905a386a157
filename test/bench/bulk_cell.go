package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/opencmq/cmq/client"
	testcluster "github.com/opencmq/cmq/test/support/cluster"
)

// bulkHangLimit ends a preparation, or work that has no result for any message.
const bulkHangLimit = 5 * time.Minute

// bulkInterface is a column of the table.
type bulkInterface struct {
	name string
	// work has a function for each kind of work that the interface offers. It may return while the cluster continues,
	// and must return soon after its context has ended.
	work  map[string]bulkStep
	lacks []string // the rows with a variant that the interface does not offer

	format  string   // of subscriptions; empty for the default
	connect bulkStep // runs after the row's preparation, and is not measured; may be nil
}

var bulkInterfaces = []bulkInterface{sdkInterface, commandInterface, awsInterface, consoleInterface}

func (i bulkInterface) has(row bulkRow) bool {
	return i.work[row.work] != nil && !slices.Contains(i.lacks, row.name)
}

// cell is one measurement, with its own queues, topic and relays.
type cell struct {
	bulkLoad
	options *options
	row     bulkRow
	via     bulkInterface

	cluster               *cluster
	direct                *client.Client // prepares and observes, without a relay
	loader                *client.Client // fills queues and topics over TCP, without a relay
	source, target, topic string         // the names of two queues and a topic
	filler                string         // as long as a body
	cleanups              cleanups

	// The measured work uses only these relays: to the first node, and to the source of a migration.
	http, tcp, admin, amazon string
	roundTrips               atomic.Int64 // through all relays
	counted                  atomic.Int64 // see countedByClient

	sdk     *client.Client // see connectSDK
	aws     awsSession     // see connectAWS
	browser *http.Client   // see signIn
}

// bulkRun measures one cell after another. They share a cluster, because its start takes longer than a small cell.
type bulkRun struct {
	options *options
	cluster *cluster // nil: the next cell starts one
	stored  int64    // the bytes that cells have put into it
	cells   int      // so far; it makes the names unique
}

// maxSharedBytes ends the use of a cluster, so that the compaction of large cells neither disturbs nor fills the disk.
const maxSharedBytes = 512 << 20

func (b *bulkRun) closeCluster() {
	if b.cluster != nil {
		b.cluster.close()
	}
	b.cluster = nil
	b.stored = 0
}

func (b *bulkRun) measureCell(row bulkRow, via bulkInterface, l bulkLoad) (result bulkResult, err error) {
	o, bytes := b.options, int64(l.count)*int64(l.size+64)
	if row.needsEmptyCluster() || b.stored+bytes > maxSharedBytes {
		b.closeCluster()
	}
	// Each node has a message in the log and the archive of two queues at most. A backup and its restore are two more.
	if err := checkDiskSpace(int64(4*o.nodes+2) * bytes); err != nil {
		return result, err
	}
	if b.cluster == nil {
		b.cluster, err = o.clusterWith(o.bin, o.nodes, listenOnTCP, "--push-allow", "127.0.0.0/8")
		if err != nil {
			return result, err
		}
	}
	b.stored += bytes
	b.cells++
	suffix := strconv.Itoa(b.cells)
	if row.variant.isFIFO() {
		suffix += ".fifo"
	}
	c := &cell{
		bulkLoad: l, options: o, row: row, via: via, cluster: b.cluster, direct: b.cluster.client,
		source: "source" + suffix, target: "target" + suffix, topic: "topic" + suffix,
		filler: strings.Repeat("x", l.size),
	}
	defer c.cleanups.run()
	if err := c.prepare(); err != nil {
		return result, fmt.Errorf("preparing: %w", err)
	}
	result, err = c.measure()
	if err != nil || result.done < int64(l.count) {
		err = errors.Join(err, c.stopServerWork())
	}
	return result, err
}

// stopServerWork ends the jobs and deliveries of an unfinished cell, which would count in the next one.
func (c *cell) stopServerWork() error {
	ctx := context.Background()
	_ = c.direct.Topic(c.topic).Unsubscribe(ctx, bulkSubscription) // most rows have none
	jobs, err := c.direct.Jobs(ctx)
	for _, job := range jobs {
		if !job.Over() {
			_, _ = c.direct.Queue(job.Queue).CancelJob(ctx, job.ID) // it may have ended meanwhile
		}
	}
	return err
}

func (c *cell) prepare() (err error) {
	first := c.cluster.nodes[0]
	relays := map[*string]string{&c.http: first.http, &c.tcp: c.cluster.tcpAddress(), &c.admin: first.admin}
	for relay, to := range relays {
		*relay, err = c.relayTo(to)
		if err != nil {
			return err
		}
	}
	c.loader, err = client.New("tcp://"+c.cluster.tcpAddress(), secretID, secretKey)
	if err != nil {
		return err
	}
	c.cleanups.add(func() { c.loader.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), bulkHangLimit)
	defer cancel()
	if err := c.row.prepare(c, ctx); err != nil || c.via.connect == nil {
		return err
	}
	return c.via.connect(c, ctx)
}

// measure runs the work until it has returned and all messages are done. After the cell's time limit it stops the work
// as soon as any message is done, so work that has only one step, such as a backup, always runs to its end.
func (c *cell) measure() (r bulkResult, err error) {
	entriesBefore, err := c.logEntries()
	if err != nil {
		return r, err
	}
	c.roundTrips.Store(0)
	ctx, cancel := context.WithTimeout(context.Background(), c.options.bulk.cellLimit+bulkHangLimit)
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	begin := time.Now()
	returned := make(chan error, 1)
	work.Go(func() { returned <- c.via.work[c.row.work](c, ctx) })
	// Asking for the progress costs processor time, so it begins only when the work returns or reaches the limit.
	for wait, running := c.options.bulk.cellLimit, true; ; wait = max(time.Millisecond, r.took/50) {
		select {
		case err := <-returned:
			if err != nil {
				return r, err
			}
			running = false
		case <-time.After(wait):
		}
		r.took = time.Since(begin)
		r.done, err = c.row.progress(c, ctx)
		if err := errors.Join(err, ctx.Err()); err != nil {
			return r, err
		}
		if r.done > int64(c.count) {
			return r, fmt.Errorf("%d messages are done, but there are only %d", r.done, c.count)
		}
		complete := !running && r.done == int64(c.count)
		if complete || (r.done > 0 && r.took >= c.options.bulk.cellLimit) {
			return c.addCounts(ctx, r, entriesBefore, running)
		}
	}
}

// addCounts adds the log entries and round trips to a result. Unfinished work continues meanwhile, so the counts are
// divided by the mean of its progress before and after.
func (c *cell) addCounts(ctx context.Context, r bulkResult, entriesBefore int64, running bool) (bulkResult, error) {
	entries, err := c.logEntries()
	if err != nil {
		return r, err
	}
	roundTrips := c.roundTrips.Load()
	doneAfter, err := c.row.progress(c, ctx)
	thousands := float64(r.done+doneAfter) / 2 / 1000
	r.entries = float64(entries-entriesBefore) / thousands
	if !running && c.row.work != "push" { // the client has made its requests for all messages
		thousands = float64(c.count) / 1000
	}
	r.roundTrips = float64(roundTrips) / thousands
	return r, err
}

// statusDelay is a little longer than a Raft tick, at which a replica publishes its applied index to the metrics.
const statusDelay = 60 * time.Millisecond

// logEntries returns the number of entries that all sets have applied. Each entry counts once.
func (c *cell) logEntries() (sum int64, err error) {
	pause(context.Background(), statusDelay)
	applied := make(map[uint64]float64)
	for _, p := range c.cluster.nodes {
		metrics, err := (&testcluster.Node{Admin: p.admin}).Metrics()
		if err != nil {
			return 0, err
		}
		for _, set := range metrics.Sets() {
			applied[set] = max(applied[set], metrics.Of("cmq_set_applied_index", set))
		}
	}
	for _, index := range applied {
		sum += int64(index)
	}
	return sum, nil
}

// relayTo starts a relay with the cell's round trip, and returns its address.
func (c *cell) relayTo(address string) (string, error) {
	r, err := startRelay(address, c.roundTrip, &c.roundTrips)
	if err != nil {
		return "", err
	}
	c.cleanups.add(r.close)
	return r.address(), nil
}

func (c *cell) backupPlace() string { return filepath.Join(c.cluster.dir, "backup") }

const (
	// bulkWorkers is the number of concurrent requests where an interface has no default. It is that of a Producer.
	bulkWorkers = 8
	// maxBatchBytes is the service's limit on the bodies of a batch, less some room for attributes.
	maxBatchBytes = 1<<20 - 4096
)

// inBatches passes all messages to concurrent workers, in batches of at most limit messages.
func (c *cell) inBatches(ctx context.Context, limit int, send func(worker int, batch []client.Content) error) error {
	limit = max(1, min(limit, maxBatchBytes/c.size))
	var taken atomic.Int64
	workers, ctx := errgroup.WithContext(ctx)
	for worker := range bulkWorkers {
		workers.Go(func() error {
			for ctx.Err() == nil {
				first := int(taken.Add(int64(limit))) - limit
				var batch []client.Content
				for i := first; i < min(first+limit, c.count); i++ {
					batch = append(batch, c.message(i))
				}
				if len(batch) == 0 {
					return nil
				}
				if err := send(worker, batch); err != nil {
					return err
				}
			}
			return ctx.Err()
		})
	}
	return workers.Wait()
}

// tcpAddress returns the address that listenOnTCP has given to the first node.
func (c *cluster) tcpAddress() (address string) {
	args := c.nodes[0].args
	for i, arg := range args {
		if arg == "--tcp-addr" {
			address = args[i+1]
		}
	}
	return address
}

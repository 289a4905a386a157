//go:build linux && faults

package sites

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/cluster"
)

// outage describes the messages that a site accepts while its link is down.
type outage struct {
	mb       int
	nodes    int
	consumed bool // otherwise they stay in the queues
	queues   []string
}

// largeSize is the size of the messages in an outage.
const largeSize = 16000

// cost is the resources that a site needed to store the messages. Disk and memory are the peak values of one node.
type cost struct {
	took         time.Duration
	disk, memory float64
}

// TestLongOutage checks that, while the link is down, the active site needs little more time, disk and memory than a cluster without
// a link. The other site then catches up, and takes over with the whole backlog.
func TestLongOutage(t *testing.T) {
	if !isolated(t) {
		return
	}
	n, mb := newNetwork(t, placeA, placeB), cluster.Size(t, "CMQ_E2E_OUTAGE_MB", 200)
	capacity := n.capacity(placeA, placeB, 8, 3*time.Second)
	t.Logf("the wire carries %s a second over 8 connections, if nothing else runs", megabytes(capacity))
	for _, o := range []outage{{mb: mb, nodes: nodesOfSite(t, 3), consumed: true}, {mb: mb, nodes: 1}} {
		o.queues = names(4, asyncQueues)
		name, unlinked := fmt.Sprintf("consumed=%v,nodes=%d", o.consumed, o.nodes), cost{}
		t.Run(name+",unlinked", func(t *testing.T) {
			a := startSite(t, n, placeA, 1, o.nodes)
			a.create(time.Minute, o.queues...)
			j := newJournal()
			o.store(j, a, "first", mb/20)
			unlinked = o.store(j, a, "then", mb)
		})
		t.Run(name+",linked", func(t *testing.T) { o.linked(t, n, unlinked) })
	}
}

func (o *outage) linked(t *testing.T, n *network, unlinked cost) {
	a, b := startPair(t, n, o.nodes)
	a.create(time.Minute, o.queues...)
	a.awaitInSync(len(o.queues), waitTimeout)
	j := newJournal()
	o.store(j, a, "link up", o.mb/20)
	await(t, 10*waitTimeout, a.checkReplicated)
	n.partition(placeA, placeB)
	down := o.store(j, a, "link down", o.mb)
	atMost(t, "time, by that without a link", float64(down.took)/float64(unlinked.took), 1.25)
	atMost(t, "MB of disk more than without a link", int((down.disk-unlinked.disk)/1e6), 256)
	atMost(t, "MB of memory more than without a link", int((down.memory-unlinked.memory)/1e6), 256)

	before, peak := n.bytesSent(placeA, placeB), cost{}
	n.heal(placeA, placeB)
	took := timed(func() {
		await(t, 30*waitTimeout, func() error {
			peak.note(a)
			return a.checkReplicated()
		})
		a.awaitInSync(len(o.queues), waitTimeout)
	})
	copied := n.bytesSent(placeA, placeB) - before
	t.Logf("caught up after %v, with %s: %s a second; memory of the source %s", brief(took), megabytes(copied), megabytes(copied/took.Seconds()), megabytes(peak.memory))
	a.Run("site", "switch", "--to", b.name())
	n.partition(placeA, placeB) // so that B can deliver only its own data
	defer n.heal(placeA, placeB)
	j.drain(b, o.queues)
	j.exactlyOnce(t)
}

// store sends mb megabytes as fast as possible, in ten parts, and returns the cost.
func (o *outage) store(j *journal, s *site, what string, mb int) (c cost) {
	const parts = 10
	if o.consumed {
		defer j.consume(s.t, 0, o.queues, s, s).stop()
	}
	var rates []string
	for range parts {
		count := mb * 1e6 / parts / largeSize
		took := timed(func() { j.fill(s.t, count, largeSize, o.queues, s) })
		if o.consumed {
			s.awaitEmpty(o.queues, waitTimeout)
		}
		c.took += took
		c.note(s)
		rates = append(rates, fmt.Sprintf("%.0f", float64(count*largeSize)/1e6/took.Seconds()))
	}
	s.t.Logf("%s: %d MB in %v, at %s MB a second; disk %s, memory %s", what, mb, brief(c.took), strings.Join(rates, " "), megabytes(c.disk), megabytes(c.memory))
	return c
}

// note samples the disk and memory usage of a site's nodes.
func (c *cost) note(s *site) {
	for _, n := range s.Nodes {
		c.disk, c.memory = max(c.disk, diskOf(n)), max(c.memory, memoryOf(s.t, n))
	}
}

func diskOf(n *cluster.Node) (bytes float64) {
	filepath.WalkDir(n.Dir, func(path string, _ fs.DirEntry, _ error) error {
		if stat := new(syscall.Stat_t); syscall.Stat(path, stat) == nil { // otherwise it has just been removed
			bytes += float64(stat.Blocks * 512)
		}
		return nil
	})
	return bytes
}

// memoryOf returns the resident anonymous memory of the process.
func memoryOf(t *testing.T, n *cluster.Node) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
	require.NoError(t, err)
	_, after, _ := strings.Cut(string(status), "RssAnon:")
	var kB float64
	_, err = fmt.Sscan(after, &kB)
	require.NoError(t, err)
	return kB * 1024
}

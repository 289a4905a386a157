//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/support/cgroup"
)

// The goals of the subject "disk".
const (
	minDrainShare   = 0.5  // of the disk's bytes a second, in the bodies of one of twenty queues
	maxLiveSlowdown = 3    // of the live queue's median latency, beside that drain
	minFillRatio    = 0.98 // of the older program's rate; both are paced, so only their last sends can differ
	maxFillP99Ratio = 2
)

const (
	mixedQueues = 20
	// backlogPerMemory is how many times the backlog exceeds the node's memory, which includes its page cache.
	backlogPerMemory = 4
	// minNodeMemory lets the node of a short run work.
	minNodeMemory = 256 << 20
	// idleBytes is what an idle node may write in a second.
	idleBytes = 1 << 20
	// slowestRewrite bounds the quiet period: the node must get through its backlog at this many bytes a second.
	slowestRewrite = 10e6
	// liveAloneFor is how long the live queue is measured alone.
	liveAloneFor = 3 * time.Second
)

// slowDisk (the subject "disk") fills and drains backlogs that exceed the memory of one node with a cloud disk.
func slowDisk(o *options) error {
	if o.size < load.StampSize || o.backlogMB*1e6 < int64(mixedQueues*o.size) || o.seconds < 1 {
		return fmt.Errorf("-size must be at least %d, -seconds at least 1, and -backlog-mb enough for %d messages",
			load.StampSize, mixedQueues)
	}
	if err := checkDiskSpace(2 * o.backlogMB * 1e6 / int64(o.size) * int64(o.size+100)); err != nil {
		return err
	}
	now := &diskRun{options: o, name: "new", bin: o.bin}
	o.report.figure("%d MB in messages of %d bytes; %s of memory; %s and %d operations a second, each way",
		o.backlogMB, o.size, mb(now.memory()), mb(diskBytesPerSecond), diskOpsPerSecond)
	if o.old == "" {
		if err := now.run(); err != nil {
			return err
		}
		return errors.Join(now.judgeLimits(), now.judgeDrain())
	}
	older, cleanup, err := olderProgram(o.old)
	if err != nil {
		return err
	}
	defer o.cleanups.add(cleanup)()
	before := &diskRun{options: o, name: "old", bin: older}
	for _, r := range []*diskRun{before, now} {
		if err := r.run(); err != nil {
			return err
		}
	}
	return errors.Join(before.judgeLimits(), now.judgeLimits(), now.judgeDrain(), now.judgeFill(before))
}

// diskRun is the measurement of one program.
type diskRun struct {
	*options
	name, bin string

	// The current node.
	c    *cluster
	tcp  *client.Client
	disk *throttle

	fillRate, drainShare  float64
	fillLatency           load.Latency
	liveAlone, liveBeside load.Latency
	exceeded              []string // the steps in which the device exceeded the limits
}

func (r *diskRun) memory() int64 { return max(r.backlogMB*1e6/backlogPerMemory, minNodeMemory) }

func (r *diskRun) messages() int { return int(r.backlogMB * 1e6 / int64(r.size)) }

func (r *diskRun) figure(format string, args ...any) { r.report.figure(r.name+": "+format, args...) }

func (r *diskRun) run() error {
	for _, steps := range []func() error{r.mixedBacklog, r.singleBacklog} {
		if err := r.onNewNode(steps); err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
	}
	return r.report.bound(true, "%s: every message has arrived once", r.name)
}

// onNewNode runs steps with a node whose memory is limited, and whose disk is not limited yet.
func (r *diskRun) onNewNode(steps func() error) error {
	c, err := r.clusterWith(r.bin, 1, func(c *cluster) (err error) {
		c.cgroup, err = cgroup.New(r.memory())
		return errors.Join(err, listenOnTCP(c))
	})
	if err != nil {
		return err
	}
	defer c.close()
	disk, err := newThrottle(c.nodes[0])
	if err != nil {
		return err
	}
	defer r.cleanups.add(func() {
		c.kill()
		if err := disk.group.Remove(); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
		}
	})()
	r.c = c
	r.disk = disk
	r.tcp, err = c.tcpClient()
	if err != nil {
		return err
	}
	defer r.tcp.Close()
	err = steps()
	if c.cgroup.HasKilled() {
		return fmt.Errorf("the kernel killed the node, whose memory is limited to %s", mb(r.memory()))
	}
	return err
}

// mixedBacklog fills twenty queues together. After a quiet period, it drains one of them, and then the others.
func (r *diskRun) mixedBacklog() error {
	b, err := newNumberedBacklog(r.c, r.tcp, names("q", mixedQueues), r.messages()/mixedQueues, r.size)
	if err != nil {
		return err
	}
	if err := r.disk.limit(); err != nil {
		return err
	}
	if err := r.fill(b); err != nil {
		return fmt.Errorf("filling: %w", err)
	}
	if err := r.awaitIdleDisk(); err != nil {
		return err
	}
	if err := r.drainBesideLiveQueue(b); err != nil {
		return err
	}
	_, err = r.drain("the other nineteen together", b, 1, mixedQueues, nil)
	return err
}

// singleBacklog drains a queue that filled alone. To save time, it has half the backlog, and fills without limits.
func (r *diskRun) singleBacklog() error {
	b, err := newNumberedBacklog(r.c, r.tcp, names("q", 1), r.messages()/2, r.size)
	if err != nil {
		return err
	}
	if _, err := b.fill(0); err != nil {
		return fmt.Errorf("filling one queue: %w", err)
	}
	_, err = r.drain("one queue that filled alone", b, 0, 1, nil)
	return err
}

func (r *diskRun) fill(b *numberedBacklog) error {
	offered := diskBytesPerSecond / 3 / float64(r.size)
	var p *load.Period
	use, err := r.disk.observe(func() (err error) {
		p, err = b.fill(offered)
		return err
	})
	if err != nil {
		return err
	}
	r.fillRate = p.PerSecond(p.Sent)
	r.fillLatency = p.Send.Summary()
	r.figure("filling twenty queues: %.0f of %.0f offered messages a second; median %s, p99 %s",
		r.fillRate, offered, ms(r.fillLatency.P50), ms(r.fillLatency.P99))
	r.reportDisk("filling", use)
	return nil
}

// awaitIdleDisk waits until the node has written nothing for -idle. The quiet period ends where that time begins.
// Reads do not count, because the scrubber reads all files slowly, again and again.
func (r *diskRun) awaitIdleDisk() error {
	limit := maxStall + time.Duration(float64(r.backlogMB)*1e6/slowestRewrite)*time.Second
	var quiet time.Duration
	use, err := r.disk.observe(func() error {
		first, err := r.disk.sample()
		last := first
		for err == nil && last.at.Sub(first.at) < quiet+r.idleFor {
			if quiet > limit {
				return fmt.Errorf("the node still writes %v after the last send", quiet.Round(time.Second))
			}
			pause(context.Background(), time.Second)
			previous := last
			last, err = r.disk.sample()
			if last.nodeWritten-previous.nodeWritten > idleBytes {
				quiet = last.at.Sub(first.at)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	r.figure("quiet period: %.0f s, after which the node wrote nothing for %v", quiet.Seconds(), r.idleFor)
	r.reportDisk("quiet period", use)
	return nil
}

func (r *diskRun) drainBesideLiveQueue(b *numberedBacklog) error {
	live, err := startLiveQueue(r.c, r.size)
	if err != nil {
		return err
	}
	defer live.stop()
	pause(context.Background(), time.Second) // warm-up, which opens the connections
	live.take()
	pause(context.Background(), liveAloneFor)
	r.liveAlone = live.take()
	r.drainShare, err = r.drain("one of twenty", b, 0, 1, live)
	if err != nil {
		return err
	}
	r.liveBeside, err = live.finish()
	if err != nil {
		return err
	}
	r.figure("live queue: median %s and p99 %s alone; %s and %s beside that drain, of %d messages",
		ms(r.liveAlone.P50), ms(r.liveAlone.P99), ms(r.liveBeside.P50), ms(r.liveBeside.P99), r.liveBeside.Count)
	return nil
}

// drain empties the queues [from, to), and returns their bodies' share of the disk's bytes a second. It measures for
// at most -seconds, and receives the rest without limits. live, unless it is nil, sends only during the measurement.
func (r *diskRun) drain(what string, b *numberedBacklog, from, to int, live *liveQueue) (share float64, err error) {
	if err := errors.Join(r.c.nodes[0].evict(), r.disk.limit()); err != nil {
		return 0, err
	}
	total := int64((to - from) * b.each)
	var count atomic.Int64
	var received int64
	var took time.Duration
	ended := make(chan error, 1)
	use, err := r.disk.observe(func() error {
		if live != nil {
			live.take()
			defer live.paused.Store(true)
		}
		begin := time.Now()
		go func() { ended <- b.drain(from, to, &count) }()
		for received < total && took < time.Duration(r.seconds)*time.Second && len(ended) == 0 {
			pause(context.Background(), 5*time.Millisecond)
			received = count.Load()
			took = time.Since(begin)
		}
		return nil
	})
	if err := errors.Join(err, r.disk.lift(), <-ended); err != nil {
		return 0, fmt.Errorf("draining %s: %w", what, err)
	}
	rate := float64(received) / took.Seconds()
	share = rate * float64(r.size) / diskBytesPerSecond
	r.figure("%s: %.0f messages a second, %.2f of the disk's limit, %.2f bytes read for a byte; %d of %d in %.1f s",
		what, rate, share, float64(use.nodeRead())/float64(received*int64(r.size)), received, total, took.Seconds())
	r.reportDisk(what, use)
	return share, nil
}

// reportDisk shows whether the limits held during a step.
func (r *diskRun) reportDisk(step string, use diskUse) {
	most := use.busiestSecond()
	r.figure("  the node read %s and wrote %s (%s within its cgroup); the device's busiest second: %v",
		mb(use.nodeRead()), mb(use.nodeWritten()), mb(use.groupWritten()), most)
	if !most.withinLimits() {
		r.exceeded = append(r.exceeded, step)
	}
}

func (r *diskRun) judgeLimits() error {
	if len(r.exceeded) > 0 {
		return r.report.bound(false, "%s: write-back or another program took the device above %v times its limits, "+
			"so these steps had a faster disk than stated: %q", r.name, allowedExcess, r.exceeded)
	}
	return r.report.bound(true, "%s: the device kept its limits in every second (%v times)", r.name, allowedExcess)
}

func (r *diskRun) judgeDrain() error {
	slowdown := float64(r.liveBeside.P50) / float64(r.liveAlone.P50)
	return errors.Join(
		r.report.bound(r.drainShare >= minDrainShare, "one of twenty queues drains at %.2f of the disk's limit (%v)",
			r.drainShare, minDrainShare),
		r.report.bound(r.liveBeside.Count > 0 && slowdown <= maxLiveSlowdown,
			"beside that drain, the live queue has %.2f times its median latency (%v)", slowdown, maxLiveSlowdown))
}

func (r *diskRun) judgeFill(old *diskRun) error {
	rate := r.fillRate / old.fillRate
	p99 := float64(r.fillLatency.P99) / float64(old.fillLatency.P99)
	return errors.Join(
		r.report.bound(rate >= minFillRatio, "filling has %.2f times the old rate (%v)", rate, minFillRatio),
		r.report.bound(p99 <= maxFillP99Ratio, "filling has %.2f times the old p99 (%v)", p99, maxFillP99Ratio))
}

func ms(microseconds int64) string { return fmt.Sprintf("%.2f ms", float64(microseconds)/1000) }

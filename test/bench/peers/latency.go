package main

import (
	"context"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/cli/bench/load"
)

// This file has the measurements in an open loop, whose rates are relative to the peak of a closed loop.

// peak measures sends with 1000 outstanding messages.
func (b *bench) peak() float64 {
	check(b.peer.Setup())
	c := clients{Size: bodySize}
	defer c.close()
	check(b.peer.Produce(&c, 1000))
	run := load.Start(context.Background(), c.Spec)
	defer run.Finish()
	time.Sleep(b.warm)
	run.Take()
	r, _ := b.measure(run, b.dur)
	if r.ProduceRate == 0 {
		fatal("no send was acknowledged")
	}
	return r.ProduceRate
}

// openLoop empties the queue, starts sends at random times, and waits for the warm-up. The caller must call stop.
func (b *bench) openLoop(rate float64, outstanding int, shed bool) (run *load.Run, stop func()) {
	check(b.peer.Setup())
	c := clients{Size: bodySize, Rate: rate, Random: true, Shed: shed}
	check(b.peer.Produce(&c, outstanding))
	run = load.Start(context.Background(), c.Spec)
	time.Sleep(b.warm)
	run.Take()
	return run, func() {
		run.Finish()
		c.close()
	}
}

// sendAt measures sends at a rate.
func (b *bench) sendAt(rate float64) (Result, *load.Period) {
	run, stop := b.openLoop(rate, 8000, false)
	defer stop()
	return b.measure(run, b.dur)
}

// latency is "bench latency". It measures the latency at 10 % to 90 % of the peak rate.
func (b *bench) latency() {
	peak := b.peak()
	fmt.Printf("%s: peak %.0f/s, with 1000 outstanding\n\n", b.name, peak)
	fmt.Print(tableHead("load", "offered/s", "acknowledged/s", "p50 ms", "p99 ms", "p99.9 ms", "failed", "generator stalled"))
	for tenths := 1; tenths <= 9; tenths++ {
		share := float64(tenths) / 10
		r, p := b.sendAt(share * peak)
		fmt.Printf("| %.0f %% | %.0f | %.0f | %.2f | %.2f | %.2f | %d | %.1f %% |\n",
			100*share, share*peak, r.ProduceRate, r.P50/1e3, r.P99/1e3, r.P999/1e3, r.Failed, 100*p.Stalled.Seconds()/r.Secs)
	}
}

// overload is "bench overload". It offers a quarter of the peak rate, three times the peak for a long time, and a quarter again. This
// shows whether the system keeps working with bounded memory, and how soon it recovers. The clients have bounded windows, as real
// clients do, and drop a message that is due while the window is full.
func (b *bench) overload(long time.Duration, outstanding int) {
	peak := b.peak()
	run, stop := b.openLoop(peak/4, outstanding, true)
	defer stop()
	var usual Result // the worst of three seconds
	for range 3 {
		if r, _ := b.measure(run, time.Second); r.P99 > usual.P99 {
			usual = r
		}
	}
	fmt.Printf("%s: peak %.0f/s; at a quarter of it p99 %.1f ms, memory of all nodes %.0f MiB\n", b.name, peak, usual.P99/1e3, usual.BrokerRSS)

	run.SetRate(3 * peak)
	var sent, failed, dropped, seconds, maxRSS float64
	for seconds < long.Seconds() {
		r, p := b.measure(run, 500*time.Millisecond)
		sent, failed, dropped = sent+float64(p.Sent), failed+float64(p.Failed), dropped+float64(p.Dropped)
		seconds, maxRSS = seconds+r.Secs, max(maxRSS, r.BrokerRSS)
	}
	fmt.Printf("overload for %.0f s with at most %d outstanding: offered %.1f times the peak; acknowledged %.0f/s, %.0f %% of the peak; "+
		"failed %.0f/s, dropped by clients %.0f/s; memory of all nodes up to %.0f MiB\n",
		seconds, outstanding, (sent+failed+dropped)/seconds/peak, sent/seconds, 100*sent/seconds/peak, failed/seconds, dropped/seconds, maxRSS)

	run.SetRate(peak / 4)
	fmt.Println("afterwards:", b.recovery(run, usual.P99))
}

// recovery reports the time until, for three seconds in a row, nothing fails and the p99 latency is at most twice the usual one.
func (b *bench) recovery(run *load.Run, usualP99 float64) string {
	const maxSeconds = 60
	good := 0
	for s := 1; s <= maxSeconds; s++ {
		r, p := b.measure(run, time.Second)
		good++
		if p.Sent == 0 || p.Failed+p.Dropped > 0 || r.P99 > 2*usualP99 {
			good = 0
		}
		if good == 3 {
			return fmt.Sprintf("as usual again after %d s (p99 %.1f ms)", s-3, r.P99/1e3)
		}
	}
	return fmt.Sprintf("not as usual again in %d s", maxSeconds)
}

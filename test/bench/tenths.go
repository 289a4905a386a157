package main

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// tenths measures each tenth of a task. Any goroutine may call add.
type tenths struct {
	c     *cluster
	what  string
	total int64

	mu    sync.Mutex
	done  int64
	marks []mark // at the start, and after each tenth
}

type mark struct {
	done int64
	at   time.Time
	cpu  time.Duration // of all nodes
	rss  int64         // likewise
}

func (c *cluster) startTenths(what string, total int64) *tenths {
	return &tenths{c: c, what: what, total: total, marks: []mark{{0, time.Now(), c.cpu(), c.rss()}}}
}

// add counts n steps. It prints each tenth at once, so that a long run shows its progress.
func (t *tenths) add(n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done += n
	if t.done*10/t.total >= int64(len(t.marks)) {
		t.marks = append(t.marks, mark{t.done, time.Now(), t.c.cpu(), t.c.rss()})
		fmt.Printf("%d of %d %s\n", t.done, t.total, t.what)
	}
}

// between returns the steps per second, and the nodes' processor time for a step in microseconds, between two marks.
func (t *tenths) between(from, to int) (rate, cpu float64) {
	a, b := t.marks[from], t.marks[to]
	steps := float64(b.done - a.done)
	return steps / b.at.Sub(a.at).Seconds(), float64((b.cpu - a.cpu).Microseconds()) / steps
}

// report adds the figures of the finished tenths. The processor time includes tasks that ran at the same time.
func (t *tenths) report(r *report) {
	last := len(t.marks) - 1
	if last == 0 {
		return
	}
	var rates, costs strings.Builder
	for i := range last {
		rate, cpu := t.between(i, i+1)
		fmt.Fprintf(&rates, " %7.0f", rate)
		fmt.Fprintf(&costs, " %7.1f", cpu)
	}
	rate, cpu := t.between(0, last)
	took := t.marks[last].at.Sub(t.marks[0].at).Round(100 * time.Millisecond)
	r.figure("%d %s in %v: %.0f/s, and %.1f µs of the nodes' CPU for each", t.marks[last].done, t.what, took, rate, cpu)
	r.figure("  by tenths, per second:%s", &rates)
	r.figure("  by tenths, µs of CPU: %s", &costs)
}

package metrics

import (
	"cmp"
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/opencmq/cmq/internal/base/clock"
)

// memoryCollector exports the node's memory for the state of messages.
type memoryCollector struct {
	src                         *Sources
	used, holes, limit, largest *prometheus.Desc
}

func newMemoryCollector(src *Sources) *memoryCollector {
	single := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return &memoryCollector{
		src: src,
		used: single("cmq_state_memory_bytes",
			"Estimated memory of groups, ids, due times, holes and other state of messages."),
		holes: single("cmq_state_memory_holes_bytes",
			"The part of that memory for holes. It does not count towards the limit, so the whole may exceed it."),
		limit: single("cmq_state_memory_limit_bytes",
			"That memory from which large users refuse sends that need more: 35 % of the node's budget. Absent without a limit."),
		largest: single("cmq_state_memory_user_bytes",
			"That memory of the five largest users, of the type queue or topic. The first account has no label.",
			"account", "type", "name"),
	}
}

// Describe implements prometheus.Collector.
func (c *memoryCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.used
	ch <- c.holes
	ch <- c.limit
	ch <- c.largest
}

// Collect implements prometheus.Collector.
func (c *memoryCollector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, bytes uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(bytes), labels...)
	}
	budget := c.src.Memory()
	gauge(c.used, budget.Used+budget.Holes)
	gauge(c.holes, budget.Holes)
	if budget.Limit > 0 {
		gauge(c.limit, budget.Limit)
	}
	ctx, cancel := clock.WithTimeout(context.Background(), c.src.Clock, loadsTimeout)
	defer cancel()
	table := c.src.Metadata.Table()
	for _, u := range c.src.LargestMemoryUsers(ctx) {
		account := u.Account
		if account == c.src.FirstAccount {
			account = ""
		} else if a := table.Account(account); a != nil {
			account = cmp.Or(a.Name, account)
		}
		gauge(c.largest, u.Bytes, account, u.Type(), u.Name)
	}
}

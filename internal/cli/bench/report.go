package bench

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api/sentence"
	"github.com/opencmq/cmq/internal/cli/bench/load"
)

// Result is the result of one run, as -o json prints it. Latencies are per request, in microseconds.
type Result struct {
	Mode        string  `json:"mode"`
	Protocol    string  `json:"protocol"` // http or tcp
	Size        int     `json:"size"`
	Outstanding int     `json:"outstanding"`
	Batch       int     `json:"batch"`
	Queues      int     `json:"queues"`
	Endpoints   int     `json:"endpoints"`
	Rate        float64 `json:"rate,omitempty"` // open loop: messages a second that were planned
	Seconds     float64 `json:"seconds"`

	Sent         int64   `json:"sent"`
	Received     int64   `json:"received"` // received and deleted
	Late         int64   `json:"late"`     // open loop: planned, but not answered within the measured time
	SentRate     float64 `json:"sentPerSecond"`
	ReceivedRate float64 `json:"receivedPerSecond"`

	SendLatency    *load.Latency `json:"sendMicros,omitempty"`
	ReceiveLatency *load.Latency `json:"receiveMicros,omitempty"`
	DeleteLatency  *load.Latency `json:"deleteMicros,omitempty"`
	EndToEnd       *load.Latency `json:"sendToReceiveMicros,omitempty"` // per message, not per request

	// Processor time per message; a message sent and a message received count as one each.
	ClientCPU float64         `json:"clientCpuMicrosPerMessage"`
	ServerCPU float64         `json:"serverCpuMicrosPerMessage,omitempty"` // the sum over all processes of --pid
	PidCPU    map[int]float64 `json:"pidCpuMicrosPerMessage,omitempty"`

	Errors map[string]int `json:"errors,omitempty"`
}

func newResult(o *Options, endpoints int, p *load.Period) *Result {
	r := &Result{
		Mode: o.Mode, Protocol: o.protocol, Size: o.Size, Outstanding: o.Outstanding, Batch: o.Batch, Queues: o.Queues, Endpoints: endpoints,
		Rate: o.Rate, Seconds: p.Seconds(), Errors: p.Errors,
		Sent: p.Sent, Received: p.Received, SentRate: p.PerSecond(p.Sent), ReceivedRate: p.PerSecond(p.Received),
		SendLatency: latencyOf(p.Send), ReceiveLatency: latencyOf(p.Receive), DeleteLatency: latencyOf(p.Delete), EndToEnd: latencyOf(p.EndToEnd),
	}
	r.Late = max(0, int64(r.Seconds*o.Rate)-r.Sent)
	return r
}

// latencyOf returns nil if the histogram is empty.
func latencyOf(h load.Histogram) *load.Latency {
	if l := h.Summary(); l.Count > 0 {
		return &l
	}
	return nil
}

// Rows returns the rows of the result table.
func (r *Result) Rows() [][]string {
	rows := [][]string{{"mode", fmt.Sprintf("%s over %s, %d B, %d outstanding, batch %d, %d queue(s), %d endpoint(s), %.1f s", r.Mode, r.Protocol, r.Size,
		r.Outstanding, r.Batch, r.Queues, r.Endpoints, r.Seconds)}}
	add := func(name, value string) { rows = append(rows, []string{name, value}) }
	if r.Sent > 0 {
		add("sent", fmt.Sprintf("%.0f/s (%d messages)", r.SentRate, r.Sent))
	}
	if r.Received > 0 {
		add("received + deleted", fmt.Sprintf("%.0f/s (%d messages)", r.ReceivedRate, r.Received))
	}
	if r.Rate > 0 {
		add("planned", fmt.Sprintf("%.0f/s, %d messages late", r.Rate, r.Late))
	}
	for _, x := range []struct {
		name string
		l    *load.Latency
	}{{"send", r.SendLatency}, {"receive", r.ReceiveLatency}, {"delete", r.DeleteLatency}, {"send to receive", r.EndToEnd}} {
		if x.l != nil {
			add(x.name+" latency", x.l.String())
		}
	}
	add("CPU of the client", fmt.Sprintf("%.1f µs/message", r.ClientCPU))
	if r.PidCPU != nil {
		parts := make([]string, 0, len(r.PidCPU))
		for _, pid := range slices.Sorted(maps.Keys(r.PidCPU)) {
			parts = append(parts, fmt.Sprintf("%d: %.1f", pid, r.PidCPU[pid]))
		}
		add("CPU of the servers", fmt.Sprintf("%.1f µs/message (%s)", r.ServerCPU, strings.Join(parts, ", ")))
	}
	for _, text := range slices.Sorted(maps.Keys(r.Errors)) {
		add("errors", strconv.Itoa(r.Errors[text])+" × "+sentence.In(text))
	}
	return rows
}

// cpuUsage is the processor time that processes have used so far.
type cpuUsage struct {
	self time.Duration
	pids map[int]time.Duration
}

// readCPUUsage reads the processor time of this process and of pids. Processes that have ended are omitted.
func readCPUUsage(pids []int) cpuUsage {
	u := cpuUsage{self: processCPUTime(), pids: make(map[int]time.Duration)}
	for _, pid := range pids {
		if usage, ok := load.UsageOf(pid); ok {
			u.pids[pid] = usage.CPU
		}
	}
	return u
}

// fillCosts sets the processor time per message that was used since the sample before.
func (u cpuUsage) fillCosts(before cpuUsage, r *Result) {
	messages := float64(r.Sent + r.Received)
	micros := func(d time.Duration) float64 { return float64(d) / 1e3 / messages }
	r.ClientCPU = micros(u.self - before.self)
	for pid, d := range u.pids {
		if was, ok := before.pids[pid]; ok {
			if r.PidCPU == nil {
				r.PidCPU = make(map[int]float64)
			}
			r.PidCPU[pid] = micros(d - was)
			r.ServerCPU += micros(d - was)
		}
	}
}

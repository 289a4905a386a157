package node

import (
	"bytes"
	"os"
	"runtime"
	"strconv"
	"strings"
)

// processors is the time that the machine's processors have spent, in ticks, as Linux tells it. Elsewhere it stays zero.
type processors struct {
	count     int    // of processors
	all, idle uint64 // of all of them together
	own       uint64 // for this process
}

// used is the part of the processors that was in use since the last call; 0: not known.
func (p *processors) used() float64 {
	machine, _ := os.ReadFile("/proc/stat") // without them nothing is known
	own, _ := os.ReadFile("/proc/self/stat")
	before := *p
	*p = parseProcessors(machine, own)
	return p.usedSince(before, runtime.GOMAXPROCS(0))
}

// usedSince is the larger of two parts: that of the machine, and that of the processors which this process may use, for a container may have few
// of many.
func (p *processors) usedSince(before processors, allowed int) float64 {
	if before.all == 0 || p.all <= before.all {
		return 0
	}
	passed := float64(p.all - before.all)
	machine := 1 - (float64(p.idle)-float64(before.idle))/passed
	own := (float64(p.own) - float64(before.own)) / passed * float64(p.count) / float64(allowed)
	return min(1, max(0, machine, own))
}

// parseProcessors reads /proc/stat and /proc/self/stat; see proc(5).
func parseProcessors(machine, own []byte) (p processors) {
	for line := range strings.Lines(string(machine)) {
		if name, rest, _ := strings.Cut(line, " "); name == "cpu" {
			p.all, p.idle = sumOfFields(rest, 0, 8), sumOfFields(rest, 3, 5) // user to steal; idle and iowait
		} else if strings.HasPrefix(name, "cpu") {
			p.count++
		}
	}
	p.own = sumOfFields(string(own[bytes.LastIndexByte(own, ')')+1:]), 11, 13) // utime and stime; the name before may have spaces
	return p
}

// sumOfFields adds up the numbers [lo, hi) of a line.
func sumOfFields(line string, lo, hi int) (sum uint64) {
	for i, field := range strings.Fields(line) {
		if n, err := strconv.ParseUint(field, 10, 64); err == nil && lo <= i && i < hi {
			sum += n
		}
	}
	return sum
}

package pacing

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/delivery/push/web"
)

// grid returns endpoints that have no limit, and fail for a share of the requests. Each message has its own group, so
// that a FIFO subscription meets the failures as evenly as the others.
func grid() (rows []row) {
	for _, failure := range []struct {
		name               string
		answer, retryAfter int
	}{
		{"429", 429, 0}, {"429 with Retry-After", 429, 10}, {"500", 500, 0}, {"502", 502, 0}, {"503", 503, 0},
		{"timeout", silent, 0}, {"reset", resets, 0},
	} {
		for _, n := range []int{500, 50, 10, 3} {
			for _, latency := range []time.Duration{5 * time.Millisecond, fast} {
				random := endpoint{latency: latency, badAnswer: failure.answer, retryAfter: failure.retryAfter}
				same := random
				random.failsOneIn, same.isBad = n, atRandom(n)
				name := fmt.Sprintf("%s, 1 in %d, %v, ", failure.name, n, latency)
				rows = append(rows, row{name: name + "at random", endpoint: random, ownGroups: true, oneIn: n})
				rows = append(rows, row{name: name + "same messages", endpoint: same, ownGroups: true, oneIn: n})
			}
		}
	}
	return rows
}

// Each cell of the grid lasts a virtual hour, and is compared with testdata/grid-0.7.0.txt.
func TestGridIsNoWorseThanInRelease070(t *testing.T) {
	released := readCells(t, "testdata/grid-0.7.0.txt")
	for i, r := range grid() {
		for j, c := range consumers {
			if !isSampled(i, j) {
				continue
			}
			for _, load := range loads {
				t.Run(r.name+"/"+load+"/"+c.name, func(t *testing.T) {
					require.Len(t, released[r.name+"/"+load], len(consumers))
					got, before := r.run(t, c, load, true), released[r.name+"/"+load][j]
					t.Logf("%s/%s/%s: %v, before %v", r.name, load, c.name, got, before)
					r.compare(t, got, before)
				})
			}
		}
	}
}

// compare checks that a cell is at most a tenth worse than before.
func (r *row) compare(t *testing.T, got, before cell) {
	assert.LessOrEqual(t, got.duplicates, before.duplicates*11/10, "duplicates")
	assert.LessOrEqual(t, got.givenUp, before.givenUp*11/10, "given up")
	// Frequent failures come in runs, which depend on the order of simultaneous events. So these cells vary by more than
	// a tenth between two runs of one release. A run of refusals also opens the circuit, which holds the retries.
	// The cells with Retry-After, status 500 or a reset vary less.
	least := 0.7
	if r.oneIn > 10 || r.retryAfter > 0 || r.badAnswer == 500 || r.badAnswer == resets {
		least = 0.9
		recovery := before.recovery*11/10 + time.Second // the file has whole seconds
		assert.LessOrEqual(t, got.recovery, recovery, "recovery")
	}
	if before.speed == 0 {
		assert.GreaterOrEqual(t, float64(got.share), least*float64(before.share), "share")
	}
	assert.GreaterOrEqual(t, got.speed, least*before.speed, "speed")
}

// readCells reads lines of the form "| ENDPOINT | LOAD | CELL | ... |", with a cell for each consumer.
func readCells(t *testing.T, path string) map[string][]cell {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	cells := make(map[string][]cell)
	for line := range strings.Lines(string(text)) {
		fields := strings.Split(strings.Trim(line, "| \n"), " | ")
		name := fields[0] + "/" + fields[1]
		for _, field := range fields[2:] {
			var c cell
			const format = "%d%% %d/%d/%d %ds %g/s"
			_, err := fmt.Sscanf(field, format, &c.share, &c.duplicates, &c.givenUp, &c.retried, &c.recovery, &c.speed)
			require.NoError(t, err, line)
			c.recovery *= time.Second
			cells[name] = append(cells[name], c)
		}
	}
	return cells
}

func TestFixedPacingIsNearlyAsFastAsWithStatus422(t *testing.T) {
	for i, r := range grid() {
		if r.oneIn < 10 {
			continue
		}
		rejecting := r
		rejecting.badAnswer = 422
		if r.badAnswer == silent {
			rejecting.badLatency = web.Timeout - 10*time.Millisecond
		}
		for j, c := range consumers {
			// For SNS, status 422 is final, so it would save the retries.
			if c.name == "sns" || !isSampled(i, j) {
				continue
			}
			c.fixed = true
			t.Run(r.name+"/"+c.name, func(t *testing.T) {
				got, want := r.run(t, c, "backlog", true).speed, rejecting.run(t, c, "backlog", true).speed
				t.Logf("%s, %s: %.0f%% of %.4g/s", r.name, c.name, 100*got/want, want)
				assert.GreaterOrEqual(t, got, 0.8*want)
			})
		}
	}
}

// isSampled reports whether the cell in this row and column of the grid runs. At the short size, one in 37 does. That
// is a prime, so the sample varies in every dimension.
func isSampled(row, column int) bool { return isHour() || (row*len(consumers)+column)%37 == 0 }

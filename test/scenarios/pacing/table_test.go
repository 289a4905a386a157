package pacing

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// row is an endpoint with the limits for its cells.
type row struct {
	name string
	endpoint
	badGroup  string        // the group of all bad messages; empty: each has its own
	fair      bool          // the groups take turns; otherwise only a FIFO subscription sees them
	oneIn     int           // in the grid: one in this many requests or messages fails
	ownGroups bool          // each good message has its own group too
	interval  time.Duration // between the messages of steady traffic; 0: four seconds
}

const (
	fast          = 200 * time.Millisecond
	busy          = 500 * time.Millisecond
	overLimit     = 80 * time.Millisecond
	justOverLimit = time.Second * 100 / (105 * limitedRate)
	tenMinutes    = 10 * time.Minute
)

func every(n int) func(int) bool { return func(number int) bool { return number%n == n/2 } }

// atRandom selects one message in n on average, so that some bad messages are close together.
func atRandom(n int) func(int) bool {
	return func(number int) bool { return isDrawn(number, 1, n) }
}

// isDrawn selects one request in n on average. It selects the same requests in every run.
func isDrawn(number, request, n int) bool {
	return rand.New(rand.NewPCG(uint64(number), uint64(request))).IntN(n) == 0
}

func twentyInARow(number int) bool { return number >= 50 && number < 70 }

func fortyInARow(number int) bool { return number >= 50 && number < 90 }

func allBut(f func(int) bool) func(int) bool { return func(number int) bool { return !f(number) } }

func down(answer int) endpoint {
	return endpoint{latency: fast, outage: tenMinutes, outageAnswer: answer}
}

var table = []row{
	{name: "unlimited", latency: fast},
	{name: "one worker", latency: slowWorker, oneWorker: true, interval: time.Second},
	{name: "pool of 100", latency: fast, pool: 100},
	{
		name: "closes idle connections", interval: 2500 * time.Millisecond,
		latency: fast, idleClose: 2 * time.Second,
	},
	{name: "500 for 1%", latency: time.Second, isBad: every(100), badAnswer: 500, interval: busy},
	{
		name: "500 at random", interval: busy,
		latency: time.Second, isBad: atRandom(100), badAnswer: 500,
	},
	{name: "502 for 1%", latency: time.Second, isBad: every(100), badAnswer: 502, interval: busy},
	{name: "20 hang", latency: time.Second, isBad: twentyInARow, badAnswer: silent, interval: busy},
	{
		name: "20 crash with 502", interval: time.Second,
		latency: fast, isBad: twentyInARow, badAnswer: 502,
	},
	{
		name: "one group gets 500", badGroup: "bad", interval: time.Second,
		latency: fast, isBad: every(groups), badAnswer: 500,
	},
	{
		name: "one tenant gets 429", badGroup: "bad", interval: time.Second,
		latency: fast, isBad: every(100), badAnswer: 429, retryAfter: 60,
	},
	{
		name: "a tenant's burst gets 429", badGroup: "bad", fair: true, interval: busy,
		latency: fast, isBad: fortyInARow, badAnswer: 429, retryAfter: 30,
	},
	{
		name: "a burst without groups gets 429", badGroup: "bad", interval: busy,
		latency: fast, isBad: fortyInARow, badAnswer: 429, retryAfter: 30,
	},
	{
		name: "a tenant's flood gets 429", badGroup: "bad", fair: true, interval: busy,
		latency: fast, isBad: allBut(every(20)), badAnswer: 429, retryAfter: 30,
	},
	{
		name: "a tenant's flood gets 503", badGroup: "bad", fair: true, interval: busy,
		latency: fast, isBad: allBut(every(20)), badAnswer: 503, retryAfter: 30,
	},
	{
		name: "retries beside a tenant's flood", badGroup: "bad", fair: true, interval: busy,
		latency: fast, isBad: allBut(every(60)), badAnswer: 429, retryAfter: 30, firstAnswer: 502,
	},
	{name: "quota for each minute", latency: fast, quota: 100, interval: busy},
	{
		name: "limiter with 429", interval: overLimit,
		latency: 20 * time.Millisecond, limiter: 429, retryAfter: 1,
	},
	{name: "limiter with 503", latency: 20 * time.Millisecond, limiter: 503, interval: overLimit},
	{
		name: "5% above a limiter with 429", interval: justOverLimit,
		latency: 20 * time.Millisecond, limiter: 429, retryAfter: 1,
	},
	{
		name: "5% above a limiter with 503", interval: justOverLimit,
		latency: 20 * time.Millisecond, limiter: 503,
	},
	{
		name: "restart with 502", interval: time.Second,
		latency: fast, outage: 10 * time.Second, outageAnswer: 502,
	},
	{name: "down, refusing", endpoint: down(refuses)},
	{name: "down, 503", endpoint: down(503)},
	{name: "down, 429", latency: fast, outage: tenMinutes, outageAnswer: 429, retryAfter: 30},
	{name: "down, 504", endpoint: down(504)},
	{name: "down, silent", endpoint: down(silent)},
	{name: "frozen, then one worker", endpoint: down(frozen)},
}

// size returns the number of messages and the length of a row's cells.
func (r *row) size(backlog, hour bool) (messages int, length time.Duration) {
	interval := cmp.Or(r.interval, 4*time.Second)
	switch {
	case backlog && r.limiter == 503: // in a short backlog, the random delay of one group's retry would decide the share
		return 2000, time.Hour
	case !hour:
		return 300, 300 * interval
	case backlog:
		return 2000, time.Hour
	case r.limiter != 0: // an hour would take most of the processor time
		return 3000, 3000 * interval
	}
	return int(time.Hour / interval), time.Hour
}

func isHour() bool { return os.Getenv("CMQ_PACING_HOUR") != "" }

// run returns one cell of the row.
func (r *row) run(t *testing.T, c consumer, load string, hour bool) (got cell) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { <-time.After(2 * time.Minute) }) // the server finishes its requests
		messages, length := r.size(load == "backlog", hour)
		got = measure(t, r, c, load == "backlog", messages, length)
	})
	return got
}

var loads = []string{"steady", "backlog"}

func TestPacing(t *testing.T) {
	for _, r := range table {
		for _, load := range loads {
			t.Run(r.name+"/"+load, func(t *testing.T) {
				line := "| " + r.name + " | " + load + " |"
				for _, c := range consumers {
					t.Run(c.name, func(t *testing.T) {
						got := r.run(t, c, load, isHour())
						line += fmt.Sprint(" ", got, " |")
						goalOf(r.name+"/"+load+"/"+c.name).check(t, got)
					})
				}
				t.Log(line)
			})
		}
	}
}

package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
)

// turn is one of several kinds of cluster that do the same work in turns, so that whatever else the machine does befalls all; and what was
// measured of it.
type turn struct {
	name  string
	bin   string
	flags []string // further ones of its nodes
	door  func(c *cluster) (*client.Client, error)
	fewer int // a load of slow requests gets a part of the messages: one in so many; 0: all
	load  func(cl *client.Client, queues []string, n, size int) (sent, taken float64, err error)

	sent, taken []float64 // messages a second
	cpu         []float64 // microseconds a message
}

// takeTurns lets each kind do its load on so many fresh clusters of three nodes: which node leads what, and where its memory lies, is luck
// that lasts as long as a cluster. The report has a line for each turn.
func (o *options) takeTurns(times int, queues []string, kinds ...*turn) error {
	if err := room(3 * 2 * int64(o.messages/times) * int64(o.size+64) * 11 / 10); err != nil {
		return err
	}
	for i := range times {
		for j := range kinds {
			k := kinds[(i+j)%len(kinds)] // none is always the first
			if err := k.take(o, queues, o.messages/times); err != nil {
				return fmt.Errorf("%s: %w", k.name, err)
			}
			o.report.figure("turn %d, %-5s  %s", i+1, k.name, k.last())
		}
	}
	return nil
}

func (t *turn) take(o *options, queues []string, messages int) error {
	messages /= max(1, t.fewer)
	c, err := o.clusterOf(t.bin, 3, t.flags...)
	if err != nil {
		return err
	}
	defer c.close()
	cl, err := t.door(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	for _, q := range queues {
		if err := mustQueue(cl, q, client.Settings{MaxMsgHeapNum: most()}); err != nil {
			return err
		}
	}
	if _, _, err := t.load(cl, queues, messages/10, o.size); err != nil { // so that all connections are there
		return err
	}
	before, err := c.usage()
	if err != nil {
		return err
	}
	sent, taken, err := t.load(cl, queues, messages, o.size)
	if err != nil {
		return err
	}
	after, err := c.usage()
	if err != nil {
		return err
	}
	t.sent, t.taken = append(t.sent, sent), append(t.taken, taken)
	t.cpu = append(t.cpu, float64(after.cpu-before.cpu)/float64(time.Microsecond)/float64(messages))
	return nil
}

func (t *turn) last() string {
	i := len(t.sent) - 1
	return fmt.Sprintf("%6.0f/s sent, %6.0f/s received and deleted, %.1f µs of processor a message", t.sent[i], t.taken[i], t.cpu[i])
}

func middle(all []float64) float64 {
	sorted := slices.Sorted(slices.Values(all))
	return sorted[len(sorted)/2]
}

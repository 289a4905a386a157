package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	testcluster "github.com/opencmq/cmq/test/support/cluster"
)

const (
	// numberDigits is the length of the number with which each body of the subject "recharge" begins.
	numberDigits = 12
	// steadyShare is the least speed beside the whole backlog, as a share of the speed beside little backlog.
	steadyShare = 0.9
)

// peak is a run of the subject "recharge" or "replay".
type peak struct {
	*options
	c     *cluster
	queue *client.Queue

	seen       []atomic.Uint64 // a bit for each message that was received
	duplicates atomic.Int64
	uncertain  atomic.Int64 // messages in requests that failed; only these may arrive twice
}

// recharge fills one queue on three nodes, restarts a node, and drains the queue.
func recharge(o *options) error {
	if o.messages < 10*largestReceive || o.size < numberDigits {
		return fmt.Errorf("-messages must be at least %d, and -size at least %d", 10*largestReceive, numberDigits)
	}
	if err := checkDiskSpace(3 * int64(o.messages) * int64(o.size+40)); err != nil {
		return err
	}
	c, err := o.clusterWith(o.bin, 3, listenOnTCP)
	if err != nil {
		return err
	}
	defer c.close()
	tcp, err := c.tcpClient()
	if err != nil {
		return err
	}
	defer tcp.Close()
	if err := mustQueue(c.client, "recharges", plainSettings()); err != nil {
		return err
	}
	p := &peak{options: o, c: c, queue: tcp.Queue("recharges"), seen: make([]atomic.Uint64, o.messages/64+1)}
	return p.run()
}

func listenOnTCP(c *cluster) error {
	for _, p := range c.nodes {
		addr, err := freePort()
		if err != nil {
			return err
		}
		p.args = append(p.args, "--tcp-addr", addr)
	}
	return nil
}

func (p *peak) run() error {
	sent := p.c.startTenths("messages are sent", int64(p.messages))
	err := p.fill(sent, func(ctx context.Context, bodies []string) ([]string, error) {
		return p.queue.BatchSend(ctx, bodies, 0)
	})
	sent.report(&p.report)
	if err != nil {
		return fmt.Errorf("filling: %w", err)
	}
	size, _ := p.c.nodes[0].disk()
	p.report.figure("node 1 has %s of files", mb(size))
	if err := p.restart(); err != nil {
		return fmt.Errorf("restarting: %w", err)
	}
	received := p.c.startTenths("messages are received and deleted", int64(p.messages))
	err = p.drain(received)
	received.report(&p.report)
	p.report.figure("peak memory of the nodes: %s", p.c.describePeaks())
	missing, again, allowed := int64(p.messages)-received.done, p.duplicates.Load(), p.uncertain.Load()
	err = errors.Join(err, p.report.bound(missing == 0 && again <= allowed,
		"%d messages are missing (0), and %d came twice (%d were in failed requests)", missing, again, allowed))
	if err != nil {
		return err
	}
	return errors.Join(p.judge(sent, 9, 0), p.judge(received, 0, 9))
}

// judge compares the tenth beside the whole backlog with the tenth beside the least. The speed of a machine drifts, so
// either the rate or the processor time may show that they are alike.
func (p *peak) judge(t *tenths, full, empty int) error {
	fullRate, fullCPU := t.between(full, full+1)
	emptyRate, emptyCPU := t.between(empty, empty+1)
	byRate, byCPU := fullRate/emptyRate, emptyCPU/fullCPU
	text := fmt.Sprintf("%s: tenth %d has %.2f of the speed of tenth %d by rate, and %.2f by CPU",
		t.what, full+1, byRate, empty+1, byCPU)
	if p.messages < steadyFrom {
		p.report.figure("%s", text)
		return nil
	}
	return p.report.bound(max(byRate, byCPU) >= steadyShare, "%s (%v)", text, steadyShare)
}

// persist repeats a request for n messages until it succeeds, or maxStall has passed.
func (p *peak) persist(n int, request func(context.Context) error) error {
	ctx := context.Background()
	for begin := time.Now(); ; pause(ctx, 100*time.Millisecond) {
		err := request(ctx)
		if err == nil || time.Since(begin) > maxStall {
			return err
		}
		p.uncertain.Add(int64(n))
	}
}

func (p *peak) fill(sent *tenths, send func(context.Context, []string) ([]string, error)) error {
	var next atomic.Int64
	padding := strings.Repeat("x", p.size-numberDigits)
	return inParallel(256, func(int) error {
		for {
			first := int(next.Add(batch)) - batch
			if first >= p.messages {
				return nil
			}
			bodies := make([]string, min(batch, p.messages-first))
			for i := range bodies {
				bodies[i] = fmt.Sprintf("%0*d%s", numberDigits, first+i, padding)
			}
			err := p.persist(len(bodies), func(ctx context.Context) error {
				_, err := send(ctx, bodies)
				return err
			})
			if err != nil {
				return err
			}
			sent.add(int64(len(bodies)))
		}
	})
}

// restart restarts node 3, and waits until it counts as a copy again, so that another node could stop.
func (p *peak) restart() error {
	node, other := p.c.nodes[2], p.c.nodes[0]
	if err := node.stop(); err != nil {
		return err
	}
	begin := time.Now()
	if err := node.start(); err != nil {
		return err
	}
	if err := node.ready(maxStall); err != nil {
		return err
	}
	ready := time.Since(begin)
	err := p.persist(0, func(context.Context) error {
		_, err := testcluster.Get(fmt.Sprintf("http://%s/cluster/can-stop?node=%d", other.admin, other.id))
		return err
	})
	if err != nil {
		return err
	}
	p.report.figure("a restarted node is ready after %.1f s; another can stop after %.1f s, and %.1f s of its CPU",
		ready.Seconds(), time.Since(begin).Seconds(), node.cpu().Seconds())
	return nil
}

// drain receives and deletes until every message has arrived, or none has for maxStall.
func (p *peak) drain(received *tenths) error {
	var distinct atomic.Int64
	o := client.ReceiveOptions{Max: largestReceive, Wait: time.Second, Visibility: maxStall / 2}
	return inParallel(16, func(int) error {
		for distinct.Load() < int64(p.messages) {
			var messages []client.Message
			err := p.persist(0, func(ctx context.Context) (err error) {
				messages, err = p.queue.ReceiveWith(ctx, o)
				if distinct.Load() == int64(p.messages) {
					return nil
				}
				return err
			})
			if err != nil || len(messages) == 0 {
				return err
			}
			handles, fresh, err := p.check(messages)
			if err != nil {
				return err
			}
			distinct.Add(fresh)
			if p.queue.BatchDelete(context.Background(), handles) != nil { // the messages come again
				p.uncertain.Add(int64(len(handles)))
			}
			received.add(fresh)
		}
		return nil
	})
}

// check records the numbers of messages. fresh counts those that have arrived for the first time.
func (p *peak) check(messages []client.Message) (handles []string, fresh int64, err error) {
	for i := range messages {
		body := messages[i].Body
		number, err := strconv.Atoi(body[:min(len(body), numberDigits)])
		if err != nil || number < 0 || number >= p.messages || len(body) != p.size {
			return nil, 0, fmt.Errorf("message %s has a body that was not sent: %.40q", messages[i].ID, body)
		}
		if bit := uint64(1) << (number % 64); p.seen[number/64].Or(bit)&bit == 0 {
			fresh++
		}
		handles = append(handles, messages[i].Handle)
	}
	p.duplicates.Add(int64(len(messages)) - fresh)
	return handles, fresh, nil
}

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/bench/load"
)

// This file gives cmq's balancer the time to place the queues of a topic. The benchmark itself moves and pins nothing.

const (
	// adminAddr is that of node 1 in scripts/cmq.sh.
	adminAddr = "127.0.0.1:7741"
	// settleRate is the publishes a second while placement settles. It makes a topic busy, but not its set.
	settleRate = 400
	// Placement has also settled if no queue has moved for idleFor, which is twice the time that the balancer needs.
	// An empty plan proves nothing, because the plan appears only after several reports of the sets' load.
	idleFor     = time.Minute
	settleLimit = 10 * time.Minute
)

// topicPlacement is where the queues of a topic are.
type topicPlacement struct {
	Queues   int
	Gathered int // of those, the queues that are only on the topic's set
}

func (p topicPlacement) String() string {
	return fmt.Sprintf("%d of %d queues on the topic's set", p.Gathered, p.Queues)
}

func (n nodes) adminClient() *adminapi.Client {
	c := &adminapi.Client{URL: "http://" + adminAddr, Timeout: sendTimeout}
	if n.tls != nil {
		c.URL = "https://" + adminAddr
		c.Transport = &http.Transport{TLSClientConfig: n.tls, DisableKeepAlives: true}
	}
	return c
}

func (p cmqSDK) placement() (topicPlacement, error) {
	ctx, admin := context.Background(), p.adminClient()
	topic, err := adminapi.GetPlacement.Call(ctx, admin, url.Values{"topic": {p.topicName()}})
	if err != nil {
		return topicPlacement{}, err
	}
	found := topicPlacement{Queues: p.fanOut}
	for _, name := range p.queueNames() {
		queue, err := adminapi.GetPlacement.Call(ctx, admin, url.Values{"queue": {name}})
		if err != nil {
			return topicPlacement{}, err
		}
		if slices.Equal(queue.OnSets(), topic.OnSets()) {
			found.Gathered++
		}
	}
	return found, nil
}

// balancerIsBusy reports whether a relocation is in progress or planned.
func (n nodes) balancerIsBusy() (bool, error) {
	ctx, admin := context.Background(), n.adminClient()
	plan, planErr := adminapi.GetPlan.Call(ctx, admin, nil)
	relocations, err := adminapi.ListRelocations.Call(ctx, admin, nil)
	planned := slices.ContainsFunc(plan.Steps, func(s adminapi.Step) bool { return s.Verb != "stay" })
	return planned || len(relocations.UnderWay) > 0, errors.Join(planErr, err)
}

// settle publishes and consumes at settleRate until placement has settled, and leaves the queues empty.
func (p cmqSDK) settle() error {
	var c clients
	defer c.close()
	c.Size = bodySize
	c.Rate = settleRate
	c.AtMost = true
	if err := errors.Join(p.Consume(&c, peakOutstanding), p.Produce(&c, peakOutstanding)); err != nil {
		return err
	}
	began := time.Now()
	sends := load.Start(context.Background(), c.Spec)
	settled, err := awaitSettled(p.placement, p.balancerIsBusy)
	sends.Finish()
	if err != nil {
		return err
	}
	progress("placement has settled after %.0f s and %d failed requests: %v",
		time.Since(began).Seconds(), sends.Counts().Failed+c.failed.Load(), settled)
	expected := sends.Counts().Sent * int64(p.fanOut)
	for stopped := time.Now(); c.handled.Load() < expected; time.Sleep(100 * time.Millisecond) {
		if time.Since(stopped) > stuckTimeout {
			return fmt.Errorf("while placement settled, only %d of %d messages have arrived", c.handled.Load(), expected)
		}
	}
	return nil
}

// awaitSettled returns when all queues are on the topic's set, or when none has moved for a while.
func awaitSettled(read func() (topicPlacement, error), balancerIsBusy func() (bool, error)) (topicPlacement, error) {
	began := time.Now()
	var last topicPlacement
	for changed := began; time.Since(began) < settleLimit; time.Sleep(time.Second) {
		busy, busyErr := balancerIsBusy()
		now, err := read()
		if err := errors.Join(busyErr, err); err != nil {
			return now, err
		}
		if now != last {
			changed = time.Now()
		}
		last = now
		if now.Gathered == now.Queues && !busy || time.Since(changed) >= idleFor {
			return now, nil
		}
	}
	return last, fmt.Errorf("queues still move after %v, with %v", settleLimit, last)
}

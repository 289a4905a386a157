// Package deployments runs tests that were written for one server on two sites and on split queues. test/protocol and
// test/examples use it. The tests need no change, because a deployment acts when it sees their requests.
package deployments

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/nodetest"
	"github.com/opencmq/cmq/test/support/tier"
)

// Deployment is one way to run the service.
type Deployment struct {
	Name string
	// Start returns the running nodes. Clients must use the last one.
	Start func(t *testing.T, options ...nodetest.Option) []*nodetest.Node
}

// For returns the deployments on which a test runs. With CMQ_TEST_DEPLOYMENTS=all, which the release gate sets, every
// test gets all of them. Otherwise only the tests named in sample do, and only at the large size.
func For(t *testing.T, sample ...string) []Deployment {
	selected := os.Getenv("CMQ_TEST_DEPLOYMENTS")
	require.Contains(t, []string{"", "all"}, selected, "CMQ_TEST_DEPLOYMENTS must be all or empty")
	if selected == "all" || (tier.Large() && slices.Contains(sample, t.Name())) {
		return []Deployment{{"standby", startStandby}, {"switchover", startSwitchover}, {"split", startSplit}}
	}
	return nil
}

// startStandby links two sites. Clients use the site that has only mirrors.
func startStandby(t *testing.T, options ...nodetest.Option) []*nodetest.Node {
	first, second := nodetest.StartSites(t, 1, options...)
	nodes := append(first.Nodes(), second.Nodes()...)
	for _, n := range nodes {
		nodetest.Await(t, func() bool {
			table := n.Meta.Table()
			return table.SharedLevel() == api.SharedLevel(table.Level()) && n.Site.Lease.Status().Why == ""
		})
	}
	return nodes
}

// startSwitchover switches to the second site, which clients use. It switches back before their first receive, so that
// they get messages from former mirrors.
func startSwitchover(t *testing.T, options ...nodetest.Option) (nodes []*nodetest.Node) {
	switchedBack := false
	nodes = startStandby(t, append(options, beforeEachCall(func(call api.Call) {
		if call.Kind() == api.KindReceive && !switchedBack {
			switchedBack = true
			switchOver(t, nodes[1], "site-1")
		}
	}))...)
	switchOver(t, nodes[0], "site-2")
	return nodes
}

func switchOver(t *testing.T, from *nodetest.Node, to string) {
	var plan *adminapi.SwitchPlan
	began := retry(t, func(ctx context.Context) (err error) {
		plan, err = from.Site.Switches.Switch(ctx, &adminapi.SwitchChange{To: to})
		if err == nil && plan.FirstBlocker() != nil {
			return errors.New(string(api.Payload(plan.FirstBlocker())))
		}
		return err
	})
	if began {
		retry(t, func(context.Context) error {
			s := from.Meta.Table().Sites().Switch
			if s.ID() != plan.Switch.SwitchID || s.InProgress() || s.AbortReason != "" {
				return errors.New("the switchover has not succeeded: " + string(api.Payload(s)))
			}
			return nil
		})
	}
}

// startSplit starts three nodes. Before a client first sends or publishes after the creation of a queue, it splits that
// queue into two shards on different sets, unless its settings forbid that.
func startSplit(t *testing.T, options ...nodetest.Option) (nodes []*nodetest.Node) {
	c := nodetest.Start(t, 3, append(options, beforeEachCall(func(call api.Call) {
		if !slices.Contains([]api.Kind{api.KindSend, api.KindPublish, api.KindPrepare}, call.Kind()) {
			return
		}
		for _, q := range nodes[2].Meta.Table().AllQueues() {
			if len(q.Shards) == 1 {
				maybeSplit(t, nodes[2], q)
			}
		}
	}))...)
	c.AwaitNewestLevel()
	return c.Nodes()
}

func maybeSplit(t *testing.T, n *nodetest.Node, q *api.Queue) {
	table := n.Meta.Table()
	if q.Attributes.Keyed() || q.Attributes.MaxInFlight == 1 || table.GetsOrderedDeadLetters(q.ID) {
		return
	}
	split := &meta.Relocate{
		Owner: q.Owner, Name: q.Name, Epoch: q.Placement.Epoch(), Way: api.Sealing,
		Sets: table.DataSets()[:2],
	}
	retry(t, func(ctx context.Context) error {
		table := n.Meta.Table()
		switch now := table.QueueByID(q.ID); {
		case now == nil:
			return nil
		case table.Relocation(q.ID) != nil:
			return errSplitting
		case len(now.ActiveShards()) == 2:
			return nil
		}
		return errors.Join(errSplitting, n.Meta.Change(ctx, split))
	})
	retry(t, func(ctx context.Context) error { // otherwise the controller merges an idle queue
		if n.Meta.Table().QueueByID(q.ID) == nil {
			return nil
		}
		return n.Meta.Change(ctx, &meta.Pin{Subject: split.Subject, Pinned: true})
	})
}

var errSplitting = errors.New("the queue is not split yet")

// retry repeats a step until it succeeds, or marks the test as failed. It may run on a goroutine of a node.
func retry(t *testing.T, step func(context.Context) error) bool {
	return assert.EventuallyWithT(t, func(c *assert.CollectT) { assert.NoError(c, step(t.Context())) },
		nodetest.StepTimeout, time.Millisecond)
}

// beforeEachCall runs f before each request of a client about messages. Other requests wait meanwhile.
func beforeEachCall(f func(api.Call)) nodetest.Option {
	lock := make(chan struct{}, 1) // a wait for a mutex would stop virtual time
	return func(o *node.Options) {
		o.TestServer.Intercept = func(next frontend.Unguarded) frontend.Messages { return interceptor{next, lock, f} }
	}
}

type interceptor struct {
	next   frontend.Messages
	lock   chan struct{}
	before func(api.Call)
}

// Start implements frontend.Messages.
func (i interceptor) Start(by api.Caller, owner, name string, call api.Call, done func(*api.Reply, error)) api.Pending {
	i.lock <- struct{}{}
	i.before(call)
	<-i.lock
	return i.next.Start(by, owner, name, call, done)
}

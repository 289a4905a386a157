package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/relocate"
	"github.com/opencmq/cmq/internal/core/meta"
)

// relocationRunner runs relocate.Run on a node that believes it leads the set of the relocation's first old shard, as relocate.Runner
// does.
type relocationRunner struct {
	*coroutine
	client     *client
	relocation *api.Relocation
	deposed    bool // the node no longer has a reason to run it, and will cancel it soon
}

// stepTimeout is how long a relocation runner waits for the reply to a step.
const stepTimeout = 2 * time.Second

// updateRelocationRunners starts and cancels runners according to the node's metadata table and the sets that it leads. Cancellation
// is delayed by up to two seconds, so that deposed runners overlap with their successors.
func (n *node) updateRelocationRunners() {
	if n.table == nil {
		return
	}
	var mine []*api.Relocation
	for _, r := range n.table.Relocations() {
		if p := n.replica(r.From[0].Set); p != nil && p.r.Leading() {
			mine = append(mine, r)
		}
	}
	for _, c := range n.relocationRunners {
		if !c.deposed && !slices.ContainsFunc(mine, c.runs) {
			c.deposed = true
			n.after(c.client.rng.skewedLow(0, 2*time.Second), c.cancel)
		}
	}
	for _, r := range mine {
		if !slices.ContainsFunc(n.relocationRunners, func(c *relocationRunner) bool { return !c.deposed && c.runs(r) }) {
			n.startRelocationRunner(r)
		}
	}
}

func (c *relocationRunner) runs(r *api.Relocation) bool {
	return c.relocation.QueueID == r.QueueID && c.relocation.Epoch == r.Epoch
}

// startRelocationRunner starts a runner. If the runner ends before the relocation does, another runner starts.
func (n *node) startRelocationRunner(r *api.Relocation) {
	c := &relocationRunner{relocation: r, client: n.newClient(fmt.Sprint("carrier ", n.id, r.QueueID, n.w.now))}
	n.relocationRunners = append(n.relocationRunners, c)
	c.coroutine = n.spawn(func(ctx context.Context, _ *coroutine) {
		if err := relocate.Run(ctx, c, r); err != nil && ctx.Err() == nil {
			n.w.trace.logf(n.w.now, "node %d fails with %s: %v", n.id, n.w.describe(r), err)
			n.w.stats.hit("relocations begun again")
		}
		c.Sleep(ctx, c.client.rng.between(10*time.Millisecond, 200*time.Millisecond))
	})
	c.ended = func() {
		n.relocationRunners = slices.DeleteFunc(n.relocationRunners, func(o *relocationRunner) bool { return o == c })
		n.updateRelocationRunners()
	}
}

// Do implements relocate.Cluster.
func (c *relocationRunner) Do(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	w, got := c.node.w, answer{}
	k := c.client.callLocal(set, req, stepTimeout, func(a answer) {
		got = a
		c.node.exec(c.advance)
	})
	w.ambush.watchStep(c, k)
	c.wait(struct{}{})
	if w.trace.on() {
		w.trace.logf(w.now, "carrier on node %d: %s %d.%d, epoch %d, at set %d: %s",
			c.node.id, stepName(req.Call), req.Shard.Queue(), req.Shard.Ordinal(), c.relocation.Epoch, set, got.summary())
	}
	if got.reply == nil {
		return nil, api.ErrUnknownOutcome
	}
	if c.deposed {
		w.stats.hit("steps of deposed carriers")
	}
	return got.reply, nil
}

func (a answer) summary() string {
	switch {
	case a.reply == nil:
		return string(a.outcome)
	case a.reply.Err != nil:
		return a.reply.Err.Error()
	}
	return fmt.Sprintf("%d %v %v, %d bytes", a.reply.Progress, a.reply.LaneEnds, a.reply.Feed, len(a.reply.Payload))
}

// Table implements relocate.Cluster.
func (c *relocationRunner) Table() *meta.Table { return c.node.table }

// Relocated implements relocate.Cluster.
func (c *relocationRunner) Relocated(ctx context.Context, report *meta.ReportRelocation) error {
	w, step := c.node.w, "report "+report.Stage.String()
	w.ambush.strikeAt(c, relocationPoint{step, beforeCommit})
	c.Sleep(ctx, w.net.latency()+w.knobs.diskLatency)
	if ctx.Err() != nil || !c.node.site.metadata.reachableFrom(c.node) {
		return api.ErrNoContact
	}
	if err := c.node.site.relocator.report(report); err != nil {
		return err
	}
	w.ambush.strikeAt(c, relocationPoint{step, afterCommit})
	c.Sleep(ctx, w.net.latency())
	if ctx.Err() != nil || w.loseReply() {
		return api.ErrUnknownOutcome
	}
	c.node.table = c.node.site.metadata.table()
	return nil
}

// AssignShards implements relocate.Cluster.
func (c *relocationRunner) AssignShards(context.Context, *meta.AssignShards) error {
	panic("BUG: with two sites, relocator.choose only copies")
}

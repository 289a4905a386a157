package route_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/route"
)

// cluster is a fake cluster in which all nodes share one replica of each set, and one node leads each set.
type cluster struct {
	sets          *frontendtest.Sets
	metadataCache *controller.MetadataCache
	nodes         map[api.NodeID]*node
	mu            sync.Mutex
	leader        map[api.SetID]api.NodeID
	dead          map[api.NodeID]bool // cannot be reached
	hung          api.NodeID          // this node no longer answers
	quiet         map[api.NodeID]time.Duration
	partitioned   [2]api.NodeID                  // these two nodes cannot reach each other
	table         func(route.Table) route.Table  // replaces the table on all nodes; nil: the real table
	notified      map[api.ShardID]*api.OpenShard // the last metadata that each shard was notified of
	asked         []string                       // "node:kind", every Local.Start

	noSync    bool // set 0 does not answer Sync
	newLeader bool // the leader of set 0 does not know yet which agents are connected

	sent func(payload []byte) // gets every request to another node; may be nil

	// before and after run around every Local.Start. An error from them becomes its answer.
	before, after func(n api.NodeID, req api.Request) error
}

// node is one member, with its Router.
type node struct {
	*controller.Meta
	c      *cluster
	id     api.NodeID
	behind route.Table // a stale table that is used until the next Sync; nil: the node always has the newest table
	syncs  int
	router router
}

var members = []api.NodeID{1, 2, 3}

// newCluster makes three nodes and the sets 1 and 2, led by nodes 1 and 2.
func newCluster() *cluster {
	c := &cluster{
		metadataCache: controller.NewMetadataCache(), nodes: map[api.NodeID]*node{}, leader: map[api.SetID]api.NodeID{0: 1, 1: 1, 2: 2},
		dead: map[api.NodeID]bool{}, notified: map[api.ShardID]*api.OpenShard{},
	}
	limits := api.DefaultLimits()
	var list []api.Node
	for _, id := range members {
		list = append(list, api.Node{ID: id, TCP: fmt.Sprintf("node%d:7671", id)})
	}
	plan := controller.Plan(1, list, api.AccessKey{}, &limits)
	plan.Sets = plan.Sets[:3]
	c.sets = frontendtest.NewSets(clock.Real(), plan, c.metadataCache, nil, nil)
	for _, id := range members {
		n := &node{c: c, id: id, Meta: controller.NewMeta(controller.MetaConfig{MetadataCache: c.metadataCache, Do: c.do, Replica: func() bool { return true }})}
		n.router = newRouter(route.Config{Node: id, Meta: n, Local: n, Remote: remote{n}, Peer: n.peer, Logger: slog.New(slog.DiscardHandler)})
		c.nodes[id] = n
	}
	return c
}

// do sends a request directly to the set, whichever node leads it.
func (c *cluster) do(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	return api.Await(ctx, func(done func(*api.Reply, error)) api.Pending { return c.sets.Start(set, req, done) })
}

// lead makes a node the leader of a set; 0: it has none.
func (c *cluster) lead(set api.SetID, id api.NodeID) {
	c.mu.Lock()
	c.leader[set] = id
	c.mu.Unlock()
	c.sets.Lead(set, id != 0)
}

// kill makes the node unreachable.
func (c *cluster) kill(id api.NodeID) {
	c.mu.Lock()
	c.dead[id] = true
	c.mu.Unlock()
	for set := api.SetID(1); set <= 2; set++ {
		if c.leader[set] == id {
			c.sets.Lead(set, false)
		}
	}
}

func (n *node) peer(id api.NodeID) liveness.Peer {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	if n.c.isPartitioned(n.id, id) {
		return liveness.Peer{Silence: time.Hour}
	}
	return liveness.Peer{Silence: n.c.quiet[id]}
}

func (c *cluster) isPartitioned(a, b api.NodeID) bool {
	return c.partitioned == [2]api.NodeID{a, b} || c.partitioned == [2]api.NodeID{b, a}
}

// remote is a node as route.Remote.
type remote struct{ *node }

// StartExpiring forwards the call at once. Its answer is lost if the other node dies meanwhile.
func (n remote) StartExpiring(to api.NodeID, payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending {
	n.c.mu.Lock()
	unreached := n.c.dead[to] || n.c.isPartitioned(n.id, to)
	n.c.mu.Unlock()
	if unreached {
		done(nil, fmt.Errorf("node %d: %w", to, api.ErrDropped))
		return api.Answered{}
	}
	if n.c.sent != nil {
		n.c.sent(payload)
	}
	p := &remoteCall{done: done, late: late}
	p.at = n.c.nodes[to].router.Serve(n.id, payload, expires, func(reply []byte, err error) bool {
		if n.c.isDead(to) {
			reply, err = nil, fmt.Errorf("node %d: %w", to, api.ErrUnknownOutcome)
		}
		return p.answer(reply, err)
	})
	return p
}

func (c *cluster) isDead(id api.NodeID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dead[id]
}

// remoteCall is one call to another node.
type remoteCall struct {
	mu       sync.Mutex
	answered bool
	done     func([]byte, error)
	late     func([]byte)
	at       api.Pending
}

func (p *remoteCall) settle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := !p.answered
	p.answered = true
	return first
}

func (p *remoteCall) answer(reply []byte, err error) bool {
	if p.settle() {
		p.done(reply, err)
	} else if err == nil {
		p.late(reply)
	}
	return true
}

func (p *remoteCall) Cancel() {
	if p.settle() {
		p.done(nil, context.Canceled)
		p.at.Cancel()
	}
}

// Start implements route.Local.
func (n *node) Start(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	if err := n.begin(set, req); err != nil {
		done(nil, err)
		return api.Answered{}
	}
	p := &localCall{n: n, done: done}
	p.Pending = n.c.sets.Start(set, req, func(reply *api.Reply, err error) {
		if reply, err = n.end(set, req, reply, err); !n.hangs() {
			p.answer(reply, err)
		}
	})
	return p
}

func (n *node) hangs() bool {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return n.c.hung == n.id
}

func (n *node) begin(set api.SetID, req api.Request) error {
	c := n.c
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = append(c.asked, fmt.Sprintf("%d:%d", n.id, req.Call.Kind()))
	if c.leader[set] != n.id {
		return &api.NotLeaderError{Set: set, Leader: c.leader[set]}
	}
	if c.before != nil {
		if err := c.before(n.id, req); err != nil {
			return err
		}
	}
	switch call := req.Call.(type) {
	case *api.OpenShard:
		c.notified[req.Shard] = call
	case *api.SetShard:
		c.notified[req.Shard] = (*api.OpenShard)(call)
	}
	return nil
}

func (n *node) end(set api.SetID, req api.Request, reply *api.Reply, err error) (*api.Reply, error) {
	c := n.c
	c.mu.Lock()
	defer c.mu.Unlock()
	var not *api.NotLeaderError
	switch {
	case errors.As(err, &not):
		err = &api.NotLeaderError{Set: set, Leader: c.leader[set]}
	case err == nil && c.after != nil:
		err = c.after(n.id, req)
	}
	if err != nil {
		return nil, err
	}
	if req.Call.Kind() == api.KindAgentHeartbeat && c.newLeader {
		reply.MembersComplete = false
	}
	return reply, nil
}

// localCall is a call to a node's own replica, which may hang.
type localCall struct {
	api.Pending
	n    *node
	once sync.Once
	done func(*api.Reply, error)
}

func (p *localCall) answer(reply *api.Reply, err error) {
	p.once.Do(func() { p.done(reply, err) })
}

func (p *localCall) Cancel() {
	p.Pending.Cancel()
	if p.n.hangs() {
		p.answer(nil, context.Canceled)
	}
}

// Table implements route.Meta.
func (n *node) Table() route.Table {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	switch {
	case n.behind != nil:
		return n.behind
	case n.c.table != nil:
		return n.c.table(n.c.metadataCache.Table())
	}
	return n.c.metadataCache.Table()
}

// fallBehind makes the node learn of metadata changes only when it calls Sync.
func (n *node) fallBehind() {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.behind = n.c.metadataCache.Table()
}

// Sync implements route.Meta.
func (n *node) Sync(ctx context.Context) error {
	n.c.mu.Lock()
	if n.c.noSync {
		n.c.mu.Unlock()
		return fmt.Errorf("set 0: %w", cmp.Or(idle(ctx, 8*time.Second), api.ErrNoContact))
	}
	defer n.c.mu.Unlock()
	n.syncs++
	if n.behind != nil {
		n.behind = n.c.metadataCache.Table()
	}
	return ctx.Err()
}

func idle(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}

// create makes a queue whose shards are not open, in sets 1 and 2 in turn.
func (c *cluster) create(owner, name string, shards int, settings api.QueueSettings) (*api.Queue, error) {
	command := &meta.CreateQueue{Owner: owner, Name: name, Settings: settings, Shards: shards}
	reply, err := c.do(context.Background(), api.ControllerSet, api.Request{Call: &api.Meta{Payload: meta.Encode(command)}})
	if err != nil {
		return nil, err
	}
	return meta.DecodeQueue(reply.Payload)
}

// ask sends a call to a shard. It returns nil if the shard does not exist.
func (c *cluster) ask(shard api.ShardID, call api.Call) *api.Reply {
	for set := api.SetID(1); set <= 2; set++ {
		if c.leader[set] == 0 || c.dead[c.leader[set]] {
			c.sets.Lead(set, true)
		}
		reply, err := c.do(context.Background(), set, api.Request{Shard: shard, Call: call})
		if err == nil && (reply.Err == nil || !reply.Err.Is(api.ErrQueueNotExist)) {
			return reply
		}
	}
	return nil
}

// holds returns the numbers of the shard's receivable and locked messages, or -1 if the shard does not exist.
func (c *cluster) holds(shard api.ShardID) (active, locked int) {
	reply := c.ask(shard, &api.Status{})
	if reply == nil {
		return -1, -1
	}
	return int(reply.Status.Active), int(reply.Status.Inactive)
}

// limit lets a shard hold no more than one message.
func (c *cluster) limit(shard api.ShardID) {
	attributes := api.DefaultQueueAttributes()
	set := &api.SetShard{Version: 1 << 30, Attributes: attributes.ShardAttributes}
	set.Attributes.MaxMsgHeapNum = 1
	c.ask(shard, set)
}

// change changes a queue as its owner would.
func (c *cluster) change(t *testing.T, settings api.QueueSettings) {
	_, err := c.router(1).SetQueueAttributes(context.Background(), "me", "q", settings)
	require.NoError(t, err)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = nil
}

// otherQueues is a table that returns modified queues.
type otherQueues struct {
	route.Table
	as func(api.Queue) *api.Queue
}

func (t otherQueues) Queue(owner, name string) *api.Queue {
	q := t.Table.Queue(owner, name)
	if q == nil {
		return nil
	}
	return t.as(*q)
}

// queues makes all nodes see each queue as the function as returns it. A nil result hides the queue.
func (c *cluster) queues(as func(api.Queue) *api.Queue) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.table = func(t route.Table) route.Table { return otherQueues{t, as} }
}

func none(api.Queue) *api.Queue { return nil }

package replicas

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/ops/recovery"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// The sets between which messages are transferred. In a cluster of five, they share only node 3.
const sendingSet, receivingSet api.SetID = 3, 1

// TestNoNumberRepeatsAfterGoingBackInTime lists the ways in which a set goes back in time. Each has traffic that
// survives, traffic that is lost, and new traffic. timeline.traffic lists the numbers.
func TestNoNumberRepeatsAfterGoingBackInTime(t *testing.T) {
	t.Parallel()
	for name, goBack := range map[string]func(*testing.T) *timeline{
		"the sender is recovered beside intact sets": func(t *testing.T) *timeline {
			l := newTimeline(t, 5).loseMajorityOfLaggingNode()
			recoverTogether(t, l.Cluster, 1, 2, 3)
			return l.start(1, 2, 3)
		},
		"the survivors are recovered on separate machines": recoverSeparately,
		"the receiver is recovered":                        recoverOlder(1, receivingSet),
		"the metadata is recovered":                        recoverOlder(1, api.ControllerSet),
		"the sender and the metadata are recovered":        recoverOlder(1, sendingSet, api.ControllerSet),
		"an old copy of the sender is recovered twice":     recoverOlder(2, sendingSet),
		"an old copy of the metadata is recovered twice":   recoverOlder(2, api.ControllerSet),
		"copies of five nodes are restored":                restoreCopiesOfFive,
		"a backup is restored twice":                       restoreTwice,
		"a restored site fails over, and is seeded again":  failOverAndBack,
		"a linked site is recovered, and unlinks":          recoverLinkedSite,
		"the target of a move is lost after taking over":   recoverTargetOfMove(5),
		"the target is lost, and the source is complete":   recoverTargetOfMove(1),
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) { goBack(t).traffic() })
		})
	}
}

func (l *timeline) loseMajorityOfLaggingNode() *timeline {
	l.Stop(3)
	l.traffic()
	l.StopTogether(1, 2, 4, 5)
	return l
}

// recoverSeparately recovers the sender on a machine whose metadata lacks the newest queues.
func recoverSeparately(t *testing.T) *timeline {
	l, cluster := newTimeline(t, 5).loseMajorityOfLaggingNode(), datadir.Number(0)
	for _, id := range []api.NodeID{3, 2, 1} {
		others := slices.DeleteFunc([]api.NodeID{1, 2, 3}, func(other api.NodeID) bool { return other == id })
		request := recovery.Request{Dirs: []string{nodetest.DataDir}, Elsewhere: others, ID: cluster, Dial: nodetest.Dial}
		plan, err := recovery.Survey(l.Machine(id).Disk.Mount(), request)
		require.NoError(t, err)
		require.NoError(t, plan.Apply())
		cluster = plan.NewID
	}
	delete(l.seen, l.names[1]) // a shard that the leader opens again skips only transfer numbers
	return l.start(1, 2, 3)
}

// recoverOlder recovers node 1 several times, always with the same older copy of some sets.
func recoverOlder(times int, sets ...api.SetID) func(*testing.T) *timeline {
	return func(t *testing.T) *timeline {
		l, saved := newTimeline(t, 3), vfs.NewDisk(rand.New(rand.NewPCG(1, 2))).Mount()
		l.Stop(1)
		copyDisk(t, l.Machine(1).Disk.Mount(), nodetest.DataDir, saved, nodetest.DataDir)
		l.start(1)
		for range times {
			l.traffic()
			l.stopAll()
			disk := l.Machine(1).Disk.Mount()
			for _, set := range sets {
				dir := datadir.SetDir(nodetest.DataDir, set)
				require.NoError(t, store.RemoveDir(disk, dir, func() error { return nil }))
				copyDisk(t, saved, dir, disk, dir)
			}
			plan, err := recovery.Survey(disk, recovery.Request{Dirs: []string{nodetest.DataDir}, OldCopies: true, Dial: nodetest.Dial})
			require.NoError(t, err)
			require.NoError(t, plan.Apply())
			l.start(1)
		}
		return l
	}
}

// restoreCopiesOfFive copies running nodes one after the other, so that the sender's copy is older than the receiver's.
func restoreCopiesOfFive(t *testing.T) *timeline {
	l, copies := newTimeline(t, 5), map[api.NodeID]*vfs.Disk{}
	for _, id := range []api.NodeID{5, 4, 3, 2, 1} {
		copies[id] = l.Machine(id).Disk.Fork(rand.New(rand.NewPCG(1, 2)))
		l.round++
		l.publish(l.names[0])
		<-time.After(time.Second)
	}
	l.traffic()
	l.StopTogether(l.IDs()...)
	for id, disk := range copies {
		l.Machine(id).Disk = disk
	}
	require.NoError(t, tryRecoverWith(t, l.Cluster, recovery.Request{FromCopies: true}, l.IDs()...))
	return l.start(l.IDs()...)
}

func awaitThreeReplicas(c *nodetest.Cluster) {
	incomplete := func(s *api.Set) bool { return len(s.Replicas) < 3 || s.Wanted != nil }
	complete := func() bool { return !slices.ContainsFunc(c.Node(1).Meta.Table().Sets(), incomplete) }
	require.Eventually(c.T, complete, 5*time.Minute, time.Second)
}

func TestCopiesOfAllNodesServeNothingWithoutTheNewestReplica(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3, nodetest.Quiet)
		c.AwaitNewestLevel()
		require.NoError(t, fixture.CreateQueue(c, c.Node(1), "pay"))
		_, err := c.CMQ(1).Queue("pay").Send(c.Context(), "paid")
		require.NoError(t, err)
		c.AwaitReplicated()
		c.StopTogether(2, 3)
		c.Stop(1)
		require.NoError(t, tryRecoverWith(t, c, recovery.Request{FromCopies: true}, 1, 2, 3))

		c.Restart(2, balancing)
		c.Restart(3, balancing)
		<-time.After(10 * time.Second)
		for _, n := range c.Nodes() {
			require.Empty(t, n.Sets.All(), "node %d could form a second majority", n.ID)
		}
		c.Restart(1, balancing)
		c.AwaitReady()
		awaitThreeReplicas(c)
		c.Stop(1)
		got, err := c.CMQ(2).Queue("pay").Receive(c.Context(), time.Second)
		require.NoError(t, err)
		require.Equal(t, "paid", got.Body)
	})
}

func restoreTwice(t *testing.T) *timeline {
	l, place := newTimeline(t, 3), backup.Dir(t.TempDir())
	_, err := backup.Create(l.Context(), fixture.BackupSource(l.Node(1), func() {}), place, backup.Options{})
	require.NoError(t, err)
	for range 2 {
		l.traffic()
		l.stopAll()
		l.EmptyDisks(1)
		_, err = backup.Restore(l.Context(), place, backup.Target{FS: l.Machine(1).Disk.Mount(), Dir: nodetest.DataDir, Node: 1})
		require.NoError(t, err)
		l.start(1)
	}
	l.createsNothing = true // two restores of one backup assign the same queue ids
	return l
}

func failOverAndBack(t *testing.T) *timeline {
	l := restoreTwice(t)
	north, south := l.Cluster, nodetest.StartSite(t, 2, 1, fixture.KeepAudit, nodetest.Quiet)
	nodetest.LinkSites(t, north.Node(1), south.Node(1))
	l.traffic()
	heal := nodetest.Cut(north.Machines(), south.Machines())
	l.traffic()
	north.Stop(1)
	south.Node(1).MustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true, OperatorConfirmed: true}, south.Node(1))
	l.Cluster = south
	l.traffic()
	heal()
	l.Cluster = north
	l.start(1)
	south.Node(1).MustSwitch(t, adminapi.SwitchChange{To: "site-1"}, south.Node(1))
	return l
}

func recoverLinkedSite(t *testing.T) *timeline {
	l, other := newTimeline(t, 5), nodetest.StartSite(t, 2, 1, nodetest.Quiet)
	nodetest.LinkSites(t, l.Node(1), other.Node(1))
	l.traffic()
	l.loseMajorityOfLaggingNode()
	other.Stop(1)
	l.requireNoSeparateRecovery("linked with another site")
	recoverTogether(t, l.Cluster, 1, 2, 3)
	l.start(1, 2, 3)
	l.Node(1).MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink, OperatorConfirmed: true})
	return l
}

func (l *timeline) requireNoSeparateRecovery(reason string) {
	request := recovery.Request{Dirs: []string{nodetest.DataDir}, Elsewhere: []api.NodeID{1, 2}, Dial: nodetest.Dial}
	plan, err := recovery.Survey(l.Machine(3).Disk.Mount(), request)
	require.NoError(l.T, err)
	require.ErrorContains(l.T, plan.Apply(), reason)
}

// cleanUpBlocker makes the source of a move keep its copy.
type cleanUpBlocker struct {
	route.Local
	blocks *atomic.Bool
}

func (b cleanUpBlocker) Start(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	if h, ok := req.Call.(*api.Handover); ok && h.Step == api.StepCleanUp && b.blocks.Load() {
		done(nil, api.ErrNoContact)
		return nil
	}
	return b.Local.Start(set, req, done)
}

// loseTargetOfMove moves a topic to sendingSet, from a set that keeps its majority.
func loseTargetOfMove(t *testing.T, sourceSet api.SetID) *timeline {
	var blocks atomic.Bool
	l := newTimeline(t, 5, func(o *node.Options) {
		o.TestServer.InterceptSets = func(sets route.Local) route.Local { return cleanUpBlocker{sets, &blocks} }
	})
	move := func(to api.SetID) {
		topic := adminapi.Subject{Name: l.names[0], Topic: true}
		change := &adminapi.PlacementChange{Subject: topic, Do: "move", To: []api.SetID{to}}
		_, err := adminapi.ChangePlacement.Call(l.Context(), l.Node(1).AdminClient(), change)
		require.NoError(t, err)
		<-time.After(10 * time.Second)
		require.Equal(t, to, l.table().Topic("1", topic.Name).Set)
	}
	move(sourceSet)
	l.Stop(3)
	blocks.Store(true)
	move(sendingSet)
	l.publish(l.names[0])
	l.StopTogether(1, 2, 4, 5)
	blocks.Store(false)
	return l
}

func recoverTargetOfMove(sourceSet api.SetID) func(*testing.T) *timeline {
	return func(t *testing.T) *timeline {
		l := loseTargetOfMove(t, sourceSet)
		err := tryRecoverTogether(t, l.Cluster, 1, 2, 3)
		require.ErrorContains(t, err, fmt.Sprintf("Recover set %d too", sourceSet))
		for _, id := range []api.NodeID{1, 2, 3} {
			if strings.Contains(err.Error(), datadir.SetDir(fmt.Sprint("copy", id), sourceSet)) {
				dir := datadir.SetDir(nodetest.DataDir, sourceSet)
				require.NoError(t, store.RemoveDir(l.Machine(id).Disk.Mount(), dir, func() error { return nil }))
			}
		}
		recoverTogether(t, l.Cluster, 1, 2, 3)
		return l.start(1, 2, 3)
	}
}

// timeline is a cluster with the numbers that its clients have seen, also in lost histories. Clients use node 1.
type timeline struct {
	*nodetest.Cluster
	// Each name stands for a topic and a queue on sendingSet, which both feed the queue name+"-sink" on receivingSet.
	names          []string
	seen           map[string]map[string]bool // by the name within which the numbers must be unique
	round          int
	createsNothing bool
}

func newTimeline(t *testing.T, size int, changes ...nodetest.Option) *timeline {
	c := nodetest.StartSite(t, 1, size, append(changes, fixture.KeepAudit, nodetest.Quiet)...)
	l := &timeline{Cluster: c, seen: map[string]map[string]bool{}}
	l.aws("sqs", "CreateQueue", "QueueName", "q.fifo", "Attribute.1.Name", "FifoQueue", "Attribute.1.Value", "true")
	l.traffic()
	return l
}

func (l *timeline) table() *meta.Table { return l.Node(1).Meta.Table() }

func (l *timeline) start(ids ...api.NodeID) *timeline {
	for _, id := range ids {
		l.Restart(id)
	}
	l.AwaitReady()
	return l
}

func (l *timeline) stopAll() {
	for _, n := range l.Nodes() {
		l.Stop(n.ID)
	}
}

func (l *timeline) aws(service, action string, params ...string) map[string]string {
	response, err := l.AWS(1).Call(l.Context(), service, action, params...)
	require.NoError(l.T, err)
	require.False(l.T, response.Refused(), "%v", response)
	return response
}

func (l *timeline) requireNew(scope, kind string, number any) {
	l.T.Helper()
	text := fmt.Sprint(kind, " ", number)
	require.False(l.T, l.seen[scope][text], "%s repeats in round %d", text, l.round)
	if l.seen[scope] == nil {
		l.seen[scope] = map[string]bool{}
	}
	l.seen[scope][text] = true
}

// traffic uses every number that another set or a client remembers.
func (l *timeline) traffic() {
	<-time.After(12 * time.Second) // for elections, and for the comparison that opens missing shards
	l.round++
	if !l.createsNothing {
		l.create(fmt.Sprint("round", l.round))
	}
	for _, name := range l.names {
		if l.table().Queue("1", name) != nil {
			l.publish(name)
			l.deadLetter(name)
			l.moveByJob(name)
		}
	}
	sent := l.aws("sqs", "SendMessage", "QueueUrl", "q.fifo", "MessageBody", "m", "MessageGroupId", "g",
		"MessageDeduplicationId", fmt.Sprint(l.round))
	l.requireNew("", "sequence number", sent["SequenceNumber"])
	<-time.After(2 * time.Second) // for the followers and mirrors, and for the transfer of the audit records
	if !l.createsNothing {
		lines, err := fixture.AuditLines(l.Context(), l.Node(1))
		require.NoError(l.T, err)
		require.Contains(l.T, string(slices.Concat(lines...)), fmt.Sprint("round", l.round))
	}
}

// create adds a name. A resource goes to the emptiest set, so it first fills the other sets.
func (l *timeline) create(name string) {
	router, sink := l.Node(1).Router, name+"-sink"
	createQueue := func(name string, settings api.QueueSettings) api.SetID {
		id, err := router.CreateQueue(l.Context(), "1", name, settings)
		require.NoError(l.T, err)
		l.requireNew("", "queue id", id)
		return l.table().QueueByID(id).Shards[0].Set
	}
	fill := func(deleted error) {
		require.NoError(l.T, deleted)
		<-time.After(time.Second) // until the deleted shard no longer counts
		createQueue(fmt.Sprint("filler", l.table().Version()), api.QueueSettings{})
	}
	for createQueue(sink, api.QueueSettings{}) != receivingSet {
		fill(router.DeleteQueue(l.Context(), "1", sink))
	}
	for createQueue(name, api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: sink, MaxReceiveCount: 1}}) != sendingSet {
		fill(router.DeleteQueue(l.Context(), "1", name))
	}
	for {
		_, err := router.CreateTopic(l.Context(), "1", name, api.TopicSettings{})
		require.NoError(l.T, err)
		if l.table().Topic("1", name).Set == sendingSet {
			break
		}
		fill(router.DeleteTopic(l.Context(), "1", name))
	}
	_, err := router.Subscribe(l.Context(), "1", name, "s", api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: &sink})
	require.NoError(l.T, err)
	l.names = append(l.names, name)
}

func (l *timeline) body(kind string) [][]byte { return [][]byte{fmt.Append(nil, kind, l.round)} }

func (l *timeline) publish(name string) {
	ids, err := l.Node(1).Calls().Publish(l.Context(), "1", name, l.body("published"), api.Publication{})
	require.NoError(l.T, err)
	l.requireNew("", "message id", ids[0])
	l.requireArrival(name, "published")
}

func (l *timeline) deadLetter(name string) {
	l.send(name, "dead")
	l.receive(name, "dead")
	l.requireArrival(name, "dead")
}

func (l *timeline) moveByJob(name string) {
	l.send(name, "moved")
	job := &api.Job{ID: uint64(l.round), Spec: &api.JobSpec{Target: name + "-sink"}}
	_, err := frontend.Ask(l.Context(), l.Node(1).FrontendRouter, "1", name, job)
	require.NoError(l.T, err)
	l.requireArrival(name, "moved")
}

func (l *timeline) send(queue, kind string) {
	epoch, err := l.Node(1).Calls().OpenSession(l.Context(), "1", queue, 7)
	require.NoError(l.T, err)
	l.requireNew(queue, "session epoch", epoch)
	ids, err := l.Node(1).Calls().SendOnce(l.Context(), "1", queue, l.body(kind), 0, api.Session{ID: 7, Epoch: epoch, Number: 1})
	require.NoError(l.T, err)
	l.requireNew("", "message id", ids[0])
}

func (l *timeline) receive(queue, kind string) []api.Handle {
	messages, err := l.Node(1).Calls().Receive(l.Context(), "1", queue, 16, new(10*time.Second), time.Second)
	require.NoError(l.T, err)
	require.Len(l.T, messages, 1, "%s in %s", l.body(kind), queue)
	require.Equal(l.T, l.body(kind)[0], messages[0].Body)
	l.requireNew(queue, "receipt handle", messages[0].Handle)
	return api.HandlesOf(messages)
}

func (l *timeline) requireArrival(name, kind string) {
	_, err := l.Node(1).Calls().Delete(l.Context(), "1", name+"-sink", l.receive(name+"-sink", kind))
	require.NoError(l.T, err)
}

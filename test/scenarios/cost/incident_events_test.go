//go:build integration && !race

package cost

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// event is a column of the table: occasional work on a backlog.
type event struct {
	name     string
	nodes    int
	expires  bool // the backlog has a short retention
	needsDue bool // the event affects only messages that are due, so delays are short
	copies   bool // the event copies the backlog in parts; see copiedItems
	// prepare may be nil. Its work is not measured.
	prepare func(*scene)
	// run returns when the work is done, and checks that it was done.
	run func(*scene)
	// elections, unless it is nil, waits for elections in all sets that follow the work. Their bytes are not counted,
	// because a change of leader has its own column.
	elections func(*scene)
}

var events = []event{
	{name: "emptied node", nodes: 3, prepare: emptyNode, run: refillNode, elections: awaitElections},
	{name: "move, split", nodes: 3, copies: true, run: moveAndSplit},
	{name: "seeding", nodes: 1, copies: true, prepare: startStandby, run: seedStandby},
	{name: "backup", nodes: 1, run: takeBackup},
	{name: "expiry", nodes: 1, expires: true, needsDue: true, run: awaitExpiry},
	{name: "purge", nodes: 1, run: purge},
	{name: "job", nodes: 1, needsDue: true, prepare: awaitDue, run: runJobOfShape},
	{name: "listing", nodes: 1, run: listAll},
	{name: "new leader", nodes: 3, run: changeLeader},
}

// layout returns the placement of the queue or topic.
func (s *scene) layout() *api.Queue {
	require.NoError(s.t, s.Node(1).Meta.Sync(s.ctx))
	layout, _ := s.Node(1).Meta.Table().Layout(s.subject())
	return layout
}

// replica returns the replica of a set on a node, or nil.
func (s *scene) replica(n *nodetest.Node, id api.SetID) (*set.Host, *set.Replica) {
	for _, h := range n.Sets.All() {
		if h.ID == id {
			return h.Host, h.Raft
		}
	}
	return nil, nil
}

// emptyNode prepares an event with elections: a replica that has forgotten its votes returns in a higher term.
func emptyNode(s *scene) {
	s.awaitTruncatedLog()
	s.Stop(3)
	s.EmptyDisks(3)
	<-time.After(2 * time.Second) // for the elections
}

// awaitTruncatedLog empties all logs, as time would, so that a new replica needs snapshots.
func (s *scene) awaitTruncatedLog() {
	for _, n := range s.Nodes() {
		for _, h := range n.Sets.All() {
			applied := h.Host.Status().Applied
			h.Host.Exec(func(set.Now) { h.Raft.PurgeLog() })
			s.await(func() bool { return h.Host.Status().First > applied })
		}
	}
}

func refillNode(s *scene) {
	s.Restart(3)
	s.awaitReplicas(func(status set.Status) bool {
		return status.SnapshotIndex > 0 && !status.Fetching && !status.Repairing
	})
}

// awaitElections waits until the refilled node takes part again. How often a leader changes meanwhile is random.
func awaitElections(s *scene) {
	s.AwaitReady()
	s.awaitReplicas(func(status set.Status) bool { return status.CaughtUp })
	s.AwaitReplicated()
}

// awaitReplicas waits until the condition holds for all data sets on the emptied node.
func (s *scene) awaitReplicas(condition func(set.Status) bool) {
	for _, id := range s.Node(1).Meta.Table().DataSets() {
		s.await(func() bool {
			host, _ := s.replica(s.Node(3), id)
			return host != nil && condition(host.Status())
		})
	}
}

// moveAndSplit copies the backlog to the next set. It then splits a queue; a topic cannot be split.
func moveAndSplit(s *scene) {
	s.relocate(api.Copying, 1)
	if !s.shape.topic && !s.shape.unsplittable {
		s.relocate(api.Sealing, 1, 2)
	}
}

// relocate relocates the backlog to the sets that follow its set by the given offsets.
func (s *scene) relocate(way api.RelocationMethod, offsets ...api.SetID) {
	layout, metadata := s.layout(), s.Node(1).Meta
	from := layout.ActiveShards()[0]
	change := &meta.Relocate{Subject: s.subject(), Epoch: layout.Placement.Epoch(), Way: way, Ordinal: from.ID.Ordinal()}
	for _, offset := range offsets {
		change.Sets = append(change.Sets, (from.Set-1+offset)%3+1)
	}
	require.NoError(s.t, metadata.Change(s.ctx, change))
	require.NoError(s.t, metadata.Sync(s.ctx))
	s.await(func() bool { return metadata.Table().Relocation(layout.ID) == nil })
	ended := metadata.Table().EndedRelocations()
	require.Equal(s.t, api.Finished, ended[len(ended)-1].Stage, ended[len(ended)-1].Reason)
}

func startStandby(s *scene) { s.standby = nodetest.StartSite(s.t, 2, 1, s.options...) }

func seedStandby(s *scene) {
	nodetest.LinkSites(s.t, s.Node(1), s.standby.Node(1))
	request := api.Request{Shard: s.layout().Shards[0].ID, Call: &api.MirrorControl{Step: api.MirrorGetStatus}}
	s.await(func() bool {
		reply, err := s.router().Here(s.ctx, request)
		require.NoError(s.t, err)
		status, err := api.ReadPayload[api.MirrorStatus](reply.Payload)
		return err == nil && status.MirrorResponded && !status.Seeding && status.Lag.Changes == 0
	})
}

func takeBackup(s *scene) {
	source := fixture.BackupSource(s.Node(1), func() {})
	_, err := backup.Create(s.ctx, source, backup.Dir(s.t.TempDir()), backup.Options{})
	require.NoError(s.t, err)
}

// awaitExpiry waits until the last item has expired, and records for how much longer the items stay.
func awaitExpiry(s *scene) {
	end := s.lastDue.Add(shortRetention)
	<-time.After(time.Until(end))
	for s.stored() > 0 && time.Since(end) < time.Minute {
		<-time.After(time.Second)
	}
	s.overdue = time.Since(end)
}

func purge(s *scene) {
	switch {
	case !s.shape.topic:
		require.NoError(s.t, s.sdk.Queue(backlogName).Clear(s.ctx))
	case s.shape.state == client.StateFailed:
		_, err := s.sdk.Topic(backlogName).DeleteFailed(s.ctx, s.subscriptions[0], client.FailedOptions{})
		require.NoError(s.t, err)
	default:
		s.deleteWaiting()
	}
	<-time.After(2 * time.Second) // for the housekeeping that follows
	require.Zero(s.t, s.stored())
}

func (s *scene) deleteWaiting() {
	<-time.After(time.Second)
	for _, name := range s.subscriptions {
		_, err := s.sdk.Topic(backlogName).DeleteWaiting(s.ctx, name, client.WaitingOptions{Until: time.Now()})
		require.NoError(s.t, err)
	}
}

func awaitDue(s *scene) { <-time.After(time.Until(s.lastDue) + time.Second) }

// runJobOfShape runs the operator's work that handles all items: a selective delete, a redrive or a replay.
func runJobOfShape(s *scene) {
	topic, since := s.sdk.Topic(backlogName), s.began.Truncate(time.Second)
	switch {
	case s.shape.state == client.StateFailed:
		s.createTarget()
		_, err := topic.RedriveFailed(s.ctx, s.subscriptions[0], client.FailedOptions{})
		require.NoError(s.t, err)
		s.awaitDelivered()
	case s.shape.topic:
		resume := api.SubscriptionSettings{Paused: new(false)}
		require.NoError(s.t, s.router().SetSubscriptionAttributes(s.ctx, owner, backlogName, s.subscriptions[0], resume))
		_, err := topic.RewindSubscription(s.ctx, s.subscriptions[0], since)
		require.NoError(s.t, err)
		s.awaitDelivered()
	case s.shape.state == client.StateDeleted:
		require.NoError(s.t, s.sdk.Queue(backlogName).Rewind(s.ctx, since))
		s.runJob(client.PeekOptions{Word: "even"}, s.items/2)
	default:
		s.runJob(client.PeekOptions{Word: "even"}, s.items/2)
	}
}

func (s *scene) awaitDelivered() {
	s.await(func() bool {
		_, status, err := s.router().QueueAttributes(s.ctx, owner, targetName)
		return err == nil && status.Active == int64(s.items)
	})
}

// runJob deletes the selected messages, of which there must be at least want.
func (s *scene) runJob(which client.PeekOptions, want int) {
	job, err := s.sdk.Queue(backlogName).DeleteMessages(s.ctx, client.JobOptions{Which: which})
	require.NoError(s.t, err)
	s.await(func() bool {
		jobs, err := s.sdk.Jobs(s.ctx)
		require.NoError(s.t, err)
		for i := range jobs {
			if jobs[i].ID == job.ID {
				job = &jobs[i]
			}
		}
		return job.Over()
	})
	require.GreaterOrEqual(s.t, job.Moved, int64(want))
}

func listAll(s *scene) {
	listed := 0
	list := func(peek func(client.PeekOptions) (*client.PeekPage, error)) {
		for options := (client.PeekOptions{State: s.shape.state}); ; {
			page, err := peek(options)
			require.NoError(s.t, err)
			listed += len(page.Messages)
			if page.Next == "" {
				return
			}
			options.Position = page.Next
		}
	}
	if !s.shape.topic {
		list(func(o client.PeekOptions) (*client.PeekPage, error) { return s.sdk.Queue(backlogName).Peek(s.ctx, o) })
	}
	for _, name := range s.subscriptions {
		list(func(o client.PeekOptions) (*client.PeekPage, error) {
			return s.sdk.Topic(backlogName).Peek(s.ctx, name, o)
		})
	}
	require.Equal(s.t, s.items, listed)
}

// changeLeader transfers the leadership of the backlog's set, and lets the new leader do its first housekeeping.
func changeLeader(s *scene) {
	id := s.layout().Shards[0].Set
	observer, _ := s.replica(s.Node(1), id)
	old := observer.Leader()
	host, replica := s.replica(s.Node(old), id)
	host.Exec(func(now set.Now) { replica.Transfer(now) })
	nodetest.Await(s.t, func() bool { return observer.Leader() != old && observer.Leader() != 0 })
	<-time.After(3 * time.Second)
	require.EqualValues(s.t, s.items, s.stored())
}

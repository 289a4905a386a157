package engine

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/test/support/tier"
)

// backlogs is a topic whose subscriptions have different backlogs. The n-th subscription wants the tag n.
type backlogs struct {
	rng  *rand.Rand
	want [][]string // the bodies that each subscription has not deleted
	ids  map[string]api.MsgID
}

func subscriptionNumber(n int) api.SubscriptionID { return api.SubscriptionID(100 + n) }

func newBacklogs(r *rig, subscriptions int, site api.SitePolicy) *backlogs {
	for n := range subscriptions {
		tags := []string{"all", fmt.Sprint(n)}
		open := &api.OpenShard{
			Version:    1,
			Subscriber: &api.Subscriber{Topic: topic.Shard(), Filter: api.FilterTags, Tags: tags},
			Attributes: api.ShardAttributes{VisibilityTimeout: time.Hour, MsgRetention: retains, Site: site},
		}
		require.Nil(r.t, r.do(api.Request{Shard: subscriptionNumber(n).Shard(), Call: open}).Err)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	return &backlogs{rng: rng, want: make([][]string, subscriptions), ids: map[string]api.MsgID{}}
}

// publish publishes n messages at once, to these subscriptions or else to all.
func (b *backlogs) publish(r *rig, n int, to ...int) {
	var list, tags []string
	for i := range n {
		list = append(list, fmt.Sprint("message ", len(b.ids)+i, strings.Repeat(".", 20)))
	}
	for _, s := range to {
		tags = append(tags, fmt.Sprint(s))
		b.want[s] = append(b.want[s], list...)
	}
	if len(to) == 0 {
		tags = []string{"all"}
		for s := range b.want {
			b.want[s] = append(b.want[s], list...)
		}
	}
	reply := r.publish(api.Publication{Tags: tags}, list...)
	require.Nil(r.t, reply.Err)
	for i, body := range list {
		b.ids[body] = reply.IDs[i]
	}
}

// consume receives up to n messages of a subscription, and deletes those for which deletes is true. The others return.
func (b *backlogs) consume(r *rig, s, n int, deletes func() bool) {
	var deleted, returned []api.Handle
	var rest []string
	got := r.receiveFrom(subscriptionNumber(s), n)
	for _, m := range got {
		if deletes() {
			deleted = append(deleted, m.Handle)
			continue
		}
		returned = append(returned, m.Handle)
		rest = append(rest, string(m.Body))
	}
	b.want[s] = append(rest, b.want[s][len(got):]...)
	r.do(api.Request{Shard: subscriptionNumber(s).Shard(), Call: &api.Delete{Handles: deleted}})
	r.do(api.Request{Shard: subscriptionNumber(s).Shard(), Call: &api.Release{Handles: returned}})
}

// fill leaves backlogs that begin at different messages of a publish, and have holes.
func (b *backlogs) fill(r *rig) {
	for range 30 {
		b.publish(r, 1+b.rng.IntN(7), b.rng.Perm(len(b.want))[:1+b.rng.IntN(len(b.want))]...)
		r.pass(time.Millisecond)
	}
	for s := range b.want {
		b.consume(r, s, 1+b.rng.IntN(40), func() bool { return b.rng.IntN(3) > 0 })
	}
}

// counts returns how many bodies the subscriptions need, and how many positions they have.
func (b *backlogs) counts() (bodies, positions int) {
	needed := map[string]bool{}
	for _, list := range b.want {
		positions += len(list)
		for _, body := range list {
			needed[body] = true
		}
	}
	return len(needed), positions
}

// check receives everything.
func (b *backlogs) check(r *rig) {
	for s, want := range b.want {
		var all []string
		id := subscriptionNumber(s)
		for got := r.receiveFrom(id, 16); len(got) > 0; got = r.receiveFrom(id, 16) {
			for _, m := range got {
				require.Equal(r.t, b.ids[string(m.Body)], m.ID)
			}
			all = append(all, bodies(got)...)
		}
		require.ElementsMatch(r.t, want, all, "subscription %d", s)
	}
}

// storedBodies counts the bodies in the log.
func (r *rig) storedBodies() (n int) {
	for _, data := range r.log {
		batch, err := command.Parse(data)
		require.NoError(r.t, err)
		n += batch.Slots
	}
	return n
}

// topicMove is a relocation of the test topic.
type topicMove struct {
	from, to *rig
	next     *api.Export
	unshares bool // see unshared
}

func beginTopicMove(from, to *rig, epoch uint64) *topicMove {
	host := to.step(topic.Shard(), api.Handover{Step: api.StepPrepareCopy, Epoch: epoch, Topic: true})
	from.step(topic.Shard(), api.Handover{Step: api.StepAllowExport, Epoch: epoch, Topic: true})
	return &topicMove{from: from, to: to, next: &api.Export{Epoch: epoch, Copy: host.Copy, LaneEnds: host.LaneEnds}}
}

func (m *topicMove) carry() (caughtUp bool) {
	reply := m.from.do(api.Request{Shard: topic.Shard(), Call: m.next})
	require.Nil(m.from.t, reply.Err)
	if m.unshares {
		reply.Payload = unshared(m.from.t, reply.Payload)
	}
	require.Nil(m.to.t, m.to.do(api.Request{Shard: topic.Shard(), Call: &api.Follow{Changes: reply.Payload}}).Err)
	m.next = &api.Export{Epoch: m.next.Epoch, Feed: reply.Feed}
	return reply.CaughtUp
}

// unshared returns the changes of an export with one body for each position, in the order of the subscriptions.
func unshared(t *testing.T, payload []byte) []byte {
	var changes command.FeedBatch
	form := codec.FormOf(payload)
	changes.Fields(&form)
	require.NoError(t, form.End())
	for i, data := range changes.Batches {
		batch, err := command.Parse(data)
		require.NoError(t, err)
		var op command.Op
		ops := batch.Ops()
		ops.Next(&op)
		shared, ok := op.Call.(*command.StageShared)
		if !ok {
			continue
		}
		b := command.NewBuilder()
		b.Reset(batch.Header)
		for _, run := range shared.Runs {
			stored := make([]command.Stored, run.N)
			for k := range run.N {
				stored[k], err = command.ReadSlot(bytes.NewReader(data), run.Slot+k)
				require.NoError(t, err)
			}
			b.AddStored(command.Op{Shard: run.Shard, Call: &command.Stage{Runs: []command.Staged{run.Staged}}}, stored)
		}
		changes.Batches[i] = b.Finish(0)
	}
	return codec.Append(nil, fieldsOfChanges, &changes)
}

// relayLaneEnds passes all pages of the copy's lane ends to the source.
func (m *topicMove) relayLaneEnds() {
	for page := m.next.LaneEnds; len(page) > 0; page = m.next.LaneEnds {
		m.carry()
		last := page[len(page)-3:]
		next := api.Handover{Step: api.StepPrepareCopy, Epoch: m.next.Epoch}
		next.FromShard = api.ShardID(last[0])
		next.FromLane = int64(last[1]) + 1
		m.next.LaneEnds = m.to.step(topic.Shard(), next).LaneEnds
	}
}

func (m *topicMove) finish() {
	m.relayLaneEnds()
	for !m.carry() {
	}
	m.from.step(topic.Shard(), api.Handover{Step: api.StepHandOver, Epoch: m.next.Epoch})
	m.carry()
	require.Equal(m.to.t, broker.Active, m.to.m.b.Role(topic.Shard()))
	m.from.step(topic.Shard(), api.Handover{Step: api.StepCleanUp, Epoch: m.next.Epoch})
}

func setsExporting(t *testing.T, exportBytes int) (a, b *rig) {
	a, b = newRig(t), newRigOf(t, 4, start)
	for _, r := range []*rig{a, b} {
		r.m.cfg.ExportBytes = exportBytes
	}
	return a, b
}

func TestMovedTopicHasEachBodyOnce(t *testing.T) {
	for _, exportBytes := range []int{256, 2000, 1 << 20} {
		a, b := setsExporting(t, exportBytes)
		subs := newBacklogs(a, 5, api.SitePolicy{})
		subs.fill(a)
		want, _ := subs.counts()
		for range 4 { // each new feed continues from what the copy has
			m := beginTopicMove(a, b, 2)
			m.relayLaneEnds()
			m.carry()
			b.restart()
		}
		beginTopicMove(a, b, 2).finish()
		require.Equal(t, want, b.storedBodies())

		before := a.storedBodies()
		beginTopicMove(b, a, 3).finish()
		require.Equal(t, want, a.storedBodies()-before, "on the way back")
		a.restart()
		subs.check(a)
	}
}

// A subscription has a lane for each group, and the history has one lane for all.
func TestGroupsShareBodiesWithTheHistory(t *testing.T) {
	const perGroup = 2
	subscriptions, groups := 3, tier.Size(50, 10_000)
	a, b := setsExporting(t, exportBytes)
	history := (&api.Topic{ID: topic, Version: 1, Rewind: 24 * time.Hour}).HistorySpec()
	require.Nil(t, a.do(api.Request{Shard: topic.HistoryShard(), Call: history}).Err)
	subs := newBacklogs(a, subscriptions, api.SitePolicy{})
	for round := range perGroup {
		for first := 0; first < groups; first += 10 {
			publish := &api.Publish{Publication: api.Publication{Tags: []string{"all"}}}
			for group := first; group < first+10; group++ {
				keys := api.MessageKeys{GroupID: fmt.Sprint(group)}
				publish.Bodies = append(publish.Bodies, fmt.Append(nil, group, " ", round))
				publish.Attributes = append(publish.Attributes, api.PackedAttributes{}.WithKeys(keys))
			}
			for i, id := range a.do(api.Request{Shard: topic.Shard(), Call: publish}).IDs {
				subs.ids[string(publish.Bodies[i])] = id
				subs.want[0] = append(subs.want[0], string(publish.Bodies[i]))
			}
		}
	}
	beginTopicMove(a, b, 2).finish()
	require.Equal(t, groups*perGroup, b.storedBodies())
	subs.want = [][]string{subs.want[0], subs.want[0]}
	subs.check(b)

	late := api.SubscriptionID(99)
	open := &api.OpenShard{
		Version: 1, Subscriber: &api.Subscriber{Topic: topic.Shard(), Filter: api.FilterTags},
		Attributes: api.ShardAttributes{VisibilityTimeout: time.Hour, MsgRetention: retains},
		Replay:     api.ReplayStart{From: start},
	}
	require.Nil(t, b.do(api.Request{Shard: late.Shard(), Call: open}).Err)
	b.pass(time.Second)
	require.Equal(t, subs.want[0][:10], bodies(b.receiveFrom(late, 10)))
}

// A move below level 9 has stored the bodies in the order of the subscriptions. Each lane of a later seed must still ascend.
func TestTopicThatWasMovedWithoutSharedBodiesKeepsItsMessages(t *testing.T) {
	a, b := setsExporting(t, 1<<20)
	subs := newBacklogs(a, 5, api.SitePolicy{})
	subs.fill(a)
	move := beginTopicMove(a, b, 2)
	move.unshares = true
	move.finish()
	_, positions := subs.counts()
	require.Equal(t, positions, b.storedBodies())

	b.m.cfg.ExportBytes = 2000
	subs.publish(b, 10)
	before := a.storedBodies()
	beginTopicMove(b, a, 3).finish()
	require.Equal(t, positions+10, a.storedBodies()-before)
	subs.check(a)
}

func TestSharedBodiesBeforeAnUnreadableOneAreNotSentAgain(t *testing.T) {
	a, b := setsExporting(t, 1000)
	subs := newBacklogs(a, 3, api.SitePolicy{})
	subs.publish(a, 6)
	subs.publish(a, 6, 1, 2)
	subs.publish(a, 6)
	move := beginTopicMove(a, b, 2)
	move.carry()
	gone := subs.ids[subs.want[1][7]]
	for s := 1; s < 3; s++ {
		subs.consume(a, s, 8, func() bool { return true })
	}
	a.lost[store.Ref{Index: gone.Index(), Slot: gone.Slot()}] = store.ErrMessageNotFound // deleted, and compacted away
	move.finish()
	require.Equal(t, 17, b.storedBodies())
	subs.check(b)
}

func TestPartOfASeedHasALimitedNumberOfPositions(t *testing.T) {
	a, b := setsExporting(t, minExportBytes)
	subs := newBacklogs(a, 100, api.SitePolicy{})
	subs.publish(a, 100)
	beginTopicMove(a, b, 2).carry()
	require.InDelta(t, 10, b.storedBodies(), 1, "1,000 positions")
}

func TestSeededTopicHasEachBodyOnce(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	subs := newBacklogs(p.a, 5, api.SitePolicy{Mode: api.SiteAsync, Home: 1})
	subs.publish(p.a, 3) // the mirror has these before the outage
	p.pass(time.Second)
	require.Equal(t, 3, p.b.storedBodies())
	p.partition(true)
	subs.fill(p.a)
	for range 8 { // enough for several parts
		subs.publish(p.a, 100)
	}
	p.a.restart()
	p.a.wire.down, p.b.wire.down = false, false
	interrupted := false
	for range 200 {
		p.a.pass(100 * time.Millisecond)
		if len(p.a.wire.waiting) > 0 {
			p.a.wire.next(false)
		}
		if !interrupted && p.b.storedBodies() > 3 {
			require.Less(t, p.b.storedBodies(), 800)
			interrupted = true
			p.a.wire.waiting = nil
			p.a.restart()
			p.b.restart()
		}
	}
	p.pass(time.Second)
	want, _ := subs.counts()
	require.InDelta(t, want, p.b.storedBodies(), 3, "the first three may be deleted")
	promote := &api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18, Topic: true}
	require.Nil(t, p.b.do(api.Request{Shard: topic.Shard(), Call: promote}).Err)
	subs.check(p.b)
}

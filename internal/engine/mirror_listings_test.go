package engine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

const (
	listedLanes    = 20
	listedBodySize = 5000
)

// sendInLanes sends large messages that each have a due time, and so a lane, of their own.
func sendInLanes(r *rig, after func()) (sent []string) {
	for i, body := range numbered(listedLanes) {
		sent = append(sent, body+strings.Repeat("x", listedBodySize))
		call := message(sent[i])
		call.Delay = time.Hour + time.Duration(i)*time.Second
		require.Nil(r.t, r.do(api.Request{Call: call}).Err)
		after()
	}
	return sent
}

// sitesWithManyRanges returns sites whose mirror has many ranges, lacks the message "missed", and is about to be seeded.
func sitesWithManyRanges(t *testing.T) (p *sites, all []string) {
	p = twoSites(t, api.SiteAsync, nil)
	all = sendInLanes(p.a, p.flow)
	p.pass(time.Second)
	p.partition(true)
	p.a.send("missed")
	p.a.restart()
	p.a.wire.down = false
	p.a.wire.bytes = 0
	p.a.pass(time.Second)
	return p, append(all, "missed")
}

// untilPages delivers requests until the mirror has been asked for n further pages.
func (p *sites) untilPages(n int) {
	for p.a.wire.pages = 0; p.a.wire.pages < n; p.a.settle() {
		p.a.wire.next(false)
	}
}

func (p *sites) requireAfterFailover(want []string) {
	p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
	p.b.pass(2 * time.Hour)
	got := p.b.consumeAll()
	slices.Sort(got)
	require.Equal(p.t, slices.Sorted(slices.Values(want)), got)
}

func TestSeedOmitsTheRangesOfAllPages(t *testing.T) {
	for name, between := range map[string]func(*sites){
		"undisturbed":            func(*sites) {},
		"a page is lost":         func(p *sites) { p.a.wire.next(true) },
		"the mirror restarts":    func(p *sites) { p.b.restart() },
		"the sender restarts":    func(p *sites) { p.a.restart() },
		"the listing is dropped": func(p *sites) { p.b.pass(3 * time.Minute); require.Empty(p.t, p.b.m.listings.open) },
	} {
		t.Run(name, func(t *testing.T) {
			p, all := sitesWithManyRanges(t)
			p.untilPages(2)
			require.Len(t, p.b.m.listings.open, 1)
			between(p)
			p.pass(2 * time.Second)
			require.Less(t, p.a.wire.bytes, listedBodySize)
			require.Empty(t, p.b.m.listings.open)
			p.requireAfterFailover(all)
		})
	}
}

func TestMirrorThatIsWipedBetweenPagesGetsAllMessages(t *testing.T) {
	p, all := sitesWithManyRanges(t)
	p.untilPages(2)
	position := p.b.mirrorStatus().Position
	position.Number++
	b := command.NewBuilder()
	b.Reset(command.Header{Level: api.Level2})
	b.Add(command.Op{Shard: testShard, Call: &api.Clear{}})
	diverging := command.Change{Position: position, Sum: 1, Batch: b.Finish(0)}
	late := command.ReplicationRequest{{Unit: testShard, Purpose: command.PurposeReplicate, Changes: []command.Change{diverging}}}
	require.Nil(t, p.b.do(api.Request{Call: &api.Replicate{Batches: late.Encode()}}).Err)
	p.pass(5 * time.Second)
	require.Greater(t, p.a.wire.bytes, listedLanes*listedBodySize)
	p.requireAfterFailover(all)
}

func TestFailbackWithManyRangesReplacesNothing(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	sendInLanes(p.a, p.flow)
	p.pass(time.Second)
	p.partition(true)
	p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
	p.partition(false)
	p.pass(time.Second)
	p.a.mirror(api.MirrorControl{Step: api.MirrorReported, SwitchID: 18})
	p.pass(2 * time.Second)
	require.Equal(t, p.b.mirrorStatus().Position, p.a.mirrorStatus().Position)
	require.NotZero(t, p.b.wire.pages)
	require.Less(t, p.b.wire.bytes, listedBodySize)
}

func TestRestartedMoveOmitsTheLanesOfAllPages(t *testing.T) {
	from, to := twoSets(t, 0, nil)
	sendInLanes(from, func() {})
	for c := beginCopy(from, to, 2); !c.nearlyCaughtUp; {
		c.carry()
	}
	c, pages, exported := beginCopy(from, to, 2), 0, 0
	for page := c.next.LaneEnds; len(page) > 0; pages++ {
		c.export()
		last := page[len(page)-3:]
		next := api.Handover{Step: api.StepPrepareCopy, Epoch: 2, FromShard: testShard, FromLane: int64(last[1]) + 1}
		page = to.step(testShard, next).LaneEnds
		c.next.LaneEnds = page
	}
	for !c.nearlyCaughtUp {
		follow := c.export()
		exported += len(follow.Changes)
		require.Nil(t, to.do(api.Request{Call: follow}).Err)
	}
	require.Equal(t, (listedLanes+1)/3, pages)
	require.Less(t, exported, listedBodySize)
}

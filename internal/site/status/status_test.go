package status

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// twoShardTable has one queue with two shards.
type twoShardTable struct{}

func (twoShardTable) Sites() *api.Sites { return &api.Sites{MetadataOwner: 1, OwnerSince: 34} }

func (twoShardTable) AccountName(string) string { return "shop" }

// Destinations gives the queue a dead-letter queue, which Units leaves out.
func (twoShardTable) Destinations(api.ShardID) []api.ShardID { return []api.ShardID{deadLetters} }

var deadLetters = api.QueueID(8).Shard(0)

func (twoShardTable) Units() []meta.Unit {
	return []meta.Unit{{Shard: api.QueueID(7).Shard(0), Name: "pay", Policy: api.SitePolicy{Home: 2}}, {Shard: api.QueueID(7).Shard(1), Name: "pay"}}
}

// reportOf returns the report of a site at which both shards have the status f.
func reportOf(name string, up bool, f api.MirrorStatus) *Report {
	r := &Report{Site: adminapi.SiteStatus{Name: name, Answers: true}}
	r.Site.Link.Up = up
	for _, shard := range (twoShardTable{}).Units() {
		f.PlacementUnit = shard.Shard
		r.Units = append(r.Units, f)
	}
	return r
}

func TestCombine(t *testing.T) {
	full := api.MirrorStatus{Role: api.MirrorActive, MirrorResponded: true, Mode: api.SiteWait, MirrorFull: true}
	standby, gone := api.MirrorStatus{Role: api.MirrorStandby}, &Report{Site: adminapi.SiteStatus{Name: "south"}}
	active := api.MirrorStatus{Role: api.MirrorActive, Replicating: true, MirrorResponded: true, Degraded: true, Lag: api.Lag{Messages: 3, Millis: 200}}
	leaderless := &Report{Site: adminapi.SiteStatus{Name: "north", Answers: true, SilentSets: []api.SetID{2}}}
	leaderless.Site.Link.Up = true
	empty := func(name string, number api.SiteID) *Report {
		r := reportOf(name, true, standby)
		r.Units, r.Site.Number = nil, number
		return r
	}
	for name, row := range map[string]struct {
		here, there *Report
		want        string // the active site, the states, the lag, the active queues of both sites, the problems
	}{
		"active here":                 {reportOf("north", true, active), reportOf("south", true, standby), "[north] [] 6/200 1+0 []"},
		"active there":                {reportOf("north", true, standby), reportOf("south", true, active), "[south] [] 6/200 0+1 []"},
		"its site is away":            {reportOf("north", false, standby), gone, "[south] [unknown] 0/0 0+0 [north:link-down]"},
		"its site is slow":            {reportOf("north", true, standby), gone, "[south] [unknown] 0/0 0+0 [south:silent]"},
		"its set is away":             {leaderless, reportOf("south", true, standby), "[north] [unknown] 0/0 0+0 [north:silent-sets]"},
		"nobody knows of it":          {leaderless, gone, "[] [unknown] 0/0 0+0 [north:silent-sets south:silent]"},
		"no set has it":               {empty("north", 1), empty("south", 2), "[south] [seeding] 0/0 0+1 [south:seeding]"},
		"set unaware of the link":     {reportOf("north", true, api.MirrorStatus{Role: api.MirrorUninitialized}), empty("south", 2), "[south] [seeding] 0/0 0+1 [south:seeding]"},
		"its mirror is silent":        {reportOf("north", true, api.MirrorStatus{Role: api.MirrorActive}), empty("south", 2), "[north] [seeding] 0/0 1+0 [north:seeding]"},
		"handover not acknowledged":   {reportOf("north", false, api.MirrorStatus{Role: api.MirrorStandby, Replicating: true}), gone, "[] [ownerless] 0/0 0+0 [north:link-down north:switching]"},
		"it waits":                    {reportOf("north", false, api.MirrorStatus{Role: api.MirrorActive, MirrorResponded: true, Mode: api.SiteWait}), gone, "[north] [stalled] 0/0 1+0 [north:link-down north:stalled]"},
		"it has yet to cease waiting": {reportOf("north", false, api.MirrorStatus{Role: api.MirrorActive, MirrorResponded: true, WaitsForMirror: true}), gone, "[north] [stalled] 0/0 1+0 [north:link-down north:stalled]"},
		"degraded":                    {reportOf("north", false, api.MirrorStatus{Role: api.MirrorActive, MirrorResponded: true, Mode: api.SiteDegrade, Degraded: true}), gone, "[north] [alone] 0/0 1+0 [north:link-down north:alone]"},
		"about to degrade":            {reportOf("north", false, api.MirrorStatus{Role: api.MirrorActive, MirrorResponded: true, Mode: api.SiteDegrade}), gone, "[north] [alone] 0/0 1+0 [north:link-down north:alone]"},
		"standalone":                  {reportOf("north", false, api.MirrorStatus{Role: api.MirrorActive, MirrorResponded: true, Mode: api.SiteWait, MayDegrade: true}), gone, "[north] [alone] 0/0 1+0 [north:link-down north:alone]"},
		"between the two":             {reportOf("north", true, api.MirrorStatus{Role: api.MirrorStandby, Replicating: true}), reportOf("south", true, standby), "[] [ownerless] 0/0 0+0 [north:switching]"},
		"after a failover":            {reportOf("north", true, api.MirrorStatus{Role: api.MirrorDemoted}), reportOf("south", true, active), "[south] [ceded] 6/200 0+1 [north:ceded]"},
		"it waits for a full mirror": {
			reportOf("north", true, full), reportOf("south", true, standby),
			"[north] [stalled] 0/0 1+0 [north:other-site-full north:stalled]",
		},
	} {
		all := Combine(twoShardTable{}, row.here, row.there)
		require.Len(t, all.Queues, 1, name)
		q, troubles := all.Queues[0], []string{}
		for _, one := range all.Troubles {
			troubles = append(troubles, one.Site+":"+one.Kind)
		}
		got := fmt.Sprintf("%v %v %d/%d %d+%d %v", q.ActiveAt, q.States(), q.Behind.Messages, q.Behind.Millis, all.Sites[0].Active, all.Sites[1].Active, troubles)
		require.Equal(t, row.want, got, name)
	}
}

func TestQueueWithoutAReportIsNotBlamedOnTheLink(t *testing.T) {
	old := reportOf("north", true, api.MirrorStatus{Role: api.MirrorDemoted})
	mirror := reportOf("north", true, api.MirrorStatus{Role: api.MirrorStandby})
	for name, row := range map[string]struct {
		there     *Report
		lacksRoom bool
		want      []string
	}{
		"the report waits for space": {old, true, []string{"south:report-waits", "north:ceded"}},
		"the report is on its way":   {old, false, []string{"south:seeding", "north:ceded"}},
		"the report is complete":     {mirror, true, []string{"south:behind", "south:seeding"}},
	} {
		here := reportOf("south", true, api.MirrorStatus{Role: api.MirrorActive, Lag: api.Lag{Millis: 33_000}})
		here.LedgerLacksRoom = row.lacksRoom
		var troubles []string
		for _, one := range Combine(twoShardTable{}, here, row.there).Troubles {
			troubles = append(troubles, one.Site+":"+one.Kind)
		}
		require.Equal(t, row.want, troubles, name)
	}
}

func TestQueuesThatOnlyTheMetadataOwnerKnowsAreShown(t *testing.T) {
	here, there := reportOf("north", true, api.MirrorStatus{}), reportOf("south", true, api.MirrorStatus{})
	there.Site.Number, there.OwnerUnits = 2, []meta.Unit{
		{Shard: api.QueueID(8).Shard(0), Name: "new", Policy: api.SitePolicy{Home: 2}},
		{Shard: api.QueueID(9).Shard(0), Name: "news", Topic: true, NoSubscriptions: true, Policy: api.SitePolicy{Home: 2}},
	}
	queues := Combine(twoShardTable{}, here, there).Queues
	require.Equal(t, "shop", queues[0].AccountName)
	require.Equal(t, []string{"seeding"}, queues[0].States())
	require.Empty(t, queues[1].States(), "there is nothing to copy")
}

// synchronous is twoShardTable with the policy "wait".
type synchronous struct{ twoShardTable }

func (synchronous) Units() []meta.Unit {
	units := twoShardTable{}.Units()
	units[0].Policy.Mode = api.SiteWait
	return units
}

func TestPolicyThatTheSetDoesNotApplyYetIsNotShownAsOK(t *testing.T) {
	active := api.MirrorStatus{Role: api.MirrorActive, MirrorResponded: true, Degraded: true}
	all := Combine(synchronous{}, reportOf("north", true, active), reportOf("south", true, api.MirrorStatus{Role: api.MirrorStandby}))
	require.Equal(t, []string{"seeding"}, all.Queues[0].States())
	require.True(t, all.Degraded())
}

func TestAnOlderSwitchIsNotTheLast(t *testing.T) {
	here := reportOf("north", false, api.MirrorStatus{})
	here.Switch = &api.Switch{SwitchID: 17, Ended: 1}
	require.Nil(t, Combine(twoShardTable{}, here, new(Report)).Switch)
}

func TestUnitIsIncompleteUntilItsDestinationsHaveCaughtUp(t *testing.T) {
	for lag, incomplete := range map[int64]bool{0: false, 1500: false, 9000: true} {
		here := reportOf("north", true, api.MirrorStatus{Role: api.MirrorActive, MirrorResponded: true, Mode: api.SiteDegrade, InSyncMillis: 2000})
		here.Units = append(here.Units, api.MirrorStatus{PlacementUnit: deadLetters, Role: api.MirrorActive, Lag: api.Lag{Millis: lag}})
		all := Combine(twoShardTable{}, here, reportOf("south", true, api.MirrorStatus{Role: api.MirrorStandby}))
		require.Equal(t, incomplete, all.Queues[0].Seeding, "the dead-letter queue lags by %d ms", lag)
	}
}

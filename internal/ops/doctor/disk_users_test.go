package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestFullSetsAreOneFindingWithoutTheMetadataSet(t *testing.T) {
	var all []Finding
	for id := range api.SetID(3) {
		leader := api.NodeID(id + 1)
		set := adminapi.Set{
			Set: id, Leader: leader, Leading: true, Full: 1, Replicas: []adminapi.Replica{{Node: leader%3 + 1, Full: 1}},
		}
		all = append(all, judgeSet(fmt.Sprint("set ", id), &adminapi.State{Node: leader}, &set, false)...)
	}
	merged := mergeFindings(all)
	require.Len(t, merged, 1)
	require.Equal(t, "set 1, set 2", merged[0].Subject)
	require.Contains(t, merged[0].What, "sends are rejected")
}

func TestCommandsThatFreeADiskNameTheirAccount(t *testing.T) {
	for command, user := range map[string]adminapi.DiskUser{
		"cmq queue clear ready":                                {Queue: "ready", Messages: 1},
		"cmq queue clear delayed":                              {Queue: "delayed", Messages: 1, Delayed: 1},
		"cmq queue set orders --rewind 0s":                     {Queue: "orders", Rewindable: 1},
		"cmq subscription delete-messages news hook --waiting": {Topic: "news", Subscription: "hook"},
		"cmq subscription delete-messages news picky":          {Topic: "news", Subscription: "picky", Messages: 3, Failed: 2},
	} {
		user.Account = "shop"
		advice := judgeDiskUsers("set 1", []adminapi.DiskUser{user})[0].Do
		require.True(t, strings.HasSuffix(advice, "with a key of account shop: "+command), advice)
	}
}

func TestNoPurgeIsAdvisedForAQueueWithPreparedMessages(t *testing.T) {
	for name, user := range map[string]adminapi.DiskUser{
		"only prepared":            {Prepared: 9},
		"mostly ready":             {Prepared: 1, Messages: 9},
		"mostly delayed":           {Prepared: 1, Messages: 9, Delayed: 9},
		"more than can be rewound": {Prepared: 9, Rewindable: 1},
	} {
		user.Account, user.Queue = "shop", "pay"
		f := judgeDiskUsers("set 1", []adminapi.DiskUser{user})[0]
		require.Contains(t, f.What, fmt.Sprint("prepared: ", user.Prepared), name)
		require.Contains(t, f.Do, "with a key of account shop: cmq queue undecided pay --all", name)
		require.NotContains(t, f.Do, "cmq queue clear", name)
	}
}

func TestNoPurgeIsAdvisedForASmallQueueWhoseDeliveriesWait(t *testing.T) {
	for _, held := range []int64{0, 70} {
		user := adminapi.DiskUser{Queue: "dead", Messages: held, Bytes: 100 * held, DeliveriesWait: true}
		f := judgeDiskUsers("set 1", []adminapi.DiskUser{user})[0]
		require.Contains(t, f.Means, "can expire")
		require.NotContains(t, f.Do, "cmq queue clear")
	}
}

func TestFullSetOfASiteNamesTheSpaceThatConsumersCannotFree(t *testing.T) {
	for name, c := range map[string]struct {
		counts adminapi.MirrorCounts
		full   int
		want   string
	}{
		"after a failover":   {adminapi.MirrorCounts{Active: 1, Seeding: 1}, 1, "After a forced failover"},
		"standby":            {adminapi.MirrorCounts{}, 1, "neither consumers nor a purge"},
		"active site":        {adminapi.MirrorCounts{Active: 1}, 1, ""},
		"standby with space": {adminapi.MirrorCounts{}, 0, ""},
	} {
		state := &adminapi.State{Node: 1, Site: &adminapi.SiteHealth{MirrorCounts: c.counts}}
		set := &adminapi.Set{Set: 1, Leader: 1, Leading: true, Full: c.full}
		findings := judgeSet("set 1", state, set, false)
		if c.want == "" {
			require.Len(t, findings, c.full, name) // only that sends are rejected
		} else {
			require.Contains(t, fmt.Sprint(findings), c.want, name)
		}
	}
}

func TestNoDeletionIsAdvisedForMessagesThatItWouldLeave(t *testing.T) {
	for _, user := range []adminapi.DiskUser{
		{Queue: "orders", Messages: 9, Leaving: 8},
		{Topic: "news", Subscription: "hook", Messages: 9, Leaving: 9},
		{Topic: "news", Subscription: "hook", Messages: 9, Leaving: 5, Failed: 3},
	} {
		require.Equal(t, adviceForLeaving, judgeDiskUsers("set 1", []adminapi.DiskUser{user})[0].Do, "%+v", user)
	}
}

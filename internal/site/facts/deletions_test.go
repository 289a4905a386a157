package facts_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/facts"
)

func TestDeletionAfterBothSitesHaveForcedWaitsForTheReport(t *testing.T) {
	leader, follower := newPair(t, &meta.CreateQueue{Owner: "1", Name: "q", Shards: 1})
	meet(leader, follower)
	theirs := cmq.SwitchID(0).Next(2)
	ours := theirs.Next(1)
	sites := *leader.Table().Sites()
	sites.Against, sites.Heeded = &cmq.Switch{Order: theirs, Forced: true, Ended: 1}, theirs
	sites.Forced, sites.Obeyed = &cmq.Switch{Order: ours, Forced: true, Ended: 1}, ours
	leader.must(&meta.PutSites{Sites: sites})

	table := leader.Table()
	here := cmq.TwinStatus{Role: cmq.TwinActive, Mark: cmq.Mark{Era: ours, Number: 9}}
	require.Equal(t, facts.DeleteTogether, facts.MayDelete(table, table.Families()[0], &here), "the other site may have messages to report")
	here.Known = true
	require.Equal(t, facts.DeleteAlone, facts.MayDelete(table, table.Families()[0], &here), "its twin follows, so it has reported them")
}

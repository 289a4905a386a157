package meta

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// siteState returns a cluster with two data sets after the given commands, which must all succeed.
func siteState(t *testing.T, site api.SiteID, commands ...Command) *State {
	s, one := New(), []api.NodeID{1}
	plan := &Bootstrap{Cluster: 1, Nodes: []api.Node{{ID: 1}}, Sets: []api.Set{{Replicas: one}, {ID: 1, Replicas: one}, {ID: 2, Replicas: one}}}
	for _, c := range append([]Command{plan.AtSite(site), &RaiseLevel{api.NewestLevel}}, commands...) {
		require.Nil(t, s.Apply(c, 1).Err, "%T", c)
		for _, task := range s.Table().Tasks() {
			s.Apply(&CompleteTask{task.Shard, task.Version}, 1)
		}
	}
	return s
}

func linkWith(other, leader api.SiteID) *PutSites {
	return &PutSites{Sites: api.Sites{Other: api.Site{Number: other}, MetadataOwner: leader}}
}

var (
	waitingQueue = &CreateQueue{Owner: "1", Name: "q", Shards: 1, Settings: api.QueueSettings{SiteMode: new(api.SiteWait)}}
	goingOnTopic = &CreateTopic{Owner: "1", Name: "t", Settings: api.TopicSettings{SiteMode: new(api.SiteDegrade)}}
	itsListener  = &Subscribe{Owner: "1", Topic: "t", Name: "s", Settings: api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("q")}}
)

func TestSitesNumberTheirOwnSets(t *testing.T) {
	s := siteState(t, 3)
	require.EqualValues(t, 3, s.Site())
	require.EqualValues(t, 1154, s.NextSet())
	s.RecoverReplicas([]api.Set{{ID: 1279, Replicas: []api.NodeID{1}}})
	require.Zero(t, s.NextSet(), "the next number is of site 4")
}

func TestLinkSetsHomeSiteAndUnlinkClearsIt(t *testing.T) {
	s := siteState(t, 2, waitingQueue, goingOnTopic, itsListener)
	reported := func(c Command) (list []api.SitePolicy) {
		require.Nil(t, s.Apply(c, 2).Err)
		read, err := DecodeState(s.Encode())
		require.NoError(t, err)
		for _, task := range read.Table().Tasks() {
			list = append(list, specOf(read.Table(), task).Attributes.Site)
		}
		return list
	}
	require.Equal(t, []api.SitePolicy{{Mode: api.SiteWait, Home: 2}, {Mode: api.SiteDegrade, Home: 2}}, reported(linkWith(1, 2)))
	require.Equal(t, []Unit{
		{128, 1024, false, false, "1", "q", api.SitePolicy{Mode: api.SiteWait, Home: 2}}, {256, 1025, true, false, "1", "t", api.SitePolicy{Mode: api.SiteDegrade, Home: 2}},
	}, s.Table().Units())
	q, err := DecodeQueue(EncodeQueue(s.Table().Queue("1", "q")))
	require.NoError(t, err)
	require.True(t, q.Linked())

	move := &Relocate{Owner: "1", Name: "q", Epoch: 1, Way: api.Sealing, Sets: []api.SetID{1025}}
	_, refusal := s.Table().Preview(move)
	require.ErrorContains(t, refusal, "mirrored to the other site")
	move.Way = api.Copying
	_, refusal = s.Table().Preview(move)
	require.Nil(t, refusal)

	require.Equal(t, []api.SitePolicy{{Mode: api.SiteWait}, {Mode: api.SiteDegrade}}, reported(&PutSites{Sites: api.Sites{Revision: 1}}))
}

func TestLinkRefusals(t *testing.T) {
	move := &Relocate{Owner: "1", Name: "q", Epoch: 1, Way: api.Copying, Sets: []api.SetID{2}}
	for why, row := range map[string]struct {
		link   *PutSites
		before []Command
	}{
		"both clusters are site 1": {linkWith(1, 1), nil},
		"is being moved":           {linkWith(2, 1), []Command{waitingQueue, move}},
		"has queues or topics":     {linkWith(2, 2), []Command{goingOnTopic}},
		"has had queues or topics": {linkWith(2, 2), []Command{waitingQueue, &DeleteQueue{Owner: "1", Name: "q"}}},
		"has accounts":             {linkWith(2, 2), []Command{&CreateAccount{api.Account{Number: "7", Name: "x"}}}},
	} {
		require.ErrorContains(t, siteState(t, 1, row.before...).Apply(row.link, 2).Err, why)
	}
}

func TestForcedOwnerChangeSupersedesOldVersions(t *testing.T) {
	s := siteState(t, 1, waitingQueue, goingOnTopic, itsListener, linkWith(2, 1), &SetMetadataOwner{Owner: 2, OwnerSince: 17})
	require.Equal(t, api.ErrSitesChanged, s.Apply(&AdoptRecords{OwnerSince: 17, After: 1}, 2).Err, "it was planned for another state")
	require.Nil(t, s.Apply(&SetMetadataOwner{Owner: 1, OwnerSince: 33, Forced: true}, 2).Err)
	require.Equal(t, api.ErrSitesChanged, s.Apply(&AdoptRecords{OwnerSince: 17}, 2).Err, "it comes late")
	require.Len(t, s.Table().Tasks(), 2)
	for _, task := range s.Table().Tasks() {
		require.Greater(t, task.Version, uint64(1<<32), "beyond all that the old leader can tell")
	}
	version := s.Version()
	s.Apply(&SetMetadataOwner{Owner: 1, OwnerSince: 33, Forced: true}, 2)
	s.Apply(&SetMetadataOwner{Owner: 2, OwnerSince: 18}, 2)
	require.Equal(t, version, s.Version(), "repeated or late")
}

func TestForcedFailoverReopensShards(t *testing.T) {
	s := siteState(t, 1, waitingQueue, goingOnTopic, itsListener, linkWith(2, 1))
	note := func(ended int64) []Task {
		sites := *s.Table().Sites()
		sites.Failover = &api.Switch{SwitchID: 17, Forced: true, Only: []api.QueueID{2}, Ended: ended}
		require.Nil(t, s.Apply(&PutSites{Sites: sites}, 2).Err)
		return slices.DeleteFunc(s.Table().Tasks(), func(t Task) bool { return t.Shard.Internal() })
	}
	require.Empty(t, note(0), "they would be passed on to the other site")
	tasks := note(5)
	require.Len(t, tasks, 1)
	require.Equal(t, Task{OpenShard, 384, 2, 2, ""}, tasks[0])
	s.Apply(&CompleteTask{384, 2}, 2)
	require.Empty(t, note(5))
}

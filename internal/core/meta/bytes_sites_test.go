package meta

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

// TestBytesOfSites covers the commands of linked sites, and a snapshot with a link, an audit record and the record of a deleted
// queue.
func TestBytesOfSites(t *testing.T) {
	s, one := New(), []api.NodeID{1}
	plan := &Bootstrap{Cluster: 1, Nodes: []api.Node{{ID: 1}}, Sets: []api.Set{{Replicas: one}, {ID: 1, Replicas: one}}}
	link := &PutSites{Sites: api.Sites{Other: api.Site{Number: 1, Name: "n", Cluster: 3, Addrs: []string{"a:4"}}, MetadataOwner: 2}, Action: "Link"}
	actor := api.Actor{Account: "1", User: "7", Key: "id", Address: "10.0.0.1:5", Request: "9"}
	for _, c := range []Command{
		plan.AtSite(2), &RaiseLevel{api.Level2}, &SetQuotas{1, Quotas{9, 9, 9, time.Hour, time.Hour}},
		&CreateQueue{Owner: "1", Name: "q", Shards: 1, Settings: api.QueueSettings{SiteMode: new(api.SiteWait)}},
		&CreateTopic{Owner: "1", Name: "t", Settings: api.TopicSettings{SiteMode: new(api.SiteDegrade)}},
		&CreateQueue{Owner: "1", Name: "deleted", Shards: 1}, &WithActor{actor, &DeleteQueue{Owner: "1", Name: "deleted"}}, link,
	} {
		require.Nil(t, s.Apply(c, 1_000_000).Err, "%T", c)
		for _, task := range s.Table().Tasks() {
			s.Apply(&CompleteTask{task.Shard, task.Version}, 1_000_000)
		}
	}
	for _, ledger := range []api.QueueID{api.AuditLedger, api.UsageLedger} {
		_, records := s.Records(ledger, 1)
		require.NotEmpty(t, records)
	}
	snapshot, queue, topic := s.Encode(), EncodeQueue(s.Table().Queue("1", "q")), EncodeTopic(s.Table().Topic("1", "t"), nil)
	golden.Bytes(t, "image of the controller of a linked site", snapshot[4], snapshot)
	golden.Bytes(t, "settings of a linked queue", queue[0], queue)
	golden.Bytes(t, "settings of a linked topic", topic[0], topic)

	records := s.Table().GlobalRecords()
	for name, c := range map[string]Command{
		"PutSites": link,
		"SetLead":  &SetMetadataOwner{Owner: 1, OwnerSince: 2, Forced: true},
		"Adopt":    &AdoptRecords{OwnerSince: 1, After: 2, Records: records, Sync: &GlobalSyncState{Version: MetadataVersion{3, 4}, ForkPoint: MetadataVersion{5, 6}, IDFloor: 7}},
		"Keep":     &ImportRecords{Records: records},
	} {
		golden.Bytes(t, "command "+name+" of the controller, example 1", commandVersion, Encode(c))
	}
}

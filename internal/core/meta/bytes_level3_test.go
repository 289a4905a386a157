package meta

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

// TestBytesOfLevel3 pins a snapshot that has all tables of level 3, with the audit records of the commands that filled them.
func TestBytesOfLevel3(t *testing.T) {
	s := audited(t, api.Level3)
	fifo := &CreateQueue{"20", "jobs.fifo", api.QueueSettings{
		DedupWindowSeconds: new(int64(61)), MaxDedupIDs: new(int64(6200)), MaxGroups: new(int64(6300)),
		RetryDelaySeconds: new(int64(64)), MaxRetryDelaySeconds: new(int64(65)),
		Groups: api.GroupSettings{FIFO: new(true), DedupByContent: new(true), DedupPerGroup: new(false)},
	}, 1}
	fair := &CreateQueue{"20", "fair", api.QueueSettings{MaxInFlightPerGroup: new(int64(66))}, 1}
	for _, c := range append(snsCommands(),
		fifo, fair, &CreateQueue{owner, "1st", sqsQueueSettings(), 1},
		&PutShare{*api.Sharing{With: "1", Owner: "20", Name: "fair", Preset: "viewer"}.Offer()},
		&PutAlarmRule{api.AlarmRule{
			Name: api.OwnedName("20", "r"), Account: "20", Scopes: []api.Scope{api.ScopeSubscription}, Metric: api.MetricFailing, Severity: api.Warning,
		}},
		&EndSession{"of anna", api.ConsoleSession{ID: 67, Expires: start/1000 + 68}},
		&DeleteUser{Number: "22"},
	) {
		require.Nil(t, s.Apply(&WithActor{api.Actor{Account: "20", User: "21"}, c}, start+30).Err, "%+v", c)
	}
	table := s.Table()
	for _, c := range []*CreateQueue{fifo, fair} {
		golden.Bytes(t, "command CreateQueue of the controller for the queue "+c.Name, commandVersion, Encode(c))
		golden.Bytes(t, "settings of the queue "+c.Name, queueVersion, EncodeQueue(table.Queue("20", c.Name)))
	}
	golden.Bytes(t, "image of the controller with all tables", api.Level3, s.Encode())
	golden.Bytes(t, "facts for the other site", api.Level3, EncodeGlobalRecords(table.GlobalRecords()))
	require.NotZero(t, table.RevocationSum())
	golden.Bytes(t, "checksum of the revocations", featureRevocationRecords, fmt.Appendf(nil, "%x", table.RevocationSum()))
}

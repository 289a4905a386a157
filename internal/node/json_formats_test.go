package node

import (
	"testing"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/bootstrap"
	"github.com/opencmq/cmq/internal/observe/trace"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/status"
	"github.com/opencmq/cmq/test/golden"
)

// TestJSONFormats freezes the JSON that nodes store, or send to other nodes and to the other site.
func TestJSONFormats(t *testing.T) {
	for format, pointer := range map[string]any{
		"record of the link":                     new(api.Sites),
		"audit record":                           new(api.Audited),
		"record of a deleted queue or topic":     new(api.DeletedResource),
		"order of a job":                         new(api.JobSpec),
		"job request to another node":            new(api.Job),
		"job status from another node":           new(api.JobStatus),
		"peek request to another node":           new(api.Peek),
		"peek result from another node":          new(api.PeekResult),
		"causes of dead letters":                 new(api.TransferListInfo),
		"disk usage from another node":           new(api.Usage),
		"result of a test delivery":              new(api.DeliveryTestResult),
		"trace events from another node":         new(trace.Findings),
		"replication status of a queue or topic": new(api.MirrorStatus),
		"question of a node without a cluster":   new(bootstrap.Request),
		"answer to a node without a cluster":     new(bootstrap.Response),
		"switch request to the other site":       new(failover.PeerRequest),
		"switch response from the other site":    new(failover.PeerResponse),
		"status report of a site":                new(status.Report),
	} {
		golden.JSON(t, format, api.Level2, pointer)
	}
	golden.JSON(t, "trace request to another node", api.FeatureDeliveryTools, new(api.ReadTrace))
	golden.JSON(t, "push attempts from another node", api.FeatureDeliveryTools, new(api.AttemptList))
}

package node

import (
	"testing"

	"github.com/opencmq/cmq/internal/access/adminapi"
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/founding"
	"github.com/opencmq/cmq/internal/site/status"
	"github.com/opencmq/cmq/internal/site/switching"
	"github.com/opencmq/cmq/internal/trace"
	"github.com/opencmq/cmq/test/golden"
)

// TestJSONFormats freezes the JSON that nodes store, or send to other nodes and to the other site.
func TestJSONFormats(t *testing.T) {
	for format, pointer := range map[string]any{
		"record of the link":                     new(cmq.Sites),
		"audit record":                           new(cmq.Audited),
		"record of a deleted queue or topic":     new(cmq.Buried),
		"order of a job":                         new(cmq.Order),
		"job request to another node":            new(cmq.Job),
		"job status from another node":           new(cmq.JobStatus),
		"peek request to another node":           new(cmq.Peek),
		"peek result from another node":          new(cmq.Peeked),
		"causes of dead letters":                 new(cmq.DeadListed),
		"disk usage from another node":           new(cmq.Usage),
		"result of a test delivery":              new(cmq.Trial),
		"trace events from another node":         new(trace.Findings),
		"replication status of a queue or topic": new(cmq.TwinStatus),
		"question of a node without a cluster":   new(founding.Question),
		"answer to a node without a cluster":     new(founding.Answer),
		"view of the sites from another node":    new(siteView),
		"request to join a site":                 new(guest),
		"response to a joining site":             new(welcome),
		"addresses and pauses of a site":         new(siteNews),
		"lease request to the other site":        new(lagReport),
		"metadata request to the other site":     new(factsQuestion),
		"metadata response from the other site":  new(factsAnswer),
		"metadata change for the other site":     new(changeQuestion),
		"result of a metadata change":            new(changeAnswer),
		"switch request to the other site":       new(switching.Question),
		"switch response from the other site":    new(switching.Answer),
		"status report of a site":                new(status.Report),
		"reconcile request to the other site":    new(passedReconcile),
		"reconcile response from the other site": new(adminapi.Reconciled),
	} {
		golden.JSON(t, format, cmq.Level2, pointer)
	}
}

package reconcile

import (
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytes(t *testing.T) {
	u := api.ReportEntry{
		Kind: api.DoneAtOldSite, Account: "a", Queue: "q", Topic: "t", Subscription: "s", ID: 1, Sent: time.Unix(2, 0).UTC(), Due: time.Unix(3, 0).UTC(),
		Confirmed: true, Bytes: 4, Count: 5, OldSite: api.OldSiteDeleted, NewSite: api.NewSiteNeverReceived, Settled: api.Dismissed, SettledAt: time.Unix(6, 0).UTC(),
	}
	golden.Bytes(t, "line of the list of uncertain messages", api.Level2, api.Payload(Entry{ReportEntry: u, Shard: 7}))
}

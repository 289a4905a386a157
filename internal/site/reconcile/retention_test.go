package reconcile

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// TestRetentionRemovesNothingBeforeItIsRestored lets more than the retention period pass at each stage between a forced failover and --restore.
func TestRetentionRemovesNothingBeforeItIsRestored(t *testing.T) {
	const long = 3 * time.Minute
	for _, stage := range []string{"fenced", "stopped, then fenced", "ceded", "listed"} {
		t.Run(stage, func(t *testing.T) {
			old, dest := twoSites(t)
			a := attributes()
			a.MsgRetention = time.Minute
			for _, shard := range []api.ShardID{pay, pushed, feeds} {
				old.open(shard, a)
			}
			old.partition(true)
			old.send("sent")
			old.do(pay, &api.Send{Bodies: bodies("delayed"), Delay: time.Second})
			old.publish("published")
			old.pass(55 * time.Second)
			old.fenced = true
			dest.promote(18, pay, topic)
			switch stage {
			case "fenced":
				old.pass(long)
			case "stopped, then fenced":
				old.now += long.Milliseconds()
				old.pass(10 * time.Second)
			case "ceded":
				old.demote()
				old.pass(long)
			}
			old.comeBack()
			if stage == "listed" {
				old.pass(long)
			}
			require.EqualValues(t, 4, dest.pages(api.Reconcile{Settle: api.Restored}).Done, "still open: %v", summarize(dest.entries()))
			dest.pass(55 * time.Second)
			require.ElementsMatch(t, []string{"sent", "delayed", "published"}, dest.consume(pay, 16))
			require.Equal(t, []string{"published"}, dest.consume(pushed, 16))
		})
	}
}

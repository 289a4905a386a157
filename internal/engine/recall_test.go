package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store"
)

// The reconciliation report asks for messages that the old site has deleted. Compaction may have removed them from all replicas, and
// an unreachable replica cannot confirm that. Only a message that the state needs is worth the wait.
func TestReportIsNotBlockedByDeletedMessages(t *testing.T) {
	for _, c := range []struct {
		name    string
		rewind  time.Duration
		deleted bool
		needed  bool
	}{
		{name: "deleted", deleted: true},
		{name: "in flight", needed: true},
		{name: "deleted, but rewindable", deleted: true, rewind: time.Hour, needed: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			r.raise(api.NewestLevel)
			r.open(func(a *api.ShardAttributes) { a.Rewind = c.rewind })
			r.send("older, still in flight", "wanted")
			wanted := r.receive(2)[1]
			if c.deleted {
				r.delete(wanted.Handle)
			}
			r.lost[store.Ref{Index: wanted.ID.Index(), Slot: wanted.ID.Slot()}] = errDamaged // and a replica does not answer

			a, _ := r.submit(api.Request{Call: &api.ReadForReport{Spans: []api.Span{{Seq: 1, N: 1}}}})
			r.settle()
			require.Equal(t, 1, a.n)
			if c.needed {
				require.ErrorIs(t, a.err, errSilent)
				return
			}
			require.NoError(t, a.err)
			require.Empty(t, a.got.Reply.Messages)
		})
	}
}

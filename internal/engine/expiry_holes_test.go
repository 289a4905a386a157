package engine

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// rigWithHoles returns a shard from which a job has deleted every second message, an hour before the message "young".
func rigWithHoles(t *testing.T, holes uint64) *rig {
	const batch = 128
	r := newRig(t)
	r.raise(api.NewestLevel)
	r.open(nil)
	for range 2 * holes / batch {
		r.send(slices.Repeat([]string{"old"}, batch)...)
	}
	require.Nil(t, r.do(api.Request{Call: &api.Job{ID: 5, Spec: &api.JobSpec{}}}).Err)
	for from := uint64(0); from < 2*holes; from += batch {
		picked := &api.JobBatch{From: api.Position{Seq: from}, Next: api.Position{Seq: from + batch}, Examined: batch}
		for seq := from + 1; seq < from+batch; seq += 2 {
			picked.Ranges = append(picked.Ranges, api.JobRange{At: api.Position{Seq: seq}, N: 1})
		}
		require.Nil(t, r.do(api.Request{Call: &api.Job{ID: 5, Batch: picked}}).Err)
	}
	require.EqualValues(t, holes, r.status().Active)
	r.pass(time.Hour)
	r.send("young")
	return r
}

func (r *rig) shortenRetention() *answer {
	attributes, version, _ := r.m.b.Attributes(testShard)
	attributes.MsgRetention = time.Minute
	changed, _ := r.submit(api.Request{Call: &api.SetShard{Version: version + 1, Attributes: attributes}})
	r.settle()
	return changed
}

func TestMessagesBetweenManyHolesExpireInStepsWithoutRequests(t *testing.T) {
	r := rigWithHoles(t, 4*holesPerStep)
	changed := r.shortenRetention()
	require.Zero(t, changed.n)
	r.pass(10 * time.Millisecond)
	require.Equal(t, 1, changed.n)
	counts, _ := r.m.b.Status(testShard, r.now)
	require.EqualValues(t, 1, counts.Active)
}

func TestRequestsWaitWhileMessagesBetweenManyHolesExpire(t *testing.T) {
	r := rigWithHoles(t, 4*holesPerStep)
	changed := r.shortenRetention()
	status, _ := r.submit(api.Request{Call: &api.Status{}})
	received, _ := r.submit(api.Request{Call: &api.Receive{Max: 16}})
	r.propose()
	r.applyHeld()
	require.Zero(t, changed.n+status.n+received.n)

	r.settle()
	r.pass(10 * time.Millisecond)
	require.Equal(t, []int{1, 1, 1}, []int{changed.n, status.n, received.n})
	counts := status.got.Reply.Status
	require.EqualValues(t, 1, counts.Active+counts.Inactive)
	require.Equal(t, []string{"young"}, bodies(received.got.Reply.Messages))
}

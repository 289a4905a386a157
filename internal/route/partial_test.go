package route_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// The first shard may have deleted messages before the second one refuses the job.
func TestJobThatOnlySomeShardsAccept(t *testing.T) {
	for name, row := range map[string]struct {
		call    api.Job
		unknown bool
	}{
		"start":  {api.Job{ID: 1, Spec: &api.JobSpec{Delete: true}}, true},
		"pause":  {api.Job{ID: 1, State: api.JobPaused}, true},
		"status": {api.Job{}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, q := withQueue(t, 2)
			job := func(call api.Job) error {
				_, err := api.Await(t.Context(), func(done func(*api.Reply, error)) api.Pending { return c.router(3).Start("", "me", "q", &call, done) })
				return err
			}
			require.NoError(t, job(api.Job{ID: 1, Spec: &api.JobSpec{Delete: true}}))
			c.before = func(_ api.NodeID, req api.Request) error {
				if call, ok := req.Call.(*api.Job); ok && call.ID == row.call.ID && req.Shard == q.Shards[1].ID {
					return api.ErrBusy
				}
				return nil
			}
			err := job(row.call)
			require.Equal(t, row.unknown, errors.Is(err, api.ErrUnknownOutcome), "%s: %v", name, err)
			require.Equal(t, !row.unknown, errors.Is(err, api.ErrBusy), "%s: %v", name, err)
		})
	}
}

// One shard refuses its messages. The failure of another shard does not say whether that shard has stored its messages.
func TestDividedSendWithARefusalAndAFailure(t *testing.T) {
	failure := errors.New("the reply could not be read")
	for failing := range 3 {
		c := withDeduplication(t)
		c.before = func(_ api.NodeID, req api.Request) error {
			switch {
			case req.Call.Kind() != api.KindSend:
				return nil
			case int(req.Shard.Ordinal()) == failing:
				return failure
			}
			return api.ErrBusy
		}
		_, err := frontend.Ask(t.Context(), c.router(3), "me", "q", sendWithIDs(12))
		require.ErrorContains(t, err, failure.Error(), "shard %d", failing)
		require.NotErrorIs(t, err, api.ErrBusy)
	}
}

package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

func TestJobOfAnEarlierLevelLosesItsFilter(t *testing.T) {
	spec := &api.JobSpec{Delete: true, Filter: api.Peek{Word: []byte("card"), ID: 7}}
	r := newOldRig(t, api.Level4, nil)
	r.applyOld(&command.StartJob{ID: 1, Spec: api.Payload(spec)})
	r.applyOld(&command.SetJobState{ID: 1, State: api.JobDone})
	r.restart()
	filterAfter := func(call api.Job) api.Peek {
		status, err := api.ReadPayload[api.JobStatus](r.do(api.Request{Call: &call}).Payload)
		require.NoError(t, err)
		return status.Spec.Filter
	}
	require.Equal(t, spec.Filter, filterAfter(api.Job{}))
	r.pass(2 * time.Second)
	require.Equal(t, api.Peek{ID: 7}, filterAfter(api.Job{}))

	filterAfter(api.Job{ID: 2, Spec: spec})
	require.Equal(t, spec.Filter, filterAfter(api.Job{ID: 2, State: api.JobPaused}), "a paused job needs its filter")
	require.Equal(t, api.Peek{ID: 7}, filterAfter(api.Job{ID: 2, State: api.JobCancelled}))
}

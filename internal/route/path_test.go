package route

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/flow"
)

func TestOutcomeOfAProbeDecidesOnTheWaitingRequests(t *testing.T) {
	body := make([]byte, 1<<20)
	bodies := [][]byte{body}
	for _, row := range []struct{ probe, want error }{
		{api.ErrBusy, nil}, {busyError{flow.ErrSaturated}, flow.ErrSaturated}, {api.ErrUnknownOutcome, api.ErrDropped},
	} {
		for _, call := range []api.Call{&api.Send{Bodies: bodies}, &api.ChangeDelay{Bodies: bodies}, &api.Replicate{}} {
			var answerProbe func([]byte, error)
			p := newPath(func(payload []byte, _ time.Time, done func([]byte, error), _ func([]byte)) api.Pending {
				if payload == nil {
					answerProbe = done
				} else {
					done(nil, nil)
				}
				return api.Answered{}
			}, api.ErrDropped, func() time.Time { return time.Unix(1, 0) })
			var results []error
			done := func(_ []byte, err error) { results = append(results, err) }
			for range 2 {
				p.send(api.Request{Call: call}, outgoing{body, keepExpiry{}, done, nil})
			}
			require.Len(t, results, 1, "the second %T waits", call)
			answerProbe(nil, row.probe)
			require.Len(t, results, 2)
			require.ErrorIs(t, results[1], row.want)
		}
	}
}

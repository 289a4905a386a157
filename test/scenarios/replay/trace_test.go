package replay

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestTraceShowsTheWindowAndTheReplay(t *testing.T) {
	for name, want := range map[string][]string{
		"URL":   {"events/shop replayed ", "events/shop pushing ", "events/shop pushed "},
		"queue": {"events/shop replayed ", "shop arrived ", "shop received ", "shop deleted "},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				w := start(t, 1, time.Hour)
				from := mark()
				w.publish(1)
				shop := subscribers[name].newSink(w, "shop")
				shop.settings.ReplayFrom = new(from.UnixMilli())
				w.subscribe("shop", shop.settings)
				id, _ := api.ParseMsgID(shop.await(1)[0].ID)
				trace, err := w.router().Trace(w.Context(), owner, id)
				require.NoError(t, err)
				var steps []string
				for _, s := range trace.Steps {
					steps = append(steps, fmt.Sprint(s.At, " ", s.Kind, " ", s.Cause))
				}
				require.Equal(t, append([]string{"events unmatched rewindWindow"}, want...), steps)
				require.False(t, trace.Incomplete)
				require.False(t, slices.ContainsFunc(trace.Copies, func(c api.TraceCopy) bool { return c.State.Remains() }))
			})
		})
	}
}

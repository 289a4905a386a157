package route_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/route"
)

// belowFloor is a table that set 0 has not raised yet.
type belowFloor struct{ route.Table }

func (belowFloor) Level() api.ClusterLevel      { return api.FirstLevel }
func (belowFloor) SharedLevel() api.SharedLevel { return api.FirstLevel }

// A node may start with an old table while set 0 has no majority. The data sets have raised themselves, and work.
func TestTableBelowTheFloorRefusesNothing(t *testing.T) {
	for _, id := range members {
		synctest.Test(t, func(t *testing.T) {
			c, _ := withQueue(t, 2)
			c.change(t, api.QueueSettings{RewindSeconds: new(int64(60))})
			c.table = func(table route.Table) route.Table { return belowFloor{table} }
			c.noSync = true
			r := c.router(id)
			require.EqualValues(t, api.FloorLevel, r.SharedLevel())
			ask := func(call api.Call) *api.Reply {
				reply, err := frontend.Ask(t.Context(), r, "me", "q", call)
				require.NoError(t, err, "%T", call)
				return reply
			}

			urgent := []api.PackedAttributes{api.PackedAttributes{}.WithKeys(api.MessageKeys{Priority: api.PriorityHigh})}
			sent := ask(&api.Send{Bodies: bodies("m"), Attributes: urgent, Delay: time.Hour}).IDs[0]
			ask(&api.ListGroups{Max: 1})
			ask(&api.ChangeDelay{ID: sent})
			got := ask(&api.Receive{Max: 1, Wait: time.Second}).Messages
			require.Equal(t, []string{"m"}, texts(got))
			require.Equal(t, api.PriorityHigh, got[0].Attributes.Keys().Priority)

			settle := &api.Delete{Handles: handles(got), Receipts: []api.Receipt{got[0].Receipt}, RequireLock: true}
			require.Equal(t, []*api.Error{nil}, ask(settle).Errors)
			require.Equal(t, []uint64{1}, ask(&api.Rewind{ID: sent}).Restored)
			_, err := r.Jobs(t.Context(), "me")
			require.NoError(t, err)
		})
	}
}

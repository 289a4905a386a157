package route_test

import (
	"encoding/binary"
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

// A node of release 0.9.0 answers in the version of the request. The relay must be able to read that answer, or it could
// not release the messages of a caller that has left.
func TestRelayForwardsAnOldRequestInTheCurrentVersion(t *testing.T) {
	c, q := withQueue(t, 1)
	var versions []byte
	c.sent = func(payload []byte) { versions = append(versions, payload[0]) }
	shard := q.Shards[0]
	request := binary.LittleEndian.AppendUint64([]byte{0xff}, uint64(c.leader[shard.Set]))
	request = append(request, 7, byte(shard.Set), byte(api.KindStatus))
	request = append(binary.AppendUvarint(request, uint64(shard.ID)), 0, 0) // no epoch and no caller
	answer, err := api.Await(t.Context(), func(done func([]byte, error)) api.Pending {
		return c.nodes[2].router.Serve(3, request, time.Time{}, func(answer []byte, err error) bool {
			done(answer, err)
			return true
		})
	})
	require.NoError(t, err)
	require.Equal(t, []byte{9}, versions)
	require.Equal(t, []byte{9, 0}, answer[:2], "a reply without an error")
}

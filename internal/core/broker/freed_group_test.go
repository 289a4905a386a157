package broker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestCancellingADelayOfLevel3FreesTheGroup(t *testing.T) {
	first := api.ShardPosition{Lane: api.FirstGroupLane}
	for name, row := range map[string]struct {
		call  api.Call
		ready int
	}{
		"cancel":            {&api.ChangeDelay{Cancel: true, Positions: []api.ShardPosition{first}, FreeGroup: true}, 1},
		"delete":            {&api.ChangeMessage{Change: api.ChangeDelete, At: first, FreeGroup: true}, 1},
		"cancel of level 4": {&api.ChangeDelay{Cancel: true, Positions: []api.ShardPosition{first}}, 0},
	} {
		r := newGroupRigAt(t, api.Level5, fifo)
		keys := []api.PackedAttributes{api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: "g"})}
		for _, delay := range []time.Duration{time.Minute, 0, 2 * time.Minute} {
			require.Nil(t, r.do(&api.Send{Bodies: bodies(1), Attributes: keys, Delay: delay}).Err)
		}
		require.Nil(t, r.do(row.call).Err, name)
		r.restore()
		require.Len(t, r.receive(&api.Receive{Max: 10, ReceiveOptions: api.AllReceiveOptions}), row.ready, name)
	}
}

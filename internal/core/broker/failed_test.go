package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/test/golden"
)

func TestRedrivenMessagesPrecedeTheRestOfTheirGroup(t *testing.T) {
	r := newGroupRigAt(t, api.Level5, fifo)
	r.send("g", "1", "2", "3", "4")
	next := func(name string) []api.Handle {
		require.Equal(t, []string{name}, r.receive(&api.Receive{Max: 4}))
		return []api.Handle{r.handles[name]}
	}
	r.do(&command.Fail{Handles: next("1"), Reason: api.DiscardUndeliverable})
	r.do(&api.Delete{Handles: next("2")})
	r.do(&command.Fail{Handles: next("3"), Reason: api.DiscardRejected})
	golden.Bytes(t, "image of a shard with failed messages", featureFailedMessages, r.b.Encode())
	r.restore()
	require.Equal(t, 2, r.do(&api.ChangeFailed{Action: api.RedriveFailed}).N)
	for _, name := range []string{"1", "3", "4"} {
		r.do(&api.Delete{Handles: next(name)})
	}
}

func TestBytesOfRecordedAges(t *testing.T) {
	r := newGroupRigAt(t, api.Level10, fifo)
	r.do(&command.Expire{RecordAges: true})
	r.send("g", "1", "2")
	r.receive(&api.Receive{Max: 1})
	r.do(&command.Fail{Handles: []api.Handle{r.handles["1"]}, Reason: api.DiscardUndeliverable})
	attributes, version, _ := r.b.Attributes(groupShard)
	attributes.Paused = true
	r.do(&api.SetShard{Version: version + 1, Attributes: attributes})
	golden.Bytes(t, "image of a shard with recorded ages", api.FeatureRecordedAges, r.b.Encode())
	r.restore()
}

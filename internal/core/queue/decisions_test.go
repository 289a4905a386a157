package queue

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

func TestFrozenDecisionsAreRestoredDespiteLaterOnes(t *testing.T) {
	var d *decisions
	for id := range api.MsgID(4 * MaxDecisions) {
		d = d.with(1<<63+id, id%2 == 0, id%4 < 2)
	}
	frozen := d.copy()
	d.with(1, true, true)
	require.Equal(t, api.ErrNotPrepared, d.refusal(1<<63))
	require.Equal(t, api.ErrAlreadyCommitted, frozen.refusal(1<<63))
	f := codec.FormOf(frozen.append(nil))
	require.Equal(t, frozen, readDecisions(&f.Reader))
	require.NoError(t, f.End())
}

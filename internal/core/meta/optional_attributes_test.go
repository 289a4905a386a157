package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestOptionalAttributesAreTaggedFromLevel4(t *testing.T) {
	var a api.QueueAttributes
	a.Groups.FIFO, a.Dedup.PerGroup, a.SQS.Sources, a.Transaction.On = true, true, "s", true
	for level, want := range map[api.ClusterLevel][]byte{
		api.Level3:                            {3, 0, 0, 2, 1, 's', 2},
		api.ClusterLevel(featureTaggedFields): {5, 0xe8, 7, 0xea, 7, 0xee, 7, 1, 's', 0},
	} {
		w := newWriteForm(nil)
		w.level = level
		optionalAttributes(w, &a)
		require.Equal(t, want, w.Out)
		var got api.QueueAttributes
		r := newReadForm(w.Out)
		optionalAttributes(r, &got)
		require.NoError(t, r.end())
		require.Equal(t, a, got)
	}
}

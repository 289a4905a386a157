package link

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestEffectCrossesTheLink(t *testing.T) {
	afterChange := func(err error) api.Effect {
		ctx, failure := api.Track(t.Context())
		RecordChange(ctx, err)
		return api.EffectOf(failure(err))
	}
	for err, withoutReason := range map[error]api.Effect{
		api.ErrQueueExists:               api.EffectNone,
		api.ErrBusy:                      api.EffectNone,
		io.EOF:                           api.EffectUnknown,
		api.AfterChange(api.ErrSiteDown): api.EffectUnknown,
	} {
		current, old := decodeFailure(encodeFailure(err, true)), decodeFailure(encodeFailure(err, false))
		require.Equal(t, api.EffectOf(err), afterChange(current), "%v", err)
		require.Equal(t, withoutReason, api.EffectOf(old), "%v", err)
		require.Equal(t, api.EffectUnknown, afterChange(old), "%v", err)
	}
}

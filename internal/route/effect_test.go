package route

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestEffectCrossesTheWire(t *testing.T) {
	for version := byte(version01); version <= versionReasons; version++ {
		for _, refusal := range []*api.Error{api.ErrHeapFull, api.ErrMoved, api.ErrSession} {
			got, err := decodeAnswer(send, encodeAnswer(version, send, &api.Reply{Err: refusal}, nil))
			require.NoError(t, err)
			require.Equal(t, refusal.Effect, got.Err.Effect, "version %d: %v", version, refusal)
		}
	}
	cross := func(level api.SharedLevel, err error) api.Effect {
		err = errorForPeer(err, func() api.SharedLevel { return level })
		_, err = decodeAnswer(send, encodeAnswer(versionTagged, send, nil, err))
		return api.EffectOf(err)
	}
	require.Equal(t, api.EffectPartial, cross(api.Level5, api.AfterChange(api.ErrBusy)))
	require.Equal(t, api.EffectUnknown, cross(api.Level4, api.AfterChange(api.ErrBusy)))
	require.Equal(t, api.EffectNone, cross(api.Level4, api.ErrBusy))
	require.Equal(t, api.EffectUnknown, cross(api.Level5, io.EOF))
}

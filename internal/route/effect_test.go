package route

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestEffectCrossesTheWire(t *testing.T) {
	for _, refusal := range []*api.Error{api.ErrHeapFull, api.ErrMoved, api.ErrSession} {
		reply := &api.Reply{Err: refusal}
		for _, data := range [][]byte{encodeAnswer(send, reply, nil), withoutReasons(reply)} {
			got, err := decodeAnswer(send, data)
			require.NoError(t, err)
			require.Equal(t, refusal.Effect, got.Err.Effect, "version %d: %v", data[0], refusal)
		}
	}
	cross := func(err error) api.Effect {
		_, err = decodeAnswer(send, encodeAnswer(send, nil, err))
		return api.EffectOf(err)
	}
	require.Equal(t, api.EffectPartial, cross(api.AfterChange(api.ErrBusy)))
	require.Equal(t, api.EffectNone, cross(api.ErrBusy))
	require.Equal(t, api.EffectUnknown, cross(io.EOF))
}

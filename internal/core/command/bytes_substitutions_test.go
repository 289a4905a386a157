package command

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

func TestSubstitutionsAreStoredButNotMetered(t *testing.T) {
	attributes := api.PackedAttributes{}.WithSubstitutions(1, []api.Substitution{{Queue: 2, Text: "ab"}, {Queue: 3, Text: "cd"}})
	call := &api.Spread{IDs: []api.MsgID{4}, Bodies: [][]byte{[]byte("(..)")}, Attributes: []api.PackedAttributes{attributes}}
	data := encodeAt(featureSubstitutions, Op{Call: call})
	golden.Bytes(t, "batch with a message that has substitutions", version+featureSubstitutions, data)

	b, err := Parse(data)
	require.NoError(t, err)
	require.EqualValues(t, len("(..)"), b.MeteredBytes(0, 1))
	require.EqualValues(t, 4, b.OriginalID(0))
	stored, err := b.Message(0)
	require.NoError(t, err)
	copied := stored.WithID(5)
	properties, body := DecodeProperties(copied.Origin, copied.Body)
	require.Equal(t, Properties{ID: 4, Attributes: attributes}, properties)
	require.Equal(t, "(..)", string(body))
}

func TestUsageDoesNotDependOnTheQueuesThatShareAMessage(t *testing.T) {
	metered := func(attributes api.PackedAttributes) uint32 {
		call := &api.Spread{IDs: []api.MsgID{4}, Bodies: [][]byte{[]byte("(..)")}, Attributes: []api.PackedAttributes{attributes}}
		b, err := Parse(encodeAt(featureSubstitutions, Op{Call: call}))
		require.NoError(t, err)
		return b.MeteredBytes(0, 1)
	}
	own := (&api.MessageAttributes{Copy: api.SharedCopy}).Pack()
	for _, queues := range []int{1, 12, 128} {
		substitutions := slices.Repeat([]api.Substitution{{Queue: 2, Text: "ab"}}, queues)
		require.Equal(t, metered(own), metered(own.WithSubstitutions(1, substitutions)), "%d queues", queues)
	}
}

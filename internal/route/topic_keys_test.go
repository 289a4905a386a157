package route

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestPublishWithoutDeduplicationIDsIsPassedOnUnchanged(t *testing.T) {
	topic := &api.Topic{Owner: "1", Dedup: api.TopicDedup{SinceCreation: true}}
	grouped := api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: "g"})
	publish := &api.Publish{Bodies: [][]byte{[]byte("x")}, Attributes: []api.PackedAttributes{grouped}}
	r := new(Router)
	var prepared *api.Publish
	var err error
	require.Zero(t, testing.AllocsPerRun(100, func() { prepared, err = r.prepareForTopic(topic, "2", publish) }))
	require.NoError(t, err)
	require.Same(t, publish, prepared)
	require.False(t, prepared.Deduplicates())
}

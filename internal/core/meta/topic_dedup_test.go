package meta

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

func TestDeduplicationWindowOfATopicIsStored(t *testing.T) {
	create := &CreateTopic{owner, "payments", api.TopicSettings{DedupWindowSeconds: new(int64(61))}}
	require.Equal(t, api.ErrUpgradePending, audited(t, api.Level9).Apply(create, start+30).Err)

	s := audited(t, api.Level10)
	require.Nil(t, s.Apply(create, start+30).Err)
	encoded := EncodeTopic(s.Table().Topic(owner, "payments"), nil)
	golden.Bytes(t, "command CreateTopic of the controller with a deduplication window", commandVersion, Encode(create))
	golden.Bytes(t, "settings of a topic with a deduplication window", topicVersion, encoded)
	decoded, _, err := DecodeTopic(encoded)
	require.NoError(t, err)
	require.Equal(t, api.TopicDedup{Window: 61 * time.Second, WindowSet: true, SinceCreation: true}, decoded.Dedup)
}

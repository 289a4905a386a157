package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestSecretsAreReencrypted(t *testing.T) {
	s := cluster(t)
	createTopic(t, s, "news", fullTopicSettings())
	settings := fullSubscriptionSettings()
	settings.DeadLetter = nil
	sub := subscribe(t, s, "news", "reader", settings)
	do := func(c Command) *api.Error { return s.Apply(c, start).Err }
	require.Equal(t, api.ErrParameters, do(&ReencryptSecret{Key: "AKID", Old: "s", New: "sealed"}), "before its level")
	require.Equal(t, api.ErrParameters, do(&SetEncryptionKeys{1, []string{"a"}}))
	require.Nil(t, do(&RaiseLevel{featureSecretEncryption}))
	require.Nil(t, do(&ReencryptSecret{Key: "AKID", Old: "another", New: "sealed"}))
	require.Equal(t, "s", s.Table().Key("AKID").Secret, "somebody has changed it meanwhile")
	require.Nil(t, do(&ReencryptSecret{Key: "AKID", Old: "s", New: "sealed"}))
	require.Equal(t, "sealed", s.Table().Key("AKID").Secret)
	require.Nil(t, do(&ReencryptSecret{Subscription: sub.ID, Old: *settings.Secret, New: "sealed"}))
	got := s.Table().Subscription(sub.Topic, "reader")
	require.Equal(t, "sealed", got.Push.Secret)
	require.Equal(t, sub.Version, got.Version, "its shard has nothing to be told")
	require.Nil(t, do(&PutAlarmChannel{api.AlarmChannel{Name: "c", Secret: "s"}}))
	require.Nil(t, do(&ReencryptSecret{Channel: "c", Old: "s", New: "sealed"}))
	require.Equal(t, "sealed", s.AlarmChannel("c").Secret)
	require.Nil(t, do(&SetEncryptionKeys{1, []string{"a", "b"}}))
	require.Equal(t, []string{"a", "b"}, s.Table().EncryptionKeysOf(1))
	restored, err := DecodeState(s.Encode())
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b"}, restored.Table().EncryptionKeysOf(1))
	require.Equal(t, s.Digest(), restored.Digest())
}

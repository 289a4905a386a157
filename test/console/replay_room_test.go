//go:build integration

package console_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestReplaySaysThatItWaitsForTheQuota(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.withRewindWindow("m1", "m2", "m3")
	s.asOperator(adminapi.ChangeAccount.Path, `{"do":"limit","account":"1","quotas":{"maxMessages":3}}`)
	_, err := s.client.CreateQueue(t.Context(), "q1", client.Settings{})
	require.NoError(t, err)
	late := client.Subscription{Protocol: client.ToQueue, Endpoint: "q1", From: time.Now().Add(-time.Hour)}
	_, err = s.client.Topic("t1").Subscribe(t.Context(), "s1", late)
	require.NoError(t, err)

	const path = "topic/t1/subscription/s1"
	s.awaitText(path, "the account of the queue has used nearly all of its message quota")
	require.Contains(t, s.page(path), "other sends can then be refused")
	s.postAccepted("look", "lang", "zh")
	require.Contains(t, s.page(path), "队列所属账号的消息配额即将用尽")
}

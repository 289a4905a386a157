//go:build integration

package e2e

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/cluster"
)

func TestServerWithoutStorageKeyRefusesANewKMSKey(t *testing.T) {
	t.Parallel()
	const kms = "KmsMasterKeyId"
	c := start(t, cluster.Options{Nodes: 1, Encrypt: true})
	n := c.Nodes[0]
	aws := awsclient.Client{
		Addr: n.HTTP, KeyID: cluster.SecretID, Secret: cluster.SecretKey, Now: time.Now,
		HTTP: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}},
	}
	call := func(service, action string, params []string) (code string) {
		r, err := aws.Call(t.Context(), service, action, params...)
		require.NoError(t, err)
		if r.Refused() {
			require.Contains(t, r["Error.Message"], "storage.key_file")
		}
		return r["Error.Code"]
	}
	// Each function returns the codes of SQS and SNS.
	create := func(name, key string) []string {
		attributes := awsclient.Attributes{kms: key}
		return []string{
			call("sqs", "CreateQueue", attributes.ForSQS("QueueName", name)),
			call("sns", "CreateTopic", attributes.ForSNS("Name", name)),
		}
	}
	set := func(name, key string) []string {
		return []string{
			call("sqs", "SetQueueAttributes", awsclient.Attributes{kms: key}.ForSQS("QueueUrl", name)),
			call("sns", "SetTopicAttributes",
				[]string{"TopicArn", awsclient.ARN("sns", name), "AttributeName", kms, "AttributeValue", key}),
		}
	}
	accepted, refused := []string{"", ""}, []string{"InvalidAttributeValue", "InvalidParameter"}
	require.Equal(t, accepted, create("old", "alias/a"))

	c.Kill(n)
	c.Edit(n, func(yaml string) string { return yaml + "storage.encryption: off\n" })
	c.Start(n)
	c.WaitReady(n)
	require.Equal(t, refused, create("new", "alias/a"))
	require.Equal(t, accepted, create("new", ""))
	require.Equal(t, refused, set("new", "alias/a"))
	require.Equal(t, accepted, create("old", "alias/a"))
	require.Equal(t, accepted, set("old", "alias/a"))
	require.Equal(t, refused, set("old", "alias/b"))
	require.Equal(t, accepted, set("old", ""))

	withKey := &client.Entries{Values: map[string]string{kms: "alias/a"}}
	_, err := c.SDK(false).CreateQueue(t.Context(), "other", client.Settings{AWSAttributes: withKey})
	require.ErrorContains(t, err, "storage.key_file")
	_, err = c.SDK(false).CreateTopic(t.Context(), "other", client.TopicSettings{AWSAttributes: withKey})
	require.ErrorContains(t, err, "storage.key_file")
}

//go:build integration

package aws

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sns/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
)

// subscribe creates a queue, subscribes it to a topic and returns its URL.
func subscribe(t *testing.T, topics *sns.Client, sdk *clients, topic *string, queue string, attributes map[string]string) *string {
	url := sdk.create(t, queue, nil)
	_, err := topics.Subscribe(t.Context(), &sns.SubscribeInput{TopicArn: topic, Protocol: new("sqs"), Endpoint: new(arnOf + queue), Attributes: attributes})
	require.NoError(t, err)
	return url
}

// testSNS publishes a batch to a queue that gets envelopes and to a queue with raw delivery and a filter policy.
func testSNS(t *testing.T, c *cluster.Cluster, sdk *clients) {
	topics := sns.NewFromConfig(config(c.Nodes[0], cluster.SecretKey))
	topic, err := topics.CreateTopic(t.Context(), &sns.CreateTopicInput{Name: new("events")})
	require.NoError(t, err)
	all := subscribe(t, topics, sdk, topic.TopicArn, "all", nil)
	paid := subscribe(t, topics, sdk, topic.TopicArn, "paid", map[string]string{"RawMessageDelivery": "true", "FilterPolicy": `{"event":["paid"]}`})
	batch := &sns.PublishBatchInput{TopicArn: topic.TopicArn}
	for _, event := range []string{"created", "paid"} {
		batch.PublishBatchRequestEntries = append(batch.PublishBatchRequestEntries, types.PublishBatchRequestEntry{
			Id: &event, Message: &event, MessageAttributes: map[string]types.MessageAttributeValue{"event": {DataType: new("String"), StringValue: &event}},
		})
	}
	published, err := sns.NewFromConfig(config(c.Nodes[1], cluster.SecretKey)).PublishBatch(t.Context(), batch)
	require.NoError(t, err)
	want, got := map[string]string{}, map[string]string{}
	for _, entry := range published.Successful {
		want[*entry.MessageId] = *entry.Id
	}
	for _, m := range sdk.receive(t, all, 2) {
		var envelope struct{ MessageID, Message string }
		require.NoError(t, json.Unmarshal([]byte(*m.Body), &envelope))
		got[envelope.MessageID] = envelope.Message
	}
	require.Equal(t, want, got)
	raw := sdk.receive(t, paid, 1)[0]
	require.Equal(t, "paid", *raw.Body)
	require.Equal(t, "paid", *raw.MessageAttributes["event"].StringValue)
}

func testSNSGuide(t *testing.T, _ *cluster.Cluster, s *shell, _ string) {
	t.Log(s.run("aws --version"))
	require.Equal(t, "paid", s.run(codeBlocks(t, "docs/guides/sns.md", "A first fan-out", 1)[0]))
}

func testBoto3SNS(t *testing.T, c *cluster.Cluster, s *shell, _ string) {
	t.Log(s.run(`python3 -c 'import boto3; print("boto3", boto3.__version__)'`))
	s.copy("boto3")
	require.Equal(t, "2\n3", s.run("python3 sns.py"))
	requireEmpty(t, c, "orders.fifo")
}

func testOpenTofuSNS(t *testing.T, _ *cluster.Cluster, s *shell, prefix string) {
	useProviderMirror(t, s, prefix)
	s.env = append(s.env, "TF_CLI_ARGS=-no-color", "TF_INPUT=0", "TF_CLI_ARGS_apply=-auto-approve")
	s.copy("opentofu-sns")
	require.Contains(t, s.run("tofu init; tofu apply"), "5 added, 0 changed, 0 destroyed")
	s.run("tofu plan -detailed-exitcode") // exits with 2 if the plan has changes
	t.Log("the second plan is empty;", s.run("tofu version"))
	require.Contains(t, s.run("tofu apply -destroy"), "5 destroyed")
}

// testSNSValidator restarts the first node with TLS, because the validator downloads the signing certificate only from an https URL.
func testSNSValidator(t *testing.T, c *cluster.Cluster, s *shell, prefix string) {
	require.NoError(t, os.Symlink(installNPM(t, prefix, "sns-validator"), filepath.Join(s.dir, "node_modules")))
	s.copy("sns-validator")
	n := c.Nodes[0]
	host, _, _ := strings.Cut(n.HTTP, ":")
	s.run(fmt.Sprintf("%q cert ca; %[1]q cert server %s", n.Binary, host))
	c.Kill(n)
	c.Edit(n, func(yaml string) string {
		const tls = "\ntls: {cert_file: %s/server.pem, key_file: %[1]s/server-key.pem, required: false}\n"
		return yaml + fmt.Sprintf(tls, s.dir)
	})
	c.Start(n)
	c.WaitReady(n)

	roots := x509.NewCertPool()
	require.True(t, roots.AppendCertsFromPEM([]byte(s.run("cat ca.pem"))))
	secure := config(n, cluster.SecretKey)
	secure.BaseEndpoint = new("https://" + n.HTTP)
	secure.HTTPClient = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	topics, sdk := sns.NewFromConfig(secure), &clients{all: []*sqs.Client{sqs.NewFromConfig(secure)}}
	for _, version := range []string{"1", "2"} {
		topic, err := topics.CreateTopic(t.Context(), &sns.CreateTopicInput{Name: new("v" + version), Attributes: map[string]string{"SignatureVersion": version}})
		require.NoError(t, err)
		url := subscribe(t, topics, sdk, topic.TopicArn, "v"+version, nil)
		_, err = topics.Publish(t.Context(), &sns.PublishInput{TopicArn: topic.TopicArn, Subject: new("subject"), Message: new("two\nlines <&> 你好")})
		require.NoError(t, err)
		s.write("envelope.json", *sdk.receive(t, url, 1)[0].Body)
		require.Equal(t, version+" The message signature is invalid.", s.run("NODE_EXTRA_CA_CERTS=ca.pem node validate.cjs "+n.HTTP))
	}
}

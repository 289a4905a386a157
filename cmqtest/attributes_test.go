package cmqtest_test

import (
	"net/http"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/cmqtest"
)

const typedForm = "&MessageAttribute.1.Name=b&MessageAttribute.1.Value.DataType=Binary.png&MessageAttribute.1.Value.BinaryValue=AP8%3D" +
	"&MessageAttribute.2.Name=n&MessageAttribute.2.Value.DataType=Number&MessageAttribute.2.Value.StringValue=1.50"

var typedAttributes = []client.MessageAttribute{{Name: "b", Type: "Binary.png", Binary: []byte{0, 0xff}}, {Name: "n", Type: "Number", Text: "1.50"}}

func element(t *testing.T, response, name string) string {
	t.Helper()
	found := regexp.MustCompile("<" + name + ">([^<]+)").FindStringSubmatch(response)
	require.NotNil(t, found, "no %s in %s", name, response)
	return found[1]
}

func TestTheSDKCopiesAMessageOfSQSWithoutLoss(t *testing.T) {
	srv := cmqtest.Start(t)
	sqs := func(form string) string {
		return callSQS(t, srv, srv.SecretID(), srv.SecretKey(), http.Header{"X-Amzn-Trace-Id": {"Root=1"}}, "QueueUrl=orders&"+form)
	}
	createQueue(t, srv.Client(), "orders", client.Settings{})
	for _, c := range []*client.Client{srv.Client(), srv.NewClient(client.WithTCP())} {
		q := c.Queue("orders")
		sent := sqs("Action=SendMessage&MessageBody=x&MessageGroupId=g" + typedForm)
		m, err := q.Receive(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, element(t, sent, "MessageId"), m.UUID)
		require.NotEmpty(t, m.Sender)
		require.Equal(t, client.Content{
			Body: "x", Attributes: typedAttributes, System: client.SystemAttributes{TraceHeader: "Root=1"}, GroupID: "g",
		}, m.Content())

		// SQS cannot show an empty attribute, and must leave it out of its digest.
		_, err = q.SendMessages(t.Context(), []client.Content{m.Content()}, client.SendOptions{Headers: map[string]string{"empty": ""}})
		require.NoError(t, err)
		received := sqs("Action=ReceiveMessage&MessageAttributeName.1=All&AttributeName.1=All")
		require.Equal(t, element(t, sent, "MD5OfMessageAttributes"), element(t, received, "MD5OfMessageAttributes"))
		require.Contains(t, received, "<Value>Root=1</Value>")
	}
}

func TestAnAgentGetsTheWholeMessage(t *testing.T) {
	srv, ctx := cmqtest.Start(t), t.Context()
	c := srv.Client()
	_, err := c.CreateTopic(ctx, "events", client.TopicSettings{})
	require.NoError(t, err)
	_, err = c.Topic("events").Subscribe(ctx, "s", client.Subscription{
		Protocol: "http", Endpoint: "http://plant.example/hook", Push: client.PushSettings{Agent: new("plant")},
	})
	require.NoError(t, err)
	system := client.SystemAttributes{Subject: "s"}
	_, err = c.Topic("events").Publish(ctx, "x", client.PublishOptions{Attributes: typedAttributes, System: system, Priority: client.PriorityHigh})
	require.NoError(t, err)
	agent := c.Agent("plant")
	all, err := agent.Subscriptions(ctx, "")
	require.NoError(t, err)
	messages, err := agent.Receive(ctx, all.List[0].ID, client.ReceiveOptions{})
	require.NoError(t, err)
	m := messages[0]
	require.Equal(t, []any{typedAttributes, system, client.PriorityHigh}, []any{m.Attributes.All(), m.System, m.Priority})
}

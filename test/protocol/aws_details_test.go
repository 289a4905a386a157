package protocol

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDeadLetterIsReadyWhenTheReceiveReturns(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.ok("CreateQueue", `{"QueueName":"dead"}`)
		r.set("q", "RedrivePolicy", redriveTo("dead", 1))
		r.set("q", "VisibilityTimeout", "0")
		for _, body := range []string{"a", "b", "c"} {
			r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":%q}`, body)
			require.Equal(t, body, bodies(r.receive("q")))
			require.Empty(t, r.receive("q"))
			require.Equal(t, body, bodies(r.receive("dead")))
		}
	})
}

func TestRedrivePolicyAppliesAgainWhenItsQueueIsCreatedAgain(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		const declare = `{"QueueName":"source","Attributes":{"RedrivePolicy":%q}}`
		redrive := `{"deadLetterTargetArn":"` + queues + `dead"}`
		r.createQueue("dead")
		r.sqs.ok("CreateQueue", declare, redriveTo("dead", 1))
		r.sqs.set("q", "RedrivePolicy", redriveTo("dead", 1))
		arn := r.subscribe(topicT, "sqs", queues+"q", "RedrivePolicy", redrive)
		r.sqs.ok("DeleteQueue", `{"QueueUrl":"dead"}`)
		r.sqs.ok("CreateQueue", declare, redriveTo("dead", 1))
		r.sqs.fails("400 QueueAlreadyExists", "CreateQueue", declare, redriveTo("dead", 2))
		r.sqs.set("q", "RedrivePolicy", "")

		r.createQueue("dead")
		require.Empty(t, r.sqs.attributes("q")["RedrivePolicy"])
		r.sqs.ok("SendMessage", `{"QueueUrl":"source","MessageBody":"m"}`)
		r.receive("source", 1)
		r.advance(35 * time.Second)
		r.receive("dead", 1)
		require.Equal(t, arn, r.subscribe(topicT, "sqs", queues+"q", "RedrivePolicy", redrive))
		require.Equal(t, redrive, r.subscription(arn)["RedrivePolicy"])
	})
}

func TestFormsOfThePolicyThatRequiresTLS(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		const plain, service = `"aws:SecureTransport":"false"`, `"aws:PrincipalIsAWSService":false`
		for _, row := range []struct {
			actions, condition string
			enforced           bool
		}{
			{`["SNS:Subscribe","SNS:Publish"]`, `"Bool":{` + plain + `}`, true},
			{`"sns:Pub*"`, `"BoolIfExists":{` + plain + `}`, true},
			{`"*"`, `"Bool":{` + plain + `,` + service + `}`, true},
			{`"sns:*"`, `"Bool":{` + plain + `},"BoolIfExists":{` + service + `}`, true},
			{`"sns:Subscribe"`, `"Bool":{` + plain + `}`, false},
			{`"*"`, `"Bool":{` + service + `}`, false},
			{`"*"`, `"Bool":{` + plain + `,"aws:PrincipalIsAWSService":true}`, false},
			{`"*"`, `"Bool":{` + plain + `},"StringEquals":{"aws:SourceVpc":"v"}`, false},
		} {
			policy := fmt.Sprintf(`{"Statement":[{"Effect":"Deny","Principal":"*","Action":%s,"Condition":{%s}}]}`, row.actions, row.condition)
			if !row.enforced {
				r.fails(badParameter, "SetTopicAttributes", setting(topicT, "Policy", policy)...)
				continue
			}
			r.ok("SetTopicAttributes", setting(topicT, "Policy", policy)...)
			r.awaitIdle()
			r.fails(denied, "Publish", "TopicArn", topicT, "Message", "m")
			r.ok("SetTopicAttributes", setting(topicT, "Policy", "")...)
		}
	})
}

func TestSNSAttributesAsAtAWS(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		require.NotContains(t, r.topic(topicT), "MaximumMessageSize")
		r.fails(badParameter, "SetTopicAttributes", setting(topicT, "MaximumMessageSize", "1023")...)
		r.ok("SetTopicAttributes", setting(topicT, "MaximumMessageSize", "1024")...)
		require.Equal(t, "1024", r.topic(topicT)["MaximumMessageSize"])
		r.fails(badParameter, "Publish", "TopicArn", topicT, "Message", strings.Repeat("x", 1025))
		r.ok("CreateTopic", named("t", "MaximumMessageSize", "1024")...)
		r.fails(badParameter, "CreateTopic", named("t", "MaximumMessageSize", "262144")...)

		arn := r.subscribe(topicT, "sms", "+1-202.555/0101")
		require.Equal(t, "+1-202.555/0101", r.subscription(arn)["Endpoint"])
		require.Equal(t, arn, r.subscribe(topicT, "sms", "+12025550101"))
		for _, number := range []string{"+1--2025550101", "+12025550101.", "/+12025550101"} {
			r.fails(badParameter, "Subscribe", to(topicT, "sms", number)...)
		}
	})
}

func TestSQSQueryCanAskForJSON(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		ask := func(body string) string {
			request := r.request(http.MethodPost, "/000000000001/q", "", body)
			request.Header.Set("Accept", "application/json")
			response, text := r.send(request)
			require.Equal(t, "application/json", response.Header.Get("Content-Type"))
			return strings.Replace(text, response.Header.Get("x-amzn-RequestId"), "ID", 1)
		}
		require.JSONEq(t, `{"GetQueueAttributesResponse":{"GetQueueAttributesResult":{"Attributes":[{"Name":"DelaySeconds","Value":"0"}]},`+
			`"ResponseMetadata":{"RequestId":"ID"}}}`, ask("Action=GetQueueAttributes&AttributeName.1=DelaySeconds"))
		require.Contains(t, ask("Action=SendMessage"), `{"Error":{"Type":"Sender","Code":"MissingParameter"`)

		require.Contains(t, ask("Action=ReceiveMessage"), `"messages":null`)
		ask("Action=SendMessage&MessageBody=hello")
		require.Regexp(t, `"ReceiveMessageResult":{"messages":\[{"Body":"hello"`, ask("Action=ReceiveMessage&WaitTimeSeconds=20"))
		require.Regexp(t, `"ListQueuesResult":{"queueUrls":\["http`, ask("Action=ListQueues"))
		require.Contains(t, ask("Action=ListQueues&QueueNamePrefix=none"), `"queueUrls":null`)
	})
}

func TestSubscriptionChoosesTheHostOfItsCertificateURL(t *testing.T) {
	const attribute, host = "CmqSigningCertHost", "sns.us-east-1.amazonaws.com"
	withSNS(t, func(t *testing.T, r *snsRig) {
		const queueARN = "arn:aws:sqs:us-east-1:000000000001:"
		r.createQueue("dotnet")
		r.createQueue("other")
		arn := r.subscribe(topicT, "sqs", queueARN+"dotnet", attribute, host)
		r.subscribe(topicT, "sqs", queueARN+"other")
		require.Equal(t, host, r.subscription(arn)[attribute])
		r.ok("Publish", "TopicArn", topicT, "Message", "first")
		body := r.receive("dotnet", 1)[0].Body
		require.Regexp(t, `"SigningCertURL":"https://`+host+`/SimpleNotificationService-\w+\.pem"`, body)
		require.Equal(t, 1, strings.Count(body, host), "the other links lead to cmq")
		require.NotContains(t, r.receive("other", 1)[0].Body, host)

		set := []string{"SubscriptionArn", arn, "AttributeName", attribute, "AttributeValue"}
		for _, bad := range []string{"https://" + host, host + "/", "a b", strings.Repeat("a", 300)} {
			r.fails(badParameter, "SetSubscriptionAttributes", append(set, bad)...)
		}
		r.ok("SetSubscriptionAttributes", append(set, "")...)
		require.NotContains(t, r.subscription(arn), attribute)
		r.ok("Publish", "TopicArn", topicT, "Message", "second")
		require.NotContains(t, r.receive("dotnet", 1)[0].Body, host)
	})
}

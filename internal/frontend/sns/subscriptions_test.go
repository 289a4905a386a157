package sns

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestSubscribeAQueue(t *testing.T) {
	r := newRig(t)
	arn := r.ok("Subscribe", "TopicArn", topicT, "Protocol", "sqs", "Endpoint", queues+"q").Result.SubscriptionARN
	require.Regexp(t, "^"+topicT+":"+uuid+"$", arn)
	want := map[string]string{
		"SubscriptionArn": arn, "TopicArn": topicT, "Protocol": "sqs", "Endpoint": queues + "q", "Owner": "000000000001", "RawMessageDelivery": "false",
		"SubscriptionPrincipal": "arn:aws:iam::000000000001:root", "PendingConfirmation": "false", "ConfirmationWasAuthenticated": "true",
	}
	require.Equal(t, want, r.subscription(arn))
	require.Equal(t, r.base, r.stored("sqs", queues+"q").SNS.BaseURL)

	r.region = "us-east-2"
	require.Equal(t, want, r.subscription(arn), "a subscription keeps its region")
	require.Equal(t, arn, r.subscribe(topicT, "sqs", strings.Replace(queues, "eu-west-1", r.region, 1)+"q"))
	listed := r.ok("ListSubscriptions").Result.Subscriptions
	require.Len(t, listed, 1)
	require.Equal(t, []string{arn, topicT, "000000000001", "sqs", queues + "q"}, []string{listed[0].ARN, listed[0].TopicARN, listed[0].Owner, listed[0].Protocol, listed[0].Endpoint})
}

func TestSubscribeChecksTheEndpoint(t *testing.T) {
	r := newRig(t)
	r.createQueue("q.fifo")
	fifo := r.ok("CreateTopic", named("t.fifo", "FifoTopic", "true")...).Result.TopicARN
	for _, c := range [][2]string{
		{"", hook}, {"ftp", hook}, {"sqs", ""}, {"sqs", "q"}, {"sqs", r.base + "/000000000001/q"}, {"sqs", "arn:aws:sqs:eu-west-1:000000000002:q"}, {"sqs", queues + "Q"},
		{"sqs", queues + "q.fifo"}, {"http", hook}, {"https", "example.com"}, {"email", "nobody"},
	} {
		r.fails(badParameter, "Subscribe", to(topicT, c[0], c[1])...)
	}
	for protocol, reason := range map[string]string{"lambda": "Lambda", "firehose": "Firehose", "application": "mobile push"} {
		require.Contains(t, r.fails(badParameter, "Subscribe", to(topicT, protocol, "+15555550100")...), reason)
	}
	r.fails(denied, "Subscribe", to(topicT, "http", "http://db.internal/")...)
	r.fails(badParameter, "Subscribe", to(fifo, "https", hook)...)
	r.fails(badParameter, "Subscribe", to(fifo, "sqs", queues+"q.fifo", "RedrivePolicy", `{"deadLetterTargetArn":"`+queues+`q"}`)...)
	require.Empty(t, r.ok("ListSubscriptions").Result.Subscriptions)

	r.subscribe(fifo, "sqs", queues+"q.fifo")
	r.subscribe(fifo, "sqs", queues+"q")
	r.subscribe(topicT, "sqs", queues+"0-created-later")
	r.subscribe(topicT, "sms", "+15555550100") // only the delivery needs a gateway
}

func TestSubscribeComparesWithAnExistingSubscription(t *testing.T) {
	r := newRig(t)
	arn := r.subscribe(topicT, "sqs", queues+"q", "RawMessageDelivery", "True", "FilterPolicy", `{"a":["b"]}`)
	for _, same := range [][]string{nil, {"RawMessageDelivery", "true"}, {"FilterPolicy", `{"a": ["b"]}`, "FilterPolicyScope", "MessageAttributes"}} {
		require.Equal(t, arn, r.subscribe(topicT, "sqs", queues+"q", same...))
	}
	for _, other := range [][]string{{"RawMessageDelivery", "false"}, {"FilterPolicy", `{"a":["c"]}`}, {"FilterPolicyScope", "MessageBody"}} {
		require.Contains(t, r.fails(badParameter, "Subscribe", to(topicT, "sqs", queues+"q", other...)...), "Subscription already exists with different attributes")
	}
}

func TestSetSubscriptionAttributes(t *testing.T) {
	r := newRig(t)
	r.createQueue("dead")
	arn := r.subscribe(topicT, "sqs", queues+"q")
	set := func(name, value string) map[string]string {
		r.ok("SetSubscriptionAttributes", setting(arn, name, value)...)
		return r.subscription(arn)
	}
	require.Equal(t, "true", set("RawMessageDelivery", "TRUE")["RawMessageDelivery"])
	require.Equal(t, "false", set("RawMessageDelivery", "false")["RawMessageDelivery"])

	const nested = `{"a": {"b": ["c"]}}`
	r.fails(badParameter, "SetSubscriptionAttributes", setting(arn, "FilterPolicy", nested)...)
	require.NotContains(t, set("FilterPolicyScope", "MessageBody"), "FilterPolicyScope", "the scope is shown only beside a policy")
	all := set("FilterPolicy", nested)
	require.Equal(t, nested+" MessageBody", all["FilterPolicy"]+" "+all["FilterPolicyScope"])
	r.fails(badParameter, "SetSubscriptionAttributes", setting(arn, "FilterPolicyScope", "MessageAttributes")...)
	for _, empty := range []string{"", "{ }"} {
		set("FilterPolicy", nested)
		require.NotContains(t, set("FilterPolicy", empty), "FilterPolicy")
	}

	redrive := `{"deadLetterTargetArn": "` + queues + `dead"}`
	require.Equal(t, redrive, set("RedrivePolicy", redrive)["RedrivePolicy"])
	require.Equal(t, "dead", r.stored("sqs", queues+"q").Push.DeadLetterName)
	require.NotContains(t, set("RedrivePolicy", ""), "RedrivePolicy")

	for _, c := range [][2]string{
		{"Unknown", "a"}, {"Endpoint", queues + "dead"}, {"RawMessageDelivery", "yes"}, {"FilterPolicy", "{"}, {"FilterPolicy", `{"a":"b"}`}, {"FilterPolicyScope", "Body"},
		{"RedrivePolicy", "{"}, {"RedrivePolicy", `{"deadLetterTargetArn":"dead"}`}, {"RedrivePolicy", `{"deadLetterTargetArn":"` + queues + `none"}`}, {"ReplayPolicy", "{}"},
	} {
		r.fails(badParameter, "SetSubscriptionAttributes", setting(arn, c[0], c[1])...)
		r.fails(badParameter, "Subscribe", to(topicT, "sqs", queues+"dead", c[0], c[1])...)
	}
	r.fails(absent, "SetSubscriptionAttributes", setting(topicT+":"+anyUUID, "RawMessageDelivery", "true")...)
}

func TestMailHasNoRawDelivery(t *testing.T) {
	r := newRig(t)
	for protocol, format := range map[string]api.Format{"email": api.FormatSNSRaw, "email-json": api.FormatSNS} {
		arn := r.subscribe(topicT, protocol, "a@example.com", "RawMessageDelivery", "false")
		require.Equal(t, format, r.stored(protocol, "a@example.com").Format)
		all := r.subscription(arn)
		require.Equal(t, protocol+" false true", all["Protocol"]+" "+all["RawMessageDelivery"]+" "+all["PendingConfirmation"])
		r.fails(badParameter, "SetSubscriptionAttributes", setting(arn, "RawMessageDelivery", "true")...)
	}
}

func TestDeliveryPolicyOfASubscription(t *testing.T) {
	r := newRig(t)
	const policy = `{"healthyRetryPolicy":{"minDelayTarget":1,"maxDelayTarget":60,"numRetries":50,"numNoDelayRetries":3,"numMinDelayRetries":2,
		"numMaxDelayRetries":35,"backoffFunction":"exponential"},"sicklyRetryPolicy":null,"throttlePolicy":{"maxReceivesPerSecond":10},
		"requestPolicy":{"headerContentType":"application/json"},"guaranteed":false}`
	arn := r.subscribe(topicT, "https", hook, "DeliveryPolicy", policy)
	require.Equal(t, policy, r.subscription(arn)["DeliveryPolicy"])
	require.JSONEq(t, policy, r.subscription(arn)["EffectiveDeliveryPolicy"])
	require.Equal(t, api.DeliveryPolicy{Rate: 10, ContentType: "application/json", Retry: api.RetryPolicy{
		Retries: 50, NoDelayRetries: 3, MinDelayRetries: 2, MaxDelayRetries: 35, MinDelay: time.Second, MaxDelay: time.Minute, Curve: api.ExponentialBackoff,
	}}, r.stored("https", hook).SNS.Delivery)

	r.ok("SetTopicAttributes", setting(topicT, "DeliveryPolicy", `{"http":{"disableSubscriptionOverrides":true}}`)...)
	require.Contains(t, r.subscription(arn)["EffectiveDeliveryPolicy"], `"numRetries":3,`)

	for _, retry := range []string{
		`"numRetries":101`, `"numRetries":-1`, `"numRetries":1.5`, `"minDelayTarget":0`, `"minDelayTarget":21`, `"maxDelayTarget":3601`, `"numNoDelayRetries":4`,
		`"numNoDelayRetries":2,"numMinDelayRetries":2`, `"backoffFunction":"cubic"`, `"numRetries":100,"maxDelayTarget":60`, `"retries":1`,
	} {
		r.fails(badParameter, "SetSubscriptionAttributes", setting(arn, "DeliveryPolicy", `{"healthyRetryPolicy":{`+retry+`}}`)...)
	}
	for _, other := range []string{`[]`, `{"throttlePolicy":{"maxReceivesPerSecond":0}}`, `{"requestPolicy":{"headerContentType":"a/b\r\nX: y"}}`} {
		r.fails(badParameter, "SetSubscriptionAttributes", setting(arn, "DeliveryPolicy", other)...)
	}
}

func TestUnsubscribe(t *testing.T) {
	r := newRig(t)
	old := r.subscribe(topicT, "sqs", queues+"q")
	r.ok("Unsubscribe", "SubscriptionArn", old)
	r.fails(absent, "GetSubscriptionAttributes", "SubscriptionArn", old)

	arn := r.subscribe(topicT, "sqs", queues+"q")
	for _, gone := range []string{old, topics + "none:" + anyUUID} {
		r.ok("Unsubscribe", "SubscriptionArn", gone)
	}
	r.subscription(arn)
	for _, malformed := range []string{"", "a", topicT} {
		r.fails(badParameter, "Unsubscribe", "SubscriptionArn", malformed)
	}
}

func TestTopicsAndSubscriptionsOfCMQClients(t *testing.T) {
	r := newRig(t)
	_, err := r.fake.CreateTopic(t.Context(), "1", "news", api.TopicSettings{})
	require.NoError(t, err)
	_, err = r.fake.Subscribe(t.Context(), "1", "news", "reader", api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("q")})
	require.NoError(t, err)

	arn := r.ok("ListSubscriptionsByTopic", "TopicArn", topics+"news").Result.Subscriptions[0].ARN
	require.Regexp(t, "^"+topics+"news:"+uuid+"$", arn)
	all := r.subscription(arn)
	require.Equal(t, "sqs "+queues+"q true", all["Protocol"]+" "+all["Endpoint"]+" "+all["RawMessageDelivery"])
	r.fails(badParameter, "SetSubscriptionAttributes", setting(arn, "RawMessageDelivery", "false")...)
	r.ok("SetSubscriptionAttributes", setting(arn, "FilterPolicy", `{"a":[{"exists":false}]}`)...)
	r.ok("Publish", "TopicArn", topics+"news", "Message", "hello")
	require.Equal(t, "hello", string(r.receive("q", 1)[0].Body))
	r.fails(badParameter, "Publish", "TopicArn", topics+"news", "Message", strings.Repeat("m", 64<<10+1))

	r.get("/?Action=Unsubscribe&SubscriptionArn=" + arn)
	r.subscription(arn) // its ARN is not a secret, so the link has no effect
	r.ok("Unsubscribe", "SubscriptionArn", arn)
	require.Empty(t, r.ok("ListSubscriptions").Result.Subscriptions)
}

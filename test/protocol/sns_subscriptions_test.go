package protocol

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSNSExplainsAURLThatNoSettingAllows(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		message := r.fails(denied, "Subscribe", "TopicArn", topicT, "Protocol", "http", "Endpoint", "http://127.1/")
		require.Contains(t, message, "not an IPv4 address of four decimal parts")
		require.NotContains(t, message, "push.allow")
	})
}

func TestSNSSubscribeAQueue(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		arn := r.ok("Subscribe", "TopicArn", topicT, "Protocol", "sqs", "Endpoint", queues+"q").Result.SubscriptionARN
		require.Regexp(t, "^"+topicT+":"+uuid+"$", arn)
		want := map[string]string{
			"SubscriptionArn": arn, "TopicArn": topicT, "Protocol": "sqs", "Endpoint": queues + "q", "Owner": "000000000001", "RawMessageDelivery": "false",
			"SubscriptionPrincipal": "arn:aws:iam::000000000001:root", "PendingConfirmation": "false", "ConfirmationWasAuthenticated": "true",
		}
		require.Equal(t, want, r.subscription(arn))

		r.region = "us-east-2"
		require.Equal(t, want, r.subscription(arn), "a subscription keeps its region")
		require.Equal(t, arn, r.subscribe(topicT, "sqs", strings.Replace(queues, "eu-west-1", r.region, 1)+"q"))
		listed := r.ok("ListSubscriptions").Result.Subscriptions
		require.Len(t, listed, 1)
		require.Equal(t, []string{arn, topicT, "000000000001", "sqs", queues + "q"}, []string{listed[0].ARN, listed[0].TopicARN, listed[0].Owner, listed[0].Protocol, listed[0].Endpoint})
	})
}

func TestSNSSubscribeComparesWithAnExistingSubscription(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		arn := r.subscribe(topicT, "sqs", queues+"q", "RawMessageDelivery", "True", "FilterPolicy", `{"a":["b"]}`)
		for _, same := range [][]string{nil, {"RawMessageDelivery", "true"}, {"FilterPolicy", `{"a": ["b"]}`, "FilterPolicyScope", "MessageAttributes"}} {
			require.Equal(t, arn, r.subscribe(topicT, "sqs", queues+"q", same...))
		}
		for _, other := range [][]string{{"RawMessageDelivery", "false"}, {"FilterPolicy", `{"a":["c"]}`}, {"FilterPolicyScope", "MessageBody"}} {
			require.Contains(t, r.fails(badParameter, "Subscribe", to(topicT, "sqs", queues+"q", other...)...), "Subscription already exists with different attributes")
		}
	})
}

func TestSNSSetSubscriptionAttributes(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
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
		require.NotContains(t, set("RedrivePolicy", ""), "RedrivePolicy")

		for _, c := range [][2]string{
			{"Unknown", "a"}, {"Endpoint", queues + "dead"}, {"RawMessageDelivery", "yes"}, {"FilterPolicy", "{"}, {"FilterPolicy", `{"a":"b"}`}, {"FilterPolicyScope", "Body"},
			{"RedrivePolicy", "{"}, {"RedrivePolicy", `{"deadLetterTargetArn":"dead"}`}, {"RedrivePolicy", `{"deadLetterTargetArn":"` + queues + `none"}`}, {"ReplayPolicy", "{"},
		} {
			r.fails(badParameter, "SetSubscriptionAttributes", setting(arn, c[0], c[1])...)
			r.fails(badParameter, "Subscribe", to(topicT, "sqs", queues+"dead", c[0], c[1])...)
		}
		r.fails(absent, "SetSubscriptionAttributes", setting(topicT+":"+anyUUID, "RawMessageDelivery", "true")...)
	})
}

func TestSNSMailHasNoRawDelivery(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		for _, protocol := range []string{"email", "email-json"} {
			arn := r.subscribe(topicT, protocol, "a@example.com", "RawMessageDelivery", "false")
			all := r.subscription(arn)
			require.Equal(t, protocol+" false true", all["Protocol"]+" "+all["RawMessageDelivery"]+" "+all["PendingConfirmation"])
			r.fails(badParameter, "SetSubscriptionAttributes", setting(arn, "RawMessageDelivery", "true")...)
		}
	})
}

// Terraform compares the attribute with its configuration. A program may also repeat a policy as 0.4.0 returned it.
func TestSNSDeliveryPoliciesAreReturnedAsTheyWereSet(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		const partial, same = `{"numRetries": 5}`, `{"numRetries":5,"minDelayTarget":20,"backoffFunction":"linear"}`
		ofTopic := func(retry string) string { return `{"http":{"defaultHealthyRetryPolicy":` + retry + `}}` }
		ofSubscription := func(retry string) string { return `{"healthyRetryPolicy":` + retry + `}` }
		r.ok("SetTopicAttributes", setting(topicT, "DeliveryPolicy", ofTopic(partial))...)
		arn := r.subscribe(topicT, "http", r.hook, "DeliveryPolicy", ofSubscription(partial))
		for _, retry := range []string{partial, same} {
			r.ok("CreateTopic", named("t", "DeliveryPolicy", ofTopic(retry))...)
			require.Equal(t, arn, r.subscribe(topicT, "http", r.hook, "DeliveryPolicy", ofSubscription(retry)))
		}
		r.fails(badParameter, "CreateTopic", named("t", "DeliveryPolicy", ofTopic(`{}`))...)
		require.Equal(t, ofTopic(partial), r.topic(topicT)["DeliveryPolicy"])
		require.Equal(t, ofSubscription(partial), r.subscription(arn)["DeliveryPolicy"])
		require.Contains(t, r.topic(topicT)["EffectiveDeliveryPolicy"], `"minDelayTarget":20`)
	})
}

func TestSNSDeliveryPolicyOfASubscription(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		const policy = `{"healthyRetryPolicy":{"minDelayTarget":1,"maxDelayTarget":60,"numRetries":50,"numNoDelayRetries":3,"numMinDelayRetries":2,
		"numMaxDelayRetries":35,"backoffFunction":"exponential"},"sicklyRetryPolicy":null,"throttlePolicy":{"maxReceivesPerSecond":10},
		"requestPolicy":{"headerContentType":"application/json"},"guaranteed":false}`
		arn := r.subscribe(topicT, "http", r.hook, "DeliveryPolicy", policy)
		require.JSONEq(t, policy, r.subscription(arn)["DeliveryPolicy"])
		require.JSONEq(t, policy, r.subscription(arn)["EffectiveDeliveryPolicy"])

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
	})
}

func TestSNSUnsubscribe(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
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
	})
}

func TestSNSTopicsAndSubscriptionsOfCMQClients(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		r.cmq().ok("CreateTopic", "topicName=news")
		r.cmq().ok("Subscribe", "topicName=news", "subscriptionName=reader", "protocol=queue", "endpoint=q")

		arn := r.ok("ListSubscriptionsByTopic", "TopicArn", topics+"news").Result.Subscriptions[0].ARN
		require.Regexp(t, "^"+topics+"news:"+uuid+"$", arn)
		all := r.subscription(arn)
		require.Equal(t, "sqs "+queues+"q true", all["Protocol"]+" "+all["Endpoint"]+" "+all["RawMessageDelivery"])
		r.fails(badParameter, "SetSubscriptionAttributes", setting(arn, "RawMessageDelivery", "false")...)
		r.ok("SetSubscriptionAttributes", setting(arn, "FilterPolicy", `{"a":[{"exists":false}]}`)...)
		r.ok("Publish", "TopicArn", topics+"news", "Message", "hello")
		require.Equal(t, "hello", bodies(r.receive("q", 1)))
		r.fails(badParameter, "Publish", "TopicArn", topics+"news", "Message", strings.Repeat("m", 256<<10+1))

		r.get("/?Action=Unsubscribe&SubscriptionArn=" + arn)
		r.subscription(arn) // its ARN is not a secret, so the link has no effect
		r.ok("Unsubscribe", "SubscriptionArn", arn)
		require.Empty(t, r.ok("ListSubscriptions").Result.Subscriptions)
	})
}

package protocol

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

const (
	allowAll     = `{"effect":"allow","action":"*","resource":"*"}`
	accessDenied = "403 AccessDenied"
)

// ifTag returns a statement for all resources, with the condition that a condition key has this tag.
func ifTag(effect, action, key, tag string) string {
	return fmt.Sprintf(`{"effect":%q,"action":%q,"resource":"*","condition":{"for_any_value:string_equal":{%q:%q}}}`, effect, action, key, tag)
}

func TestDenialByTheTagOfAQueue(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.ok("CreateQueue", `{"QueueName":"payments","tags":{"env":"prod"}}`)
		r.key = r.userWithStatements(allowAll, ifTag("deny", "*", "qcs:resource_tag", "env&prod"))
		for _, action := range []string{"SendMessage", "ReceiveMessage", "GetQueueAttributes", "UntagQueue", "PurgeQueue", "DeleteQueue"} {
			r.fails(accessDenied, action, `{"QueueUrl":"payments","MessageBody":"a","TagKeys":["env"]}`)
		}
		r.fails(accessDenied, "SetQueueAttributes", setOne, "q", "RedrivePolicy", redriveTo("payments", 1))
		require.NotContains(t, r.ok("ListQueues", "{}"), "payments")
		r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
		for queue, allowed := range map[string]bool{"payments": false, "q": true} {
			answer := callAdmin(r.server, adminapi.ExplainAccess, &adminapi.ExplainRequest{Key: r.key.ID, Action: "SendMessage", Resource: queue})
			require.Equal(t, allowed, answer.Allowed, answer.Reason)
		}
	})
}

func TestUserCannotEscapeADenialByChangingTags(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		arn := r.subscribe(topicT, "sqs", queues+"q")
		r.key = r.userWithStatements(allowAll,
			ifTag("deny", "cmqqueue:DeleteQueue", "qcs:resource_tag", "env&prod"), ifTag("deny", "cmqtopic:Unsubscribe", "qcs:resource_tag", "env&prod"))
		r.sqs.key = r.key

		r.sqs.ok("TagQueue", `{"QueueUrl":"q","Tags":{"env":"prod","team":"a"}}`)
		r.sqs.ok("UntagQueue", `{"QueueUrl":"q","TagKeys":["team"]}`)
		require.Contains(t, r.sqs.fails(accessDenied, "UntagQueue", `{"QueueUrl":"q","TagKeys":["env"]}`), "cmqqueue:DeleteQueue")
		r.sqs.fails(accessDenied, "TagQueue", `{"QueueUrl":"q","Tags":{"env":"test"}}`)
		r.sqs.fails(accessDenied, "DeleteQueue", `{"QueueUrl":"q"}`)
		require.JSONEq(t, `{"Tags":{"env":"prod"}}`, r.sqs.ok("ListQueueTags", `{"QueueUrl":"q"}`))

		r.ok("TagResource", "ResourceArn", topicT, "Tags.member.1.Key", "env", "Tags.member.1.Value", "prod")
		r.fails(denied, "UntagResource", "ResourceArn", topicT, "TagKeys.member.1", "env")
		r.fails(denied, "Unsubscribe", "SubscriptionArn", arn)
		r.fails(denied, "DeleteTopic", "TopicArn", topicT)
	})
}

func TestConditionsOnTheTagsOfARequest(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		r.key = r.userWithStatements(ifTag("allow", "*", "qcs:resource_tag", "team&a"), ifTag("deny", "*", "qcs:request_tag", "env&prod"))
		r.sqs.key = r.key
		r.sqs.fails(accessDenied, "CreateQueue", `{"QueueName":"own"}`)
		r.sqs.fails(accessDenied, "CreateQueue", `{"QueueName":"q","tags":{"team":"a"}}`)
		r.sqs.fails(accessDenied, "CreateQueue", `{"QueueName":"own","tags":{"team":"a","env":"prod"}}`)
		r.sqs.ok("CreateQueue", `{"QueueName":"own","tags":{"team":"a"}}`)
		r.sqs.ok("SendMessage", `{"QueueUrl":"own","MessageBody":"a"}`)
		r.sqs.fails(accessDenied, "TagQueue", `{"QueueUrl":"own","Tags":{"env":"prod"}}`)
		r.sqs.fails(accessDenied, "TagQueue", `{"QueueUrl":"q","Tags":{"team":"a"}}`)

		r.fails(denied, "CreateTopic", "Name", "own")
		r.ok("CreateTopic", "Name", "own", "Tags.member.1.Key", "team", "Tags.member.1.Value", "a")
		r.fails(denied, "TagResource", "ResourceArn", topics+"own", "Tags.member.1.Key", "env", "Tags.member.1.Value", "prod")
	})
}

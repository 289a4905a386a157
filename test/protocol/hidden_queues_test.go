package protocol

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const denyHidden = `{"effect":"deny","action":"*","resource":"qcs::tdmq:::queue/hidden*"}`

func TestPoliciesDoNotNameHiddenQueues(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		sources := `{"redrivePermission":"byQueue","sourceQueueArns":["` + queues + `hidden","` + queues + `visible"]}`
		policy := `{"Statement":[{"Sid":"s","Effect":"Allow","Resource":["` + queues + `hidden.fifo","` + queues + `*",` +
			`"arn:aws:sqs:*:*:\u0068idden-*","https://sqs.example.com/000000000001/hidden"]}]}`
		r.sqs.set("q", "RedriveAllowPolicy", sources)
		r.sqs.set("q", "Policy", policy)
		r.ok("SetTopicAttributes", setting(topicT, "Policy", policy)...)
		r.key = r.userWithStatements(allowAll, denyHidden)
		r.sqs.key = r.key

		shown := r.sqs.attributes("q")
		require.Equal(t, strings.Replace(sources, "hidden", "***", 1), shown["RedriveAllowPolicy"])
		masked := strings.NewReplacer("hidden.fifo", "***", `\u0068idden-*`, "***", "hidden", "***").Replace(policy)
		require.Equal(t, masked, shown["Policy"])
		require.Equal(t, masked, r.topic(topicT)["Policy"])

		// Edits keep the hidden names, and a masked text cannot replace them.
		r.sqs.ok("AddPermission", `{"QueueUrl":"q","Label":"new","AWSAccountIds":["000000000002"],"Actions":["*"]}`)
		r.ok("AddPermission", "TopicArn", topicT, "Label", "new", "AWSAccountId.member.1", "000000000002", "ActionName.member.1", "Publish")
		r.sqs.fails("400 InvalidAttributeValue", "SetQueueAttributes", setOne, "q", "RedriveAllowPolicy", shown["RedriveAllowPolicy"])
		r.sqs.fails("400 InvalidAttributeValue", "SetQueueAttributes", setOne, "q", "Policy", masked)
		r.fails(badParameter, "SetTopicAttributes", setting(topicT, "Policy", masked)...)
		r.key, r.sqs.key = r.root, r.root
		require.Contains(t, r.sqs.attributes("q")["Policy"], "hidden.fifo")
		require.Contains(t, r.topic(topicT)["Policy"], "hidden.fifo")
	})
}

func TestDeletingADeadLetterQueueNeedsPermissionsOnItsSources(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		r.sqs.ok("CreateQueue", `{"QueueName":"dead"}`)
		r.sqs.ok("CreateQueue", `{"QueueName":"hidden","Attributes":{"RedrivePolicy":%q}}`, redriveTo("dead", 1))
		arn := r.subscribe(topicT, "sqs", queues+"q", "RedrivePolicy", `{"deadLetterTargetArn":"`+queues+`dead"}`)
		deny := func(action string) string { return `{"effect":"deny","action":"` + action + `","resource":"*"}` }
		for _, row := range []struct {
			statements []string
			want       string
		}{
			{[]string{allowAll, denyHidden}, "SetQueueAttributes on a source"},
			{[]string{`{"effect":"allow","action":"*","resource":"qcs::tdmq:::queue/dead"}`}, "UnbindDeadLetterQueue on a source"},
			{[]string{allowAll, deny("cmqqueue:SetQueueAttributes")}, "SetQueueAttributes on queue hidden, a source"},
			{[]string{allowAll, deny("cmqtopic:*")}, "SetSubscriptionAttributes on a source"},
		} {
			r.sqs.key = r.userWithStatements(row.statements...)
			require.Contains(t, r.sqs.fails(accessDenied, "DeleteQueue", `{"QueueUrl":"dead"}`), row.want)
		}
		r.sqs.key = r.userWithStatements(allowAll)
		require.Contains(t, r.sqs.attributes("hidden"), "RedrivePolicy")
		require.Contains(t, r.subscription(arn), "RedrivePolicy")
		r.sqs.ok("DeleteQueue", `{"QueueUrl":"dead"}`)
		require.Contains(t, r.subscription(arn), "RedrivePolicy", "the policy waits for a new queue of that name")
	})
}

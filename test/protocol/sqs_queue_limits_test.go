package protocol

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestSQSRangesOfQueueAttributes(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.set("q", "KmsMasterKeyId", "alias/k") // only a queue with a key reports KmsDataKeyReusePeriodSeconds
		for name, allowed := range map[string]api.Range{
			"VisibilityTimeout":             {Min: 0, Max: 43_200},
			"DelaySeconds":                  {Min: 0, Max: 900},
			"MaximumMessageSize":            {Min: 1024, Max: 1_048_576},
			"MessageRetentionPeriod":        {Min: 60, Max: 1_209_600},
			"ReceiveMessageWaitTimeSeconds": {Min: 0, Max: 20},
			"KmsDataKeyReusePeriodSeconds":  {Min: 60, Max: 86_400},
		} {
			for valid, invalid := range map[int64]int64{allowed.Min: allowed.Min - 1, allowed.Max: allowed.Max + 1} {
				r.set("q", name, fmt.Sprint(valid))
				r.fails("400 InvalidAttributeValue", "SetQueueAttributes", setOne, "q", name, fmt.Sprint(invalid))
				require.Equal(t, fmt.Sprint(valid), r.attributes("q")[name], name)
			}
		}
		r.ok("CreateQueue", `{"QueueName":"work"}`)
		for valid, invalid := range map[int]int{1: 0, 1000: 1001} {
			r.set("work", "RedrivePolicy", redriveTo("q", valid))
			r.fails("400 InvalidParameterValue", "SetQueueAttributes", setOne, "work", "RedrivePolicy", redriveTo("q", invalid))
			require.Equal(t, redriveTo("q", valid), r.attributes("work")["RedrivePolicy"])
		}
	})
}

func TestSQSLargestPolicy(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		const allow = `{"Effect":"Allow","Action":"*"}`
		policy := `{"Statement":[` + strings.Repeat(allow+",", 19) + allow + `],"Id":""}`
		policy = strings.Replace(policy, `""`, `"`+strings.Repeat("x", 8192-len(policy))+`"`, 1)
		r.set("q", "Policy", policy)
		r.fails("400 InvalidAttributeValue", "SetQueueAttributes", setOne, "q", "Policy", strings.Replace(policy, "x", "xx", 1))
		require.Equal(t, policy, r.attributes("q")["Policy"])
	})
}

func TestSQSLimitsOfRedriveAllowPolicy(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		byQueue := func(n int) string {
			var arns []string
			for i := range n {
				arns = append(arns, fmt.Sprintf(`"%ss%d"`, arnOf, i))
			}
			return `{"redrivePermission":"byQueue","sourceQueueArns":[` + strings.Join(arns, ",") + `]}`
		}
		const create, allowAll = `{"QueueName":%q,"Attributes":{"RedrivePolicy":%q}}`, `{"redrivePermission":"allowAll"}`
		r.set("q", "RedriveAllowPolicy", byQueue(10))
		r.fails("400 InvalidAttributeValue", "SetQueueAttributes", setOne, "q", "RedriveAllowPolicy", byQueue(11))
		r.ok("CreateQueue", create, "s9", redriveTo("q", 1))
		r.fails("400 InvalidParameterValue", "CreateQueue", create, "s10", redriveTo("q", 1))
		r.set("q", "RedriveAllowPolicy", allowAll)
		require.Equal(t, allowAll, r.attributes("q")["RedriveAllowPolicy"])
		r.ok("CreateQueue", create, "s10", redriveTo("q", 1))
	})
}

func TestSQSStandardQueueHasNoFIFOAttributes(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		for name, value := range map[string]string{"FifoQueue": "false", "ContentBasedDeduplication": "false", "DeduplicationScope": "queue", "FifoThroughputLimit": "perQueue"} {
			r.fails("400 InvalidAttributeName", "CreateQueue", `{"QueueName":"a","Attributes":{%q:%q}}`, name, value)
			r.fails("400 InvalidAttributeName", "SetQueueAttributes", setOne, "q", name, value)
			require.NotContains(t, r.attributes("q"), name)
		}
	})
}

func TestSQSLastModifiedTimestamp(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		timestamps := func() string {
			all := r.attributes("q")
			return all["CreatedTimestamp"] + " " + all["LastModifiedTimestamp"]
		}
		r.advance(5 * time.Second)
		r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
		r.ok("CreateQueue", `{"QueueName":"q"}`)
		r.want(timestamps(), "1700000000 1700000000")
		r.set("q", "VisibilityTimeout", "5")
		r.want(timestamps(), "1700000000 1700000005")
		r.advance(5 * time.Second)
		r.set("q", "KmsMasterKeyId", "alias/k")
		r.want(timestamps(), "1700000000 1700000010")
	})
}

func TestSQSGetQueueURLWithAnotherOwner(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		const get = `{"QueueName":"q","QueueOwnerAWSAccountId":%q}`
		other := r.otherAccount()
		r.fails("400 NonExistentQueue", "GetQueueUrl", get, other.Account)
		r.key = other
		r.ok("CreateQueue", `{"QueueName":"q"}`)
		r.fails("400 NonExistentQueue", "GetQueueUrl", get, "000000000001")
		require.Contains(t, r.ok("GetQueueUrl", get, other.Account), "/"+other.Account+"/q")
	})
}

func TestSQSPagesOfQueueLists(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		for _, name := range []string{"sc", "sa", "sb"} {
			r.ok("CreateQueue", `{"QueueName":%q,"Attributes":{"RedrivePolicy":%q}}`, name, redriveTo("q", 1))
		}
		for action, selection := range map[string]string{"ListQueues": `"QueueNamePrefix":"s"`, "ListDeadLetterSourceQueues": `"QueueUrl":"q"`} {
			list := func(members string) (names, token string) {
				page := parse[struct {
					QueueUrls []string
					NextToken string
				}](t, r.ok(action, "{%s,%s}", selection, members))
				return strings.ReplaceAll(strings.Join(page.QueueUrls, " "), "http://"+r.host+"/000000000001/", ""), page.NextToken
			}
			names, token := list(`"MaxResults":2`)
			require.Equal(t, "sa sb", names, action)
			names, token = list(`"MaxResults":2,"NextToken":"` + token + `"`)
			require.Equal(t, []string{"sc", ""}, []string{names, token}, action)
			names, token = list(`"MaxResults":1000`)
			require.Equal(t, []string{"sa sb sc", ""}, []string{names, token}, action)
			for _, invalid := range []int{0, 1001} {
				r.fails("400 InvalidParameterValue", action, `{%s,"MaxResults":%d}`, selection, invalid)
			}
		}
	})
}

func TestSQSPurgeRemovesLockedAndDelayedMessages(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"locked"}`)
		r.receive("q")
		r.ok("SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a","MessageBody":"ready"},{"Id":"b","MessageBody":"delayed","DelaySeconds":60}]}`)
		require.Equal(t, "1 1 1", r.counts("q"))
		r.ok("PurgeQueue", `{"QueueUrl":"q"}`)
		require.Equal(t, "0 0 0", r.counts("q"))
		r.advance(61 * time.Second)
		require.Empty(t, r.receive("q"))
	})
}

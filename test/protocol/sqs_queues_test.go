package protocol

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestSQSCreateQueue(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		want := map[string]string{
			"QueueArn": arnOf + "q", "CreatedTimestamp": "1700000000", "LastModifiedTimestamp": "1700000000", "VisibilityTimeout": "30", "DelaySeconds": "0",
			"MaximumMessageSize": "1048576", "MessageRetentionPeriod": "345600", "ReceiveMessageWaitTimeSeconds": "0", "SqsManagedSseEnabled": "false",
			"ApproximateNumberOfMessages": "0", "ApproximateNumberOfMessagesNotVisible": "0", "ApproximateNumberOfMessagesDelayed": "0",
		}
		got := r.attributes("q")
		r.matchTimesIn(got, want)
		require.Equal(t, want, got)

		url := `{"QueueUrl":"http://` + r.host + `/000000000001/q"}`
		r.ok("SetQueueAttributes", `{"QueueUrl":"q","Attributes":{"VisibilityTimeout":"5","MaximumMessageSize":"2048"}}`)
		require.Equal(t, url, r.ok("CreateQueue", `{"QueueName":"q"}`), "only the given attributes are compared")
		require.Equal(t, url, r.ok("CreateQueue", `{"QueueName":"q","Attributes":{"VisibilityTimeout":"5","DelaySeconds":"0"}}`))
		require.Contains(t, r.fails("400 QueueAlreadyExists", "CreateQueue", `{"QueueName":"q","Attributes":{"VisibilityTimeout":"30"}}`), "VisibilityTimeout")
		require.Equal(t, url, r.ok("GetQueueUrl", `{"QueueName":"q","QueueOwnerAWSAccountId":"000000000001"}`))

		r.fails("400 QueueAlreadyExists", "CreateQueue", `{"QueueName":"Q"}`)
		r.fails("400 NonExistentQueue", "GetQueueUrl", `{"QueueName":"Q"}`)
		r.fails("400 NonExistentQueue", "DeleteQueue", `{"QueueUrl":"Q"}`)
		r.ok("DeleteQueue", `{"QueueUrl":"q"}`)
		r.fails("400 NonExistentQueue", "DeleteQueue", `{"QueueUrl":"q"}`)
	})
}

func TestSQSInvalidQueueIsNotCreated(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		attribute := func(name, value string) string {
			return fmt.Sprintf(`"QueueName":"a","Attributes":{%q:%q}`, name, value)
		}
		for members, want := range map[string]string{
			`"QueueName":""`:                                                      "InvalidParameterValue",
			`"QueueName":"a.b"`:                                                   "InvalidParameterValue",
			`"QueueName":"a.fifo"`:                                                "InvalidParameterValue",
			`"QueueName":"` + strings.Repeat("a", 81) + `"`:                       "InvalidParameterValue",
			attribute("FifoQueue", "true"):                                        "InvalidParameterValue",
			attribute("FifoQueue", "false"):                                       "InvalidAttributeName",
			attribute("QueueArn", "x"):                                            "InvalidAttributeName",
			attribute("VisibilityTimeout", "43201"):                               "InvalidAttributeValue",
			attribute("MaximumMessageSize", "1023"):                               "InvalidAttributeValue",
			attribute("MessageRetentionPeriod", "1e3"):                            "InvalidAttributeValue",
			attribute("ReceiveMessageWaitTimeSeconds", "21"):                      "InvalidAttributeValue",
			attribute("DelaySeconds", "901"):                                      "InvalidAttributeValue",
			attribute("RedrivePolicy", "{"):                                       "InvalidParameterValue",
			attribute("RedrivePolicy", `{"deadLetterTargetArn":"q"}`):             "InvalidParameterValue",
			attribute("RedrivePolicy", `{"deadLetterTargetArn":"`+arnOf+`none"}`): "InvalidParameterValue",
			attribute("RedrivePolicy", `{"deadLetterTargetArn":"arn:aws:sqs:r:000000000002:q"}`):      "InvalidParameterValue",
			attribute("RedrivePolicy", `{"deadLetterTargetArn":"`+arnOf+`q","maxReceiveCount":1001}`): "InvalidParameterValue",

			attribute("RedrivePolicy", redriveTo("Q", 1)):                      "InvalidParameterValue",
			attribute("RedriveAllowPolicy", `{"redrivePermission":"byQueue"}`): "InvalidAttributeValue",
			attribute("RedriveAllowPolicy", `{"redrivePermission":"some"}`):    "InvalidAttributeValue",
			attribute("Policy", "[]"):                                          "InvalidAttributeValue",
			attribute("SqsManagedSseEnabled", "yes"):                           "InvalidAttributeValue",
			attribute("KmsDataKeyReusePeriodSeconds", "59"):                    "InvalidAttributeValue",
			attribute("ContentBasedDeduplication", "true"):                     "InvalidAttributeName",
			`"QueueName":"a","tags":{"":"v"}`:                                  "InvalidParameterValue",
		} {
			r.fails("400 "+want, "CreateQueue", "{%s}", members)
		}
		require.Equal(t, `{"QueueUrls":["http://`+r.host+`/000000000001/q"]}`, r.ok("ListQueues", "{}"))
	})
}

func TestSQSListQueues(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		for _, name := range []string{"ac", "aa", "Ad", "ba", "ab"} {
			r.ok("CreateQueue", `{"QueueName":%q}`, name)
		}
		list := func(members string) (names, token string) {
			page := parse[struct {
				QueueUrls []string
				NextToken string
			}](t, r.ok("ListQueues", "{%s}", members))
			return strings.ReplaceAll(strings.Join(page.QueueUrls, " "), "http://"+r.host+"/000000000001/", ""), page.NextToken
		}
		names, token := list(`"QueueNamePrefix":"a","MaxResults":2`)
		require.Equal(t, "aa ab", names)
		r.ok("DeleteQueue", `{"QueueUrl":"aa"}`)
		names, token = list(`"QueueNamePrefix":"a","MaxResults":1,"NextToken":"` + token + `"`)
		require.Equal(t, "ac", names, "a deletion between two pages skips no queue")
		require.Empty(t, token)
		require.Equal(t, "{}", r.ok("ListQueues", `{"QueueNamePrefix":"z"}`))
		r.fails("400 InvalidParameterValue", "ListQueues", `{"MaxResults":0}`)
		r.fails("400 InvalidParameterValue", "ListQueues", `{"NextToken":"?"}`)
	})
}

func TestSQSGetQueueAttributesSelects(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		require.Equal(t, "{}", r.ok("GetQueueAttributes", `{"QueueUrl":"q"}`))
		require.Equal(t, `{"Attributes":{"DelaySeconds":"0"}}`, r.ok("GetQueueAttributes", `{"QueueUrl":"q","AttributeNames":["DelaySeconds","Policy","RedrivePolicy","FifoQueue"]}`))
		r.fails("400 InvalidAttributeName", "GetQueueAttributes", `{"QueueUrl":"q","AttributeNames":["Colour"]}`)
	})
}

func TestSQSRedrivePolicy(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		require.Equal(t, `{"queueUrls":[]}`, r.ok("ListDeadLetterSourceQueues", `{"QueueUrl":"q"}`))
		create := `{"QueueName":"a","Attributes":{"RedrivePolicy":%q}}`
		policy := `{"deadLetterTargetArn":"` + arnOf + `q","maxReceiveCount":3}`
		r.ok("CreateQueue", create, strings.Replace(policy, "3", `"3"`, 1))
		require.Equal(t, policy, r.attributes("a")["RedrivePolicy"])
		r.ok("CreateQueue", create, policy)
		r.fails("400 QueueAlreadyExists", "CreateQueue", create, strings.Replace(policy, "3", "4", 1))
		r.fails("400 QueueAlreadyExists", "CreateQueue", create, "")
		require.Equal(t, `{"queueUrls":["http://`+r.host+`/000000000001/a"]}`, r.ok("ListDeadLetterSourceQueues", `{"QueueUrl":"q"}`))
		for range 2 {
			r.ok("SetQueueAttributes", `{"QueueUrl":"a","Attributes":{"RedrivePolicy":"","VisibilityTimeout":"7"}}`)
		}
		require.NotContains(t, r.attributes("a"), "RedrivePolicy")
		require.Equal(t, "7", r.attributes("a")["VisibilityTimeout"])
	})
}

func TestSQSLongNames(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		for _, name := range []string{"1a", "-", "_x", strings.Repeat("n", 80)} {
			r.ok("CreateQueue", `{"QueueName":%q}`, name)
			r.ok("SendMessage", `{"QueueUrl":%q,"MessageBody":"a"}`, name)
			require.Equal(t, "a", bodies(r.receive(name)))
			r.set("q", "RedrivePolicy", redriveTo(name, 1))
			r.ok("DeleteQueue", `{"QueueUrl":%q}`, name)
			r.fails("400 NonExistentQueue", "GetQueueUrl", `{"QueueName":%q}`, name)
		}
	})
}

func TestSQSDeadLetterQueuesHaveFewerRestrictions(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		for name := range strings.FieldsSeq("a b c d e f g") {
			r.ok("CreateQueue", `{"QueueName":%q,"Attributes":{"RedrivePolicy":%q}}`, name, redriveTo("q", 1))
		}
		r.ok("CreateQueue", `{"QueueName":"last"}`)
		r.set("q", "RedrivePolicy", redriveTo("last", 1))
		for _, cycle := range []string{"last", "q", "a"} {
			r.fails("400 InvalidParameterValue", "SetQueueAttributes", setOne, "last", "RedrivePolicy", redriveTo(cycle, 1))
		}
		// CMQ clients keep the restrictions.
		r.cmq().refuses(api.ErrDeadLetterNest, "CreateQueue", "queueName=h", `deadLetterPolicy={"deadLetterQueue":"q","policy":0,"maxReceiveCount":1}`)
		r.cmq().refuses(api.ErrDeadLetterInUse, "DeleteQueue", "queueName=q")

		r.ok("SendMessage", `{"QueueUrl":"a","MessageBody":"a"}`)
		for _, queue := range []string{"a", "q"} {
			r.requireCounts(queue, "1 0 0")
			r.ok("ChangeMessageVisibility", changeOne, queue, r.receive(queue)[0].ReceiptHandle, 0)
		}
		r.requireCounts("last", "1 0 0")

		r.ok("DeleteQueue", `{"QueueUrl":"q"}`)
		require.Contains(t, r.attributes("a"), "RedrivePolicy")
		r.ok("SendMessage", `{"QueueUrl":"a","MessageBody":"stays"}`)
		for range 2 {
			got := r.receive("a")
			require.Equal(t, "stays", bodies(got))
			r.ok("ChangeMessageVisibility", changeOne, "a", got[0].ReceiptHandle, 0)
		}
	})
}

func TestSQSRedriveAllowPolicy(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.ok("CreateQueue", `{"QueueName":"a"}`)
		byQueue := `{"redrivePermission":"byQueue","sourceQueueArns":["` + arnOf + `b"]}`
		for _, policy := range []string{`{"redrivePermission":"denyAll"}`, byQueue} {
			r.set("q", "RedriveAllowPolicy", policy)
			require.Equal(t, policy, r.attributes("q")["RedriveAllowPolicy"])
			r.fails("400 InvalidParameterValue", "SetQueueAttributes", setOne, "a", "RedrivePolicy", redriveTo("q", 1))
		}
		// The policy applies to CMQ clients too.
		r.cmq().refuses(api.ErrSourceNotAllowed, "SetQueueAttributes", "queueName=a", `deadLetterPolicy={"deadLetterQueue":"q","policy":0,"maxReceiveCount":1}`)
		r.ok("CreateQueue", `{"QueueName":"b","Attributes":{"RedrivePolicy":%q}}`, redriveTo("q", 1))
		r.set("q", "RedriveAllowPolicy", "")
		r.set("a", "RedrivePolicy", `{"deadLetterTargetArn":"`+arnOf+`q"}`)
		require.Equal(t, redriveTo("q", 10), r.attributes("a")["RedrivePolicy"])
	})
}

func TestSQSTags(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		require.Equal(t, "{}", r.ok("ListQueueTags", `{"QueueUrl":"q"}`))
		r.ok("CreateQueue", `{"QueueName":"a","tags":{"k":"1","K":""}}`)
		r.ok("TagQueue", `{"QueueUrl":"a","Tags":{"k":"2","größe":"3"}}`)
		r.ok("UntagQueue", `{"QueueUrl":"a","TagKeys":["größe","unknown"]}`)
		many := make(map[string]string)
		for i := range api.MaxQueueTags - 1 {
			many[strings.Repeat("😀", 126)+fmt.Sprint(i)] = strings.Repeat("😀", 256)
		}
		for _, tags := range []string{string(api.Payload(many)), `{"aws:k":"v"}`, `{"k":"` + strings.Repeat("v", 257) + `"}`, `{"` + strings.Repeat("k", 129) + `":"v"}`} {
			r.fails("400 InvalidParameterValue", "TagQueue", `{"QueueUrl":"a","Tags":%s}`, tags)
		}
		r.fails("400 MissingParameter", "TagQueue", `{"QueueUrl":"a"}`)
		require.JSONEq(t, `{"Tags":{"K":"","k":"2"}}`, r.ok("ListQueueTags", `{"QueueUrl":"a"}`))
		r.ok("TagQueue", `{"QueueUrl":"q","Tags":%s}`, api.Payload(many))
		require.Equal(t, many, parse[struct{ Tags map[string]string }](t, r.ok("ListQueueTags", `{"QueueUrl":"q"}`)).Tags)
	})
}

func TestSQSEncryptionAttributesAreStored(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		encryption := func() string {
			all := r.attributes("q")
			return all["SqsManagedSseEnabled"] + "," + all["KmsMasterKeyId"] + "," + all["KmsDataKeyReusePeriodSeconds"]
		}
		r.set("q", "SqsManagedSseEnabled", "True")
		require.Equal(t, "true,,", encryption())
		r.set("q", "KmsMasterKeyId", "alias/k")
		require.Equal(t, "false,alias/k,300", encryption())
		r.ok("CreateQueue", `{"QueueName":"q","Attributes":{"KmsMasterKeyId":"alias/k","KmsDataKeyReusePeriodSeconds":"300","SqsManagedSseEnabled":"false"}}`)
		r.fails("400 QueueAlreadyExists", "CreateQueue", `{"QueueName":"q","Attributes":{"KmsMasterKeyId":""}}`)
		r.fails("400 InvalidAttributeName", "SetQueueAttributes", `{"QueueUrl":"q","Attributes":{"KmsMasterKeyId":"k","SqsManagedSseEnabled":"true"}}`)
		r.set("q", "KmsMasterKeyId", "")
		require.Equal(t, "false,,", encryption())
	})
}

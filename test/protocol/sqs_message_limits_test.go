package protocol

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSQSReceiveParameters(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.ok("SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a","MessageBody":"a"},{"Id":"b","MessageBody":"b"},{"Id":"c","MessageBody":"c"}]}`)
		for _, member := range []string{`"WaitTimeSeconds":-1`, `"VisibilityTimeout":43201`} {
			r.fails("400 InvalidParameterValue", "ReceiveMessage", `{"QueueUrl":"q",%s}`, member)
		}
		receive := func(member string) string {
			return bodies(parse[receiveResult](t, r.ok("ReceiveMessage", `{"QueueUrl":"q",%s}`, member)).Messages)
		}
		require.Equal(t, "a", receive(`"VisibilityTimeout":43200`), "the default is one message")
		for _, want := range []string{"b", "c"} {
			require.Equal(t, want, receive(`"ReceiveRequestAttemptId":"same"`), "a standard queue ignores the attempt id")
		}
	})
}

func TestSQSChangeOfVisibilityAppliesToOneDelivery(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
		r.ok("ChangeMessageVisibility", changeOne, "q", r.receive("q")[0].ReceiptHandle, 5)
		r.advance(5 * time.Second)
		require.Equal(t, "a", bodies(r.receive("q")))
		r.advanceAlmost(30 * time.Second)
		require.Empty(t, r.receive("q"), "the second delivery has the queue's timeout")
		r.advanceRest()
		require.Equal(t, "a", bodies(r.receive("q")))
	})
}

func TestSQSInvalidChangeOfVisibility(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.ok("CreateQueue", `{"QueueName":"other"}`)
		r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
		handle := r.receive("q")[0].ReceiptHandle
		for _, c := range []struct {
			queue   string
			timeout int
			want    string
		}{{"q", -1, "400 InvalidParameterValue"}, {"q", 43201, "400 InvalidParameterValue"}, {"other", 0, "404 ReceiptHandleIsInvalid"}} {
			r.fails(c.want, "ChangeMessageVisibility", changeOne, c.queue, handle, c.timeout)
			body := r.ok("ChangeMessageVisibilityBatch", `{"QueueUrl":%q,"Entries":[{"Id":"a","ReceiptHandle":%q,"VisibilityTimeout":%d}]}`, c.queue, handle, c.timeout)
			require.Equal(t, "a:"+c.want[len("400 "):], outcomes(t, body))
		}
		require.Equal(t, "0 1 0", r.counts("q"))
	})
}

func TestSQSLimitsOfBatchEntries(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		const batch = `{"QueueUrl":"q","Entries":[{"Id":%q,"MessageBody":"a","ReceiptHandle":"x","VisibilityTimeout":0}]}`
		for _, action := range []string{"SendMessageBatch", "DeleteMessageBatch", "ChangeMessageVisibilityBatch"} {
			r.fails("400 InvalidBatchEntryId", action, batch, strings.Repeat("i", 81))
			require.Contains(t, r.ok(action, batch, strings.Repeat("i", 80)), strings.Repeat("i", 80))
		}
		half := strings.Repeat("x", 1<<19)
		require.Equal(t, "a b", outcomes(t, r.ok("SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a","MessageBody":%q},{"Id":"b","MessageBody":%[1]q}]}`, half)))

		r.ok("PurgeQueue", `{"QueueUrl":"q"}`)
		r.set("q", "MaximumMessageSize", "1024")
		body := r.ok("SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"largest","MessageBody":%q},{"Id":"tooLarge","MessageBody":%q},`+
			`{"Id":"latest","MessageBody":"a","DelaySeconds":900},{"Id":"tooLate","MessageBody":"a","DelaySeconds":901},{"Id":"negative","MessageBody":"a","DelaySeconds":-1}]}`,
			half[:1024], half[:1025])
		require.ElementsMatch(t, []string{"largest", "latest", "tooLarge:InvalidParameterValue", "tooLate:InvalidParameterValue", "negative:InvalidParameterValue"},
			strings.Fields(outcomes(t, body)))
		require.Equal(t, "1 0 1", r.counts("q"))
	})
}

func TestSQSNamesAndTypesOfMessageAttributes(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		const send = `{"QueueUrl":"q","MessageBody":"a","MessageAttributes":{%q:{"DataType":%q,"StringValue":%q}}}`
		longestType := "String." + strings.Repeat("t", 256-len("String."))
		for _, c := range [][2]string{{".a", "String"}, {"a.", "String"}, {"", "String"}, {"Amazon.a", "String"}, {"aMAZON.a", "String"}, {"a", longestType + "t"}} {
			r.fails("400 InvalidParameterValue", "SendMessage", send, c[0], c[1], "v")
		}
		for _, c := range [][3]string{
			{"a.b-c_1", "String", "v"}, {"Amazonas", "String", "v"}, {"a.AWS.b", "String", "v"}, {strings.Repeat("n", 256), "String", "v"},
			{"a", longestType, "v"}, {"a", "Number", strings.Repeat("1", 38)},
		} {
			r.ok("SendMessage", send, c[0], c[1], c[2])
			require.Equal(t, messageAttributes{c[0]: {DataType: c[1], StringValue: c[2]}}, r.receive("q")[0].MessageAttributes)
		}
		var ten []string
		for i := range 10 {
			ten = append(ten, fmt.Sprintf(`"a%d":{"DataType":"String","StringValue":"v"}`, i))
		}
		r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a","MessageAttributes":{%s}}`, strings.Join(ten, ","))
		require.Len(t, r.receive("q")[0].MessageAttributes, 10)
	})
}

func TestSQSSystemAttributesDoNotCountTowardsTheSize(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		const members = `"MessageBody":%q,"MessageSystemAttributes":{"AWSTraceHeader":{"DataType":"String","StringValue":"Root=1"}}`
		for _, size := range []int{1024, 1 << 20} {
			r.set("q", "MaximumMessageSize", fmt.Sprint(size))
			body := strings.Repeat("x", size)
			r.ok("SendMessage", `{"QueueUrl":"q",`+members+"}", body)
			require.Equal(t, "a", outcomes(t, r.ok("SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a",`+members+"}]}", body)))
			r.fails("400 InvalidParameterValue", "SendMessage", `{"QueueUrl":"q",`+members+"}", body+"x")
		}
		require.Equal(t, "4 0 0", r.counts("q"))
	})
}

func TestSQSCharactersOfABody(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		const send = `{"QueueUrl":"q","MessageBody":"%s"}`
		for _, escape := range []string{`\u0008`, `\u000b`, `\u001f`, `\udfff`, `\ufffe`, `\uffff`} {
			r.fails("400 InvalidMessageContents", "SendMessage", send, escape)
		}
		r.ok("SendMessage", send, `\t\n\r \ud7ff\ue000\ufffd\ud800\udc00\udbff\udfff`)
		require.Equal(t, "\t\n\r \ud7ff\ue000\ufffd\U00010000\U0010ffff", bodies(r.receive("q")))
	})
}

func TestSQSLargestMessageWithEveryByteEscaped(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"%s"}`, strings.Repeat(`\u003c`, 1<<20))
		require.True(t, bodies(r.receive("q")) == strings.Repeat("<", 1<<20))
	})
}

package sqs

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// FuzzParameters puts arbitrary text into each parameter that has a syntax of its own. The response must be a success or the sender's error.
func FuzzParameters(f *testing.F) {
	for _, seed := range []string{
		"", "-1.5e3", "http://host/000000000001/q", arnOf + "q", redriveTo("q", 3), formatTaskHandle(1, arnOf+"q"), (&receiptHandle{queue: 1, handle: 2}).text(),
		`{"redrivePermission":"byQueue","sourceQueueArns":["` + arnOf + `q"]}`,
		`{"Statement":[{"Sid":"a","Effect":"Deny","Principal":{"AWS":"*"},"Action":["*"],"Condition":{"Bool":{"aws:SecureTransport":false}}}]}`,
	} {
		f.Add(seed)
	}
	requests := [][2]string{
		{"GetQueueAttributes", `{"QueueUrl":@}`},
		{"ListQueues", `{"MaxResults":1,"NextToken":@}`},
		{"ListMessageMoveTasks", `{"SourceArn":@}`},
		{"CancelMessageMoveTask", `{"TaskHandle":@}`},
		{"DeleteMessage", `{"QueueUrl":"q","ReceiptHandle":@}`},
		{"SendMessage", `{"QueueUrl":"q","MessageBody":"a","MessageAttributes":{@:{"DataType":"String","StringValue":"a"}}}`},
		{"SendMessage", `{"QueueUrl":"q","MessageBody":"a","MessageAttributes":{"a":{"DataType":@,"StringValue":"1"}}}`},
		{"SendMessage", `{"QueueUrl":"q","MessageBody":"a","MessageAttributes":{"a":{"DataType":"Number","StringValue":@}}}`},
		{"ReceiveMessage", `{"QueueUrl":"q","MaxNumberOfMessages":10,"MessageAttributeNames":[@]}`},
		{"SetQueueAttributes", `{"QueueUrl":"q","Attributes":{"RedrivePolicy":@}}`},
		{"SetQueueAttributes", `{"QueueUrl":"q","Attributes":{"RedriveAllowPolicy":@}}`},
		{"SetQueueAttributes", `{"QueueUrl":"q","Attributes":{"Policy":@}}`},
		{"RemovePermission", `{"QueueUrl":"q","Label":"a"}`},
	}
	f.Fuzz(func(t *testing.T, text string) {
		r := newRig(t)
		quoted, err := json.Marshal(text)
		require.NoError(t, err)
		for _, request := range requests {
			response, body := r.send(r.request("POST", "/", request[0], strings.Replace(request[1], "@", string(quoted), 1)))
			require.Less(t, response.StatusCode, 500, "%s: %s", request, body)
			require.True(t, json.Valid([]byte(body)), body)
		}
	})
}

// FuzzStoredAttributes checks that any stored attributes can be read, and that CMQ clients get valid JSON for them.
func FuzzStoredAttributes(f *testing.F) {
	seed := api.MessageAttributes{Typed: []api.TypedAttribute{{Name: "a", Type: "String", Value: []byte("b")}}, Sender: "1", GroupID: "g"}
	marker := seed.Pack().Bytes()[0]
	f.Add(seed.Pack().Bytes()[1:])
	f.Fuzz(func(t *testing.T, entries []byte) {
		stored := api.PackedFrom(append([]byte{marker}, entries...))
		decoded := stored.Unpack()
		again := decoded.Pack().Unpack() // sorts headers, which only damaged bytes can have out of order
		for _, list := range [][]api.TypedAttribute{decoded.Typed, again.Typed} {
			for i := range list {
				list[i].Value = append([]byte{}, list[i].Value...) // nil and empty are the same value
			}
		}
		require.ElementsMatch(t, decoded.Typed, again.Typed)
		again.Typed = decoded.Typed
		require.Equal(t, decoded, again)
		if headers := stored.HeaderJSON(); len(headers) > 0 {
			require.True(t, json.Valid(headers), "%q", headers)
		}
	})
}

package sqs

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

const (
	deleteOne = `{"QueueUrl":%q,"ReceiptHandle":%q}`
	changeOne = `{"QueueUrl":%q,"ReceiptHandle":%q,"VisibilityTimeout":%d}`
)

// Each row is a state of a message, with the effect of a delete and of a change of visibility with the handle of its first receive.
func TestReceiptHandles(t *testing.T) {
	endLock := func(r *rig) { r.clock.Advance(31 * time.Second) }
	for name, c := range map[string]struct {
		prepare                  func(r *rig, handle string)
		afterDelete, afterChange string // the queue's counts; an empty afterChange means that the change is refused
	}{
		"locked":                   {func(*rig, string) {}, "0 0 0", "0 1 0"},
		"lock ended":               {func(r *rig, _ string) { endLock(r) }, "0 0 0", "0 1 0"},
		"locked by another":        {func(r *rig, _ string) { endLock(r); r.receive("q") }, "0 1 0", ""},
		"the other lock has ended": {func(r *rig, _ string) { endLock(r); r.receive("q"); endLock(r) }, "0 0 0", ""},
		"deleted":                  {func(r *rig, handle string) { r.ok("DeleteMessage", deleteOne, "q", handle) }, "0 0 0", ""},
		"purged": {func(r *rig, _ string) {
			r.ok("PurgeQueue", `{"QueueUrl":"q"}`)
			r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"b"}`)
		}, "1 0 0", ""},
		"past retention": {func(r *rig, _ string) {
			r.set("q", "MessageRetentionPeriod", "60")
			for range 8 { // a longer pause would count as downtime
				r.clock.Advance(15 * time.Second)
			}
		}, "0 0 0", ""},
	} {
		prepared := func(t *testing.T) (*rig, string) {
			r := newRig(t)
			r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
			handle := r.receive("q")[0].ReceiptHandle
			c.prepare(r, handle)
			return r, handle
		}
		t.Run(name, func(t *testing.T) {
			r, handle := prepared(t)
			r.ok("DeleteMessage", deleteOne, "q", handle)
			require.Equal(t, c.afterDelete, r.counts("q"))

			r, handle = prepared(t)
			if c.afterChange == "" {
				r.fails("400 InvalidParameterValue", "ChangeMessageVisibility", changeOne, "q", handle, 50)
				return
			}
			r.ok("ChangeMessageVisibility", changeOne, "q", handle, 50)
			r.clock.Advance(49 * time.Second)
			require.Equal(t, c.afterChange, r.counts("q"))
			r.clock.Advance(time.Second)
			require.Equal(t, "2", r.receive("q")[0].Attributes["ApproximateReceiveCount"])
		})
	}
}

func TestDamagedReceiptHandleIsRefused(t *testing.T) {
	r := newRig(t)
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
	handle := r.receive("q")[0].ReceiptHandle
	for i := range len(handle) - 1 { // the last character may have unused bits
		other := map[bool]string{true: "B", false: "A"}[handle[i] == 'A']
		r.fails("404 ReceiptHandleIsInvalid", "DeleteMessage", deleteOne, "q", handle[:i]+other+handle[i+1:])
		r.fails("404 ReceiptHandleIsInvalid", "ChangeMessageVisibility", changeOne, "q", handle[:i+1], 1)
	}
}

func TestMessageIsHiddenForAtMostTwelveHours(t *testing.T) {
	r := newRig(t)
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
	handle := r.receive("q")[0].ReceiptHandle
	r.clock.Advance(10 * time.Second)
	require.Contains(t, r.fails("400 InvalidParameterValue", "ChangeMessageVisibility", changeOne, "q", handle, 43191), "43190")
	r.ok("ChangeMessageVisibility", changeOne, "q", handle, 43190)
}

func TestVisibilityTimeoutZero(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", `{"QueueName":"work","Attributes":{"VisibilityTimeout":"0","RedrivePolicy":%q}}`, redriveTo("q", 2))
	r.ok("SendMessageBatch", `{"QueueUrl":"work","Entries":[{"Id":"a","MessageBody":"a"},{"Id":"b","MessageBody":"b"}]}`)
	require.Equal(t, "a b", bodies(r.receive("work")))
	second := r.receive("work")
	require.Equal(t, "2", second[0].Attributes["ApproximateReceiveCount"])
	require.Equal(t, "2 0 0", r.counts("work"), "the messages stay until the next receive")
	r.ok("DeleteMessage", deleteOne, "work", second[0].ReceiptHandle)
	require.Empty(t, r.receive("work"))
	r.awaitCounts("q", "1 0 0")

	require.Equal(t, "b", bodies(parse[receiveResult](t, r.ok("ReceiveMessage", `{"QueueUrl":"q","VisibilityTimeout":0}`)).Messages))
	require.Equal(t, "1 0 0", r.counts("q"), "an explicit 0 replaces the queue's timeout")
}

func TestCMQClientsKeepTheirRules(t *testing.T) {
	r := newRig(t)
	r.set("q", "VisibilityTimeout", "0")
	r.ok("SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a","MessageBody":"a"},{"Id":"b","MessageBody":"b"}]}`)
	got, err := r.fake.Receive(t.Context(), "1", "q", 2, nil, 0)
	require.NoError(t, err)
	deleteOf := func(m api.Message) *api.Error {
		errs, err := r.fake.Delete(t.Context(), "1", "q", []api.Handle{m.Handle})
		require.NoError(t, err)
		return errs[0]
	}
	require.Nil(t, deleteOf(got[0]), "they get a lock")
	r.clock.Advance(api.MinLock)
	require.Equal(t, api.ErrHandleInvalid, deleteOf(got[1]), "a late delete fails")
}

func TestQueueDelay(t *testing.T) {
	r := newRig(t)
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"earlier"}`)
	r.set("q", "DelaySeconds", "10")
	sends := 0
	r.fake.Answer(func(req api.Request) (*api.Reply, error) {
		sends += min(1, len(api.BodiesIn(req.Call)))
		return nil, nil
	})
	r.ok("SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a","MessageBody":"default"},{"Id":"b","MessageBody":"zero","DelaySeconds":0},`+
		`{"Id":"c","MessageBody":"five","DelaySeconds":5}]}`)
	require.Equal(t, 1, sends, "the batch is one operation")
	_, err := frontend.Ask(t.Context(), r.fake, "1", "q", &api.Send{Bodies: [][]byte{[]byte("cmq")}})
	require.NoError(t, err)
	for _, want := range []string{"earlier zero", "five", "default cmq"} {
		require.Equal(t, want, bodies(r.receive("q")))
		r.clock.Advance(5 * time.Second)
	}
}

func TestTypedAndSystemAttributes(t *testing.T) {
	r := newRig(t)
	attributes := `{"n":{"DataType":"Number.java.lang.Long","StringValue":"007.50"},"b":{"DataType":"Binary.gif","BinaryValue":"AgME"},` +
		`"øßä":{"DataType":"String","StringValue":"v"},"N":{"DataType":"String","StringValue":"two\r\nlines"},` +
		`"long":{"DataType":"String","StringValue":"` + strings.Repeat("x", 100_000) + `"}}`
	system := `{"AWSTraceHeader":{"DataType":"String","StringValue":"Root=1"}}`
	sent := parse[sendResult](t, r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a","MessageGroupId":"g","MessageAttributes":%s,"MessageSystemAttributes":%s}`,
		attributes, system))
	require.Equal(t, parse[messageAttributes](t, system).digest(), sent.MD5OfMessageSystemAttributes)
	request := r.request("POST", "/", "SendMessage", `{"QueueUrl":"q","MessageBody":"b"}`)
	request.Header.Set("X-Amzn-Trace-Id", "Root=2")
	r.send(request)

	byBody := func(a, b receivedMessage) int { return strings.Compare(a.Body, b.Body) } // different groups have no order
	got := r.receive("q")
	slices.SortFunc(got, byBody)
	require.Equal(t, parse[messageAttributes](t, attributes), got[0].MessageAttributes)
	require.Equal(t, sent.MD5OfMessageAttributes, got[0].MD5OfMessageAttributes)
	require.Equal(t, "g Root=1 Root=2", got[0].Attributes["MessageGroupId"]+" "+got[0].Attributes["AWSTraceHeader"]+" "+got[1].Attributes["AWSTraceHeader"])
	require.NotContains(t, got[1].Attributes, "MessageGroupId")

	r.clock.Advance(time.Minute)
	const selection = `{"QueueUrl":"q","MaxNumberOfMessages":2,"MessageAttributeNames":["b"],"MessageSystemAttributeNames":["SenderId"]}`
	selected := slices.MinFunc(parse[receiveResult](t, r.ok("ReceiveMessage", selection)).Messages, byBody)
	require.Equal(t, map[string]string{"SenderId": "000000000001"}, selected.Attributes)
	require.Equal(t, messageAttributes{"b": got[0].MessageAttributes["b"]}.digest(), selected.MD5OfMessageAttributes, "the digest covers only what is returned")

	r.clock.Advance(time.Minute)
	viaCMQ, err := r.fake.Receive(t.Context(), "1", "q", 2, nil, 0)
	require.NoError(t, err)
	slices.SortFunc(viaCMQ, func(a, b api.Message) int { return slices.Compare(a.Body, b.Body) })
	require.Equal(t, `{"n":"007.50"}`, string(api.HeaderJSON(viaCMQ[0].Headers)), "only attributes that are valid as headers")
	require.Nil(t, api.HeaderJSON(viaCMQ[1].Headers))
	id, ok := api.ParseMsgID(sent.MessageID)
	require.True(t, ok)
	require.Equal(t, viaCMQ[0].ID, id)
}

func TestClusterThatIsNotFinalized(t *testing.T) {
	r := newRig(t)
	r.level.Store(uint32(api.Level2))
	r.fake.Answer(func(req api.Request) (*api.Reply, error) {
		if api.RequiredLevel(req.Call) > api.Level2 {
			return nil, api.ErrInternal
		}
		return nil, nil
	})
	r.ok("CreateQueue", `{"QueueName":"work","Attributes":{"DelaySeconds":"0","Policy":"","SqsManagedSseEnabled":"false","RedrivePolicy":%q}}`, redriveTo("q", 5))
	for _, c := range [][2]string{
		{"CreateQueue", `"QueueName":"1a"`}, {"CreateQueue", `"QueueName":"a","tags":{"k":"v"}`}, {"TagQueue", `"Tags":{"k":"v"}`},
		{"SetQueueAttributes", `"Attributes":{"VisibilityTimeout":"0"}`}, {"SetQueueAttributes", `"Attributes":{"DelaySeconds":"1"}`},
		{"SetQueueAttributes", `"Attributes":{"Policy":"{}"}`}, {"RemovePermission", `"Label":"a"`}, {"DeleteQueue", `"Unused":1`},
		{"CreateQueue", `"QueueName":"a","Attributes":{"RedrivePolicy":` + string(api.Payload(redriveTo("work", 1))) + `}`},
		{"CreateQueue", `"QueueName":"a.fifo","Attributes":{"FifoQueue":"true"}`},
		{"SendMessage", `"MessageBody":"a","MessageGroupId":"g"`}, {"ReceiveMessage", `"VisibilityTimeout":0`},
		{"SendMessage", `"MessageBody":"a","MessageAttributes":{"n":{"DataType":"Number","StringValue":"1"}}`},
	} {
		require.Contains(t, r.fails("400 UnsupportedOperation", c[0], `{"QueueUrl":"q",%s}`, c[1]), "cmq cluster version --finalize")
	}
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a","MessageAttributes":%s}`, twoAttributes)
	got := r.receive("q")[0]
	require.Equal(t, parse[messageAttributes](t, twoAttributes), got.MessageAttributes)
	r.ok("DeleteMessage", deleteOne, "q", got.ReceiptHandle)
	r.fails("404 ReceiptHandleIsInvalid", "DeleteMessage", deleteOne, "q", got.ReceiptHandle)
}

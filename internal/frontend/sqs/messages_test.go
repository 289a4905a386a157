package sqs

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
)

func TestDigestOfAttributes(t *testing.T) {
	require.Equal(t, "235c5c510d26fb653d073faed50ae77c", messageAttributes{"timestamp": {DataType: "Number", StringValue: "1493147359900"}}.digest())
	require.Equal(t, "9c554bf269f076b0108eb1ac00bb70f0", messageAttributes{"b": {DataType: "Binary", BinaryValue: []byte{2, 3, 4}}}.digest())
}

func TestSelectAttributes(t *testing.T) {
	headers := []byte(`{"Hello":"1","Help.Me":"2","General":"3","empty":""}`)
	for patterns, want := range map[string]int{"": 0, "All": 3, ".*": 3, "*": 3, "Hel.*": 2, "Hello General": 2, "hello": 0, "Hel*": 0} {
		require.Len(t, selectAttributes(api.PackedFrom(headers).Unpack().Typed, strings.Fields(patterns)), want, patterns)
	}
}

// If the whole request failed, an SDK would retry it and store the first entry twice. Imported dead letters of
// different sources need several log entries for a batch.
func TestBatchReportsWhatWasStoredBeforeAFailure(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", `{"QueueName":"source"}`)
	r.fake.Answer(func(req api.Request) (*api.Reply, error) {
		if send, is := req.Call.(*api.Send); is && send.Imported.Queue != 0 {
			return nil, api.ErrThrottled
		}
		return nil, nil
	})
	body := r.ok("SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a","MessageBody":"a"},
		{"Id":"b","MessageBody":"b","DeadLetterQueueSourceArn":%q}]}`, arnOf+"source")
	require.Equal(t, "a b:RequestThrottled", outcomes(t, body))
	require.Contains(t, body, `"SenderFault":false`)
}

func TestLongPoll(t *testing.T) {
	polls := frontend.NewPolls(1)
	r := newRig(t, func(port *cmqhttp.Config, _ *awscall.Config) { port.Polls = polls })
	r.fake.Waiting, r.fake.Cancelled = make(chan api.ShardID, 1), make(chan api.ShardID, 1)
	const poll = `{"QueueUrl":"q","WaitTimeSeconds":20}`
	start := func(ctx context.Context) <-chan string {
		request, result := r.request("POST", "/", "ReceiveMessage", poll).WithContext(ctx), make(chan string, 1)
		go func() {
			var body strings.Builder
			if response, err := r.client.Do(request); err == nil {
				response.Write(&body)
			}
			result <- body.String()
		}()
		<-r.fake.Waiting
		return result
	}
	waiting := start(t.Context())
	require.Equal(t, "{}", r.ok("ReceiveMessage", poll), "a poll beyond the limit gets no error")
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"wake"}`)
	require.Contains(t, <-waiting, `"Body":"wake"`)

	free := func() bool { return polls.Open() == 0 }
	require.Eventually(t, free, time.Minute, time.Millisecond)
	ctx, disconnect := context.WithCancel(t.Context())
	start(ctx)
	disconnect()
	<-r.fake.Cancelled
	require.Eventually(t, free, time.Minute, time.Millisecond)

	waiting = start(t.Context())
	polls.End()
	require.Regexp(t, `(?s)^HTTP/1.1 200 OK.*\{\}$`, <-waiting, "a node that stops ends the poll without messages")
}

package sqs

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestQueueWaitTimeIsTheDefault(t *testing.T) {
	r := newRig(t)
	r.set("q", "ReceiveMessageWaitTimeSeconds", "20")
	r.fake.Waiting = make(chan api.ShardID, 1)
	require.Equal(t, "{}", r.ok("ReceiveMessage", `{"QueueUrl":"q","WaitTimeSeconds":0}`))
	require.Empty(t, r.fake.Waiting, "an explicit 0 replaces the queue's wait time")

	request, result := r.request("POST", "/", "ReceiveMessage", `{"QueueUrl":"q"}`), make(chan string, 1)
	go func() {
		var text strings.Builder
		if response, err := r.client.Do(request); err == nil {
			response.Write(&text)
		}
		result <- text.String()
	}()
	select {
	case <-r.fake.Waiting:
	case response := <-result:
		require.Fail(t, "the receive did not wait", response)
	}
	r.clock.Advance(19 * time.Second)
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
	require.Contains(t, <-result, `"Body":"a"`)
}

//go:build integration

package aws

import (
	"fmt"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"
)

// testFIFOOrder sends every batch twice, and receives through all nodes.
func testFIFOOrder(t *testing.T, sdk *clients) {
	ctx, url := t.Context(), sdk.create(t, "order.fifo", map[string]string{"FifoQueue": "true"})
	const batches, groups = 6, 4
	sent, got := make(map[string][]string), make(map[string][]string) // body and sequence number of each message, by group
	for b := range batches {
		var entries []types.SendMessageBatchRequestEntry
		for i := b * 10; i < b*10+10; i++ {
			id := new(fmt.Sprint(i))
			entries = append(entries, types.SendMessageBatchRequestEntry{Id: id, MessageBody: id, MessageDeduplicationId: id, MessageGroupId: new(fmt.Sprint(i % groups))})
		}
		first, err := sdk.next().SendMessageBatch(ctx, &sqs.SendMessageBatchInput{QueueUrl: url, Entries: entries})
		require.NoError(t, err)
		require.Len(t, first.Successful, len(entries))
		repeated, err := sdk.next().SendMessageBatch(ctx, &sqs.SendMessageBatchInput{QueueUrl: url, Entries: entries})
		require.NoError(t, err)
		require.Equal(t, first.Successful, repeated.Successful)
		for i, e := range entries {
			sent[*e.MessageGroupId] = append(sent[*e.MessageGroupId], *e.MessageBody+" "+*first.Successful[i].SequenceNumber)
		}
	}
	for range batches * 2 {
		for _, m := range sdk.receive(t, url, 5) {
			group := m.Attributes["MessageGroupId"]
			got[group] = append(got[group], *m.Body+" "+m.Attributes["SequenceNumber"])
			_, err := sdk.next().DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: url, ReceiptHandle: m.ReceiptHandle})
			require.NoError(t, err)
		}
	}
	require.Equal(t, sent, got)
}

func testFIFORetries(t *testing.T, sdk *clients) {
	ctx, url := t.Context(), sdk.create(t, "retries.fifo", map[string]string{"FifoQueue": "true", "VisibilityTimeout": "600"})
	var ids []string
	for _, body := range []string{"first", "a duplicate with another body"} { // the SDK checks the digest of each
		sent, err := sdk.next().SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: url, MessageBody: &body, MessageGroupId: new("g"), MessageDeduplicationId: new("d")})
		require.NoError(t, err)
		ids = append(ids, *sent.MessageId)
	}
	require.Equal(t, ids[0], ids[1])

	receive := &sqs.ReceiveMessageInput{QueueUrl: url, MaxNumberOfMessages: 10, WaitTimeSeconds: 20, ReceiveRequestAttemptId: new("attempt")}
	first, err := sdk.next().ReceiveMessage(ctx, receive)
	require.NoError(t, err)
	require.Len(t, first.Messages, 1)
	for range sdk.all {
		repeated, err := sdk.next().ReceiveMessage(ctx, receive)
		require.NoError(t, err)
		require.Equal(t, first.Messages, repeated.Messages)
	}

	handle := first.Messages[0].ReceiptHandle
	_, err = sdk.next().ChangeMessageVisibility(ctx, &sqs.ChangeMessageVisibilityInput{QueueUrl: url, ReceiptHandle: handle, VisibilityTimeout: 0})
	require.NoError(t, err)
	_, err = sdk.next().DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: url, ReceiptHandle: handle})
	require.ErrorContains(t, err, "InvalidParameterValue")
	require.Equal(t, "first", *sdk.receive(t, url, 1)[0].Body)
}

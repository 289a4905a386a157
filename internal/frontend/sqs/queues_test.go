package sqs

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
)

func TestQueueURLs(t *testing.T) {
	r := newRig(t, func(_ *cmqhttp.Config, c *awscall.Config) { c.PublicURL = "https://queues.example.com/" })
	require.Equal(t, `{"QueueUrl":"https://queues.example.com/000000000001/q"}`, r.ok("GetQueueUrl", `{"QueueName":"q"}`))
	for _, url := range []string{"q", "/000000000001/q", "https://other.example.com/000000000001/q/", "http://h/prefix/000000000001/q?x=1"} {
		r.ok("ListQueueTags", `{"QueueUrl":%q}`, url)
	}
	r.fails("400 NonExistentQueue", "ListQueueTags", `{"QueueUrl":"http://h/"}`)
	r.fails("404 InvalidAddress", "ListQueueTags", `{"QueueUrl":"/"}`)
	r.fails("400 MissingParameter", "ListQueueTags", `{}`)
	require.Contains(t, r.fails("400 NonExistentQueue", "ListQueueTags", `{"QueueUrl":"/000000000000/q"}`), "000000000001")
}

func TestConfiguredAccountNumber(t *testing.T) {
	r := newRig(t, func(_ *cmqhttp.Config, c *awscall.Config) { c.AccountNumbers = map[string]string{"1": "123456789012"} })
	require.Equal(t, "arn:aws:sqs:eu-west-1:123456789012:q", r.aws().Attributes("/123456789012/q")["QueueArn"])
	require.Contains(t, r.aws().Attributes("/000000000001/q"), "QueueArn", "a URL from before the number was configured keeps working")
	r.fails("400 NonExistentQueue", "PurgeQueue", `{"QueueUrl":"/000000000002/q"}`)
	r.user = "2"
	r.fails("400 NonExistentQueue", "PurgeQueue", `{"QueueUrl":"/123456789012/q"}`)
}

// Release 0.3.0 let CMQ clients create such a queue.
func TestFIFONameWithoutWindowStartsToDeduplicate(t *testing.T) {
	r := newRig(t)
	_, err := r.fake.CreateQueue(t.Context(), "1", "old.fifo", api.QueueSettings{Groups: api.GroupSettings{FIFO: new(true)}})
	require.NoError(t, err)
	const send = `{"QueueUrl":"old.fifo","MessageBody":"x","MessageGroupId":"g","MessageDeduplicationId":"d"}`
	require.Equal(t, r.ok("SendMessage", send), r.ok("SendMessage", send), "a duplicate gets the id of its original")
	require.Equal(t, api.FIFODedupWindow, r.fake.KnownQueue("1", "old.fifo").Attributes.Dedup.Window)

	const withoutID = `{"QueueUrl":%q,"MessageBody":"x","MessageGroupId":"g"}`
	require.NotEqual(t, r.ok("SendMessage", withoutID, "old.fifo"), r.ok("SendMessage", withoutID, "old.fifo"), "it accepts what it has accepted")
	r.ok("CreateQueue", `{"QueueName":"new.fifo","Attributes":{"FifoQueue":"true"}}`)
	r.fails("400 InvalidParameterValue", "SendMessage", withoutID, "new.fifo")
}

package sqs

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/test/support/awsclient"
)

func TestMessageIsHiddenForAtMostTwelveHours(t *testing.T) {
	r := newRig(t)
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
	handle := r.receive("q")[0].ReceiptHandle
	r.ok("ChangeMessageVisibility", awsclient.ChangeOne, "q", handle, 43200)
	r.clock.Advance(10 * time.Second)
	require.Contains(t, r.fails("400 InvalidParameterValue", "ChangeMessageVisibility", awsclient.ChangeOne, "q", handle, 43191), "43190")
	r.ok("ChangeMessageVisibility", awsclient.ChangeOne, "q", handle, 43190)
}

// Both queues would take an unknown handle for a repeated delete.
func TestDeleteFailsIfAFailoverHasUndoneItsDelivery(t *testing.T) {
	r := newFIFORig(t)
	handles := map[string]string{}
	for _, queue := range []string{"q", fifo} {
		r.aws().SendTo(queue, "g", "a")
		handles[queue] = r.receive(queue)[0].ReceiptHandle
	}
	r.fake.Answer(func(req api.Request) (*api.Reply, error) {
		if len(api.ReceiptsIn(req.Call)) > 0 {
			return &api.Reply{Errors: []*api.Error{new(*api.ErrHandleUndone)}}, nil // a copy, as from another node
		}
		return nil, nil
	})
	for queue, handle := range handles {
		require.Contains(t, r.fails("400 InvalidParameterValue", "DeleteMessage", awsclient.DeleteOne, queue, handle), "forced failover")
		batch := r.ok("DeleteMessageBatch", `{"QueueUrl":%q,"Entries":[{"Id":"a","ReceiptHandle":%q}]}`, queue, handle)
		require.Contains(t, batch, "forced failover")
	}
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

func TestLateAndRepeatedFIFODeletesTakeOneWriteEach(t *testing.T) {
	r := newFIFORig(t)
	r.aws().SendTo(fifo, "g", "a")
	r.aws().SendTo(fifo, "h", "b")
	got := r.receive(fifo)
	r.ok("DeleteMessage", awsclient.DeleteOne, fifo, got[0].ReceiptHandle)
	r.clock.Advance(time.Minute)
	calls := 0
	r.fake.Answer(func(api.Request) (*api.Reply, error) {
		calls++
		return nil, nil
	})
	r.ok("DeleteMessage", awsclient.DeleteOne, fifo, got[0].ReceiptHandle)
	r.fails("400 InvalidParameterValue", "DeleteMessage", awsclient.DeleteOne, fifo, got[1].ReceiptHandle)
	require.Equal(t, 2, calls)
	batch := `{"QueueUrl":%q,"Entries":[{"Id":"a","ReceiptHandle":%q,"VisibilityTimeout":5}]}`
	require.Contains(t, r.ok("ChangeMessageVisibilityBatch", batch, fifo, got[0].ReceiptHandle), "ReceiptHandleIsInvalid")
	require.Len(t, r.receive(fifo), 1)
}

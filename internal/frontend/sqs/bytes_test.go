package sqs

import (
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

// TestBytes pins the handles that clients keep across an upgrade.
func TestBytes(t *testing.T) {
	handle := receiptHandle{queue: 1, handle: 2, receipt: api.Receipt{Lane: 3, Seq: 4, First: 5, Count: 6}, received: 7}
	golden.Bytes(t, "receipt handle of SQS", receiptVersion, []byte(handle.text()))
	handle.handle = 0x3ffe7e // its text has "-" and "_"
	golden.Bytes(t, "escaped receipt handle of SQS", api.Level6, []byte(handle.text()))
	golden.Bytes(t, "handle of a move task", api.Level4, []byte(formatTaskHandle(8, "arn")))
}

func TestTaskHandleWithADecimalIDIsAccepted(t *testing.T) {
	format := func(arn string) string {
		return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, `{"taskId":"8","sourceArn":%q}`, arn))
	}
	golden.Bytes(t, "handle of a move task", api.Level3, []byte(format("arn")))
	r := newRig(t)
	var cancelled uint64
	r.fake.Answer(func(req api.Request) (*api.Reply, error) {
		if job, is := req.Call.(*api.Job); is && job.State == api.JobCancelled {
			cancelled = job.ID
			return &api.Reply{Payload: api.Payload(api.JobStatus{ID: job.ID, State: job.State})}, nil
		}
		return nil, nil
	})
	r.ok("CancelMessageMoveTask", `{"TaskHandle":%q}`, format(arnOf+"q"))
	require.EqualValues(t, 8, cancelled)
}

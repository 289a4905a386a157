package sqs

import (
	"testing"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

// TestBytes pins the handles that clients keep across an upgrade.
func TestBytes(t *testing.T) {
	handle := receiptHandle{queue: 1, handle: 2, receipt: api.Receipt{Lane: 3, Seq: 4, First: 5, Count: 6}, received: 7}
	golden.Bytes(t, "receipt handle of SQS", receiptVersion, []byte(handle.text(false)))
	handle.handle = 0x3ffe7e // its text has "-" and "_"
	golden.Bytes(t, "escaped receipt handle of SQS", api.FeatureEscapedHandles, []byte(handle.text(true)))
	golden.Bytes(t, "handle of a move task", api.FeatureSQS, []byte(formatTaskHandle(api.FeatureSQS, 8, "arn")))
	golden.Bytes(t, "handle of a move task", api.FeatureTaskUUIDs, []byte(formatTaskHandle(api.FeatureTaskUUIDs, 8, "arn")))
}

package sqs

import (
	"encoding/base64"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// receiptHandle is the content of an SQS receipt handle. Its text is the URL-safe Base64 of a version byte, the fields as varints, and a
// checksum. Without the checksum, a delete with a damaged handle would succeed and delete nothing.
type receiptHandle struct {
	queue    api.QueueID
	handle   api.Handle
	receipt  api.Receipt // zero if the message was received below api.FeatureSQS
	received int64       // Unix seconds; 0 if the receive had a ReceiveRequestAttemptId
}

const receiptVersion = 1

func (h *receiptHandle) fields(f *codec.Form) {
	codec.Uint(f, &h.queue)
	codec.Uint(f, &h.handle)
	h.receipt.Fields(f)
	codec.Int(f, &h.received)
}

func (h *receiptHandle) String() string {
	f := codec.Writer(append(make([]byte, 0, 64), receiptVersion))
	h.fields(&f)
	return base64.RawURLEncoding.EncodeToString(codec.AppendChecksum(f.Out, 0))
}

// parseReceiptHandle reads a receipt handle of the queue.
func (c call) parseReceiptHandle(queue api.QueueID, text string) (h receiptHandle, _ error) {
	if text == "" {
		return h, missing("ReceiptHandle")
	}
	const checksumSize = 4
	raw, err := base64.RawURLEncoding.DecodeString(text)
	valid := err == nil && len(raw) > checksumSize && raw[0] == receiptVersion && codec.HasChecksum(raw)
	if valid {
		f := codec.FormOf(raw[1 : len(raw)-checksumSize])
		h.fields(&f)
		valid = f.End() == nil
	}
	switch {
	case !valid:
		return h, invalidHandle.With("%s is not a receipt handle.", awswire.Quote(text))
	case h.queue != queue:
		return h, invalidHandle.With("The receipt handle belongs to another queue.")
	case !c.finalized():
		h.receipt = api.Receipt{}
	}
	return h, nil
}

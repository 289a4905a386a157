package sqs

import (
	"bytes"
	"encoding/base64"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// receiptHandle is the content of an SQS receipt handle. Its text is the URL-safe Base64 of a version byte, the fields as varints, and a
// checksum. Without the checksum, a delete with a damaged handle would succeed and delete nothing.
type receiptHandle struct {
	queue    api.QueueID
	handle   api.Handle
	receipt  api.Receipt // zero if the message was received below level 3, whose locks outlast an upgrade
	received int64       // Unix seconds; 0 if the receive had a ReceiveRequestAttemptId
}

const receiptVersion = 1

// maxHandleLength exceeds the longest text, which has 100 characters before escaping.
const maxHandleLength = 256

func (h *receiptHandle) fields(f *codec.Form) {
	codec.Uint(f, &h.queue)
	codec.Uint(f, &h.handle)
	h.receipt.Fields(f)
	codec.Int(f, &h.received)
}

// escapedPrefix begins a handle in which "_0" stands for "_", and "_1" for "-". Any other handle begins with "A", because of
// its version byte. Standard Base64 has no hyphens either, but would break scripts that put a handle into a URL as it is.
const escapedPrefix = "B"

// text returns the handle for a client. It has no hyphens, because AWS's extended client for Python cuts a handle at the
// last one.
func (h *receiptHandle) text() string {
	f := codec.Writer(append(make([]byte, 0, 64), receiptVersion))
	h.fields(&f)
	plain := base64.RawURLEncoding.AppendEncode(make([]byte, 0, maxHandleLength), codec.AppendChecksum(f.Out, 0))
	if bytes.IndexByte(plain, '-') < 0 {
		return string(plain)
	}
	escaped := append(make([]byte, 0, maxHandleLength), escapedPrefix...)
	for _, c := range plain {
		switch c {
		case '_':
			escaped = append(escaped, "_0"...)
		case '-':
			escaped = append(escaped, "_1"...)
		default:
			escaped = append(escaped, c)
		}
	}
	return string(escaped)
}

// appendUnescaped appends the Base64 text of a handle in either form. A client may still hold a handle with
// hyphens, which earlier releases issued.
func appendUnescaped(plain []byte, text string) []byte {
	text, escaped := strings.CutPrefix(text, escapedPrefix)
	for i := range len(text) {
		afterEscape := escaped && i > 0 && text[i-1] == '_'
		switch {
		case afterEscape && text[i] == '0':
		case afterEscape && text[i] == '1':
			plain[len(plain)-1] = '-'
		default:
			plain = append(plain, text[i])
		}
	}
	return plain
}

func decodeReceiptHandle(text string) (h receiptHandle, valid bool) {
	const checksumSize = 4
	if len(text) > maxHandleLength {
		return h, false
	}
	raw, err := base64.RawURLEncoding.AppendDecode(nil, appendUnescaped(make([]byte, 0, maxHandleLength), text))
	if err != nil || len(raw) <= checksumSize || raw[0] != receiptVersion || !codec.HasChecksum(raw) {
		return h, false
	}
	f := codec.FormOf(raw[1 : len(raw)-checksumSize])
	h.fields(&f)
	return h, f.End() == nil
}

// DeliveryOf lets a command that has received a message through SQS use the actions that only CMQ's API has. It returns the handle for
// that API, and the count of receives to which the queue's dead-letter policy applies. The count is 0 if the handle has no receipt.
func DeliveryOf(receiptHandle string) (handle api.Handle, receives int, valid bool) {
	h, valid := decodeReceiptHandle(receiptHandle)
	return h.handle, h.receipt.Count, valid
}

// parseReceiptHandle reads a receipt handle of the queue.
func (c call) parseReceiptHandle(queue api.QueueID, text string) (h receiptHandle, _ error) {
	if text == "" {
		return h, missing("ReceiptHandle")
	}
	h, valid := decodeReceiptHandle(text)
	switch {
	case !valid:
		return h, invalidHandle.With("%s is not a receipt handle.", awswire.Quote(text))
	case h.queue != queue:
		return h, invalidHandle.With("The receipt handle belongs to another queue.")
	}
	return h, nil
}

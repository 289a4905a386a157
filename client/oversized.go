package client

import (
	"fmt"

	"github.com/opencmq/cmq/client/internal/wire"
)

// maxBatchBytes is the service's limit for the messages of one request.
const maxBatchBytes = 1 << 20

// checkFrameSize returns the service's error for a request that no server reads. Sending it would delay the other calls
// of the connection, and some servers would close the connection.
func checkFrameSize(action string, r *wire.Request) error {
	size := wire.MaxSize(r)
	if size <= wire.MaxRequest {
		return nil
	}
	e := &Error{Code: 4470, Module: 10300, Message: "total message size exceed 1MB", Reason: "batch_size"}
	if r.Body != "" || len(r.Bodies) == 1 {
		*e = *ErrMsgSize
		e.Reason = "msg_size"
	}
	e.Action = action
	e.Message += fmt.Sprintf(
		": the request has about %d bytes; a TCP request may have %d, and its messages %d in total",
		size, wire.MaxRequest, maxBatchBytes)
	return e
}

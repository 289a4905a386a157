package frontend

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// The functions in this file check the parts of a message against the limits that apply to all queues and topics. The Backend checks the
// MaxMsgSize of the specific queue or topic. Each front end calls them in the order in which its protocol reports errors, and translates the
// errors if its protocol has other codes. The checks of bodies and delays do not allocate unless they fail.

// CheckBody checks the body of one message. It fails with ErrBodyEmpty, or with an *api.SizeError, which wraps ErrMsgSize.
func CheckBody(l *api.Limits, body []byte) error {
	switch {
	case len(body) == 0:
		return api.ErrBodyEmpty
	case int64(len(body)) > l.MaxMsgSize.Max:
		return &api.SizeError{Size: len(body), Limit: int(l.MaxMsgSize.Max)}
	}
	return nil
}

// CheckBatch checks the bodies of a batch and returns their total size. It fails, in this order, with ErrParameterBatch if there are no
// bodies or more than maxEntries, like CheckBody for the first invalid body, and with ErrBatchSize.
func CheckBatch(l *api.Limits, bodies [][]byte, maxEntries int) (size int, err error) {
	if len(bodies) == 0 || len(bodies) > maxEntries {
		return 0, api.ErrParameterBatch("msgBody")
	}
	for _, body := range bodies {
		if err := CheckBody(l, body); err != nil {
			return 0, err
		}
		size += len(body)
	}
	if size > l.BatchBytes {
		return 0, api.ErrBatchSize
	}
	return size, nil
}

// ReadDelay validates the delay of a message and converts it from seconds. It fails with ErrDelayRange.
func ReadDelay(l *api.Limits, seconds int64) (time.Duration, *api.Error) {
	if !l.DelaySeconds.Contains(seconds) {
		return 0, api.ErrDelayRange
	}
	return time.Duration(seconds) * time.Second, nil
}

// checkSearch refuses a peek or a new job whose filters are too large.
func checkSearch(call api.Call) *api.Error {
	switch c := call.(type) {
	case *api.Peek:
		return c.CheckSize()
	case *api.Job:
		if c.Spec != nil {
			return checkSearch(&c.Spec.Filter)
		}
	}
	return nil
}

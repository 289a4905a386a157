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
// bodies or too many, like CheckBody for the first invalid body, and with ErrBatchSize.
func CheckBatch(l *api.Limits, bodies [][]byte) (size int, err error) {
	if len(bodies) == 0 || len(bodies) > l.BatchEntries {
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
			return c.Spec.Filter.CheckSize()
		}
	}
	return nil
}

// ReadHeaderMap validates the headers of one message, given as names and values, and returns them in the stored form. It returns nil for
// a message without headers, and fails with ErrHeaders.
func ReadHeaderMap(headers map[string]string) ([]byte, *api.Error) {
	if len(headers) == 0 {
		return nil, nil
	}
	return api.ReadHeaders(api.Payload(headers))
}

// ReadHeaders validates and copies the headers of n messages. given holds no object, one object for all messages, or one object per
// message. Any other count fails with ErrParameterBatch, and invalid headers fail with ErrHeaders.
func ReadHeaders(given [][]byte, n int) ([][]byte, *api.Error) {
	if len(given) == 0 {
		return nil, nil
	}
	if len(given) != 1 && len(given) != n {
		return nil, api.ErrParameterBatch("msgHeaders")
	}
	list, nonEmpty := make([][]byte, n), false
	for i := range list {
		if i >= len(given) {
			list[i] = list[0]
			continue
		}
		headers, refusal := api.ReadHeaders(given[i])
		if refusal != nil {
			return nil, refusal
		}
		list[i], nonEmpty = headers, nonEmpty || headers != nil
	}
	if !nonEmpty {
		return nil, nil
	}
	return list, nil
}

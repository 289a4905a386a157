package client

import (
	"errors"
)

// inChunks runs a request for any number of handles, as a sequence of requests of the largest size that the service accepts. It
// collects the rejected handles in one *BatchError. Any other error ends the sequence, and the remaining handles are not tried.
func (q *Queue) inChunks(handles []string, request func(chunk []string) error) error {
	return inChunksOf(q.c.carrier, handles, request)
}

// inChunksOf is inChunks for requests through the given carrier.
func inChunksOf(via carrier, handles []string, request func(chunk []string) error) error {
	var refused *BatchError
	done := 0 // number of requests that were executed
	for rest := handles; ; {
		chunk := rest[:min(len(rest), via.maxPerRequest())]
		err := request(chunk)
		if len(chunk) > MaxBatch && tooManyAtOnce(err) {
			via.limitToMaxBatch()
			continue
		}
		switch batch := batchOf(err, chunk); {
		case err == nil:
		case len(chunk) == len(handles), batch == nil && done == 0:
			return err
		case batch == nil && refused == nil: // err alone would suggest that nothing was done
			return &DeliveryError{Attempts: done + 1, Outcome: Unknown, Err: err}
		case batch == nil:
			return errors.Join(refused, err)
		case refused == nil:
			refused = batch
		default:
			refused.Failed = append(refused.Failed, batch.Failed...)
		}
		done++
		rest = rest[len(chunk):]
		if len(rest) > 0 {
			continue
		}
		if refused == nil {
			return nil
		}
		return refused
	}
}

// batchOf converts err to a *BatchError. It returns nil if err is not about individual handles.
func batchOf(err error, handles []string) *BatchError {
	var batch *BatchError
	var one *Error
	switch {
	case errors.As(err, &batch):
		return batch
	case len(handles) == 1 && errors.As(err, &one) && errors.Is(one, ErrHandleInvalid):
		return &BatchError{Refusal: one, Failed: []HandleError{{Handle: handles[0], Err: one}}}
	}
	return nil
}

// tooManyAtOnce reports whether the service rejected a request for having too many handles. Services other than cmq may accept only
// MaxBatch over TCP too.
func tooManyAtOnce(err error) bool {
	const batchSize, outOfRange = 10370, 10350
	var refused *Error
	var batch *BatchError
	return !errors.As(err, &batch) && errors.As(err, &refused) && (refused.Module == batchSize || refused.Module == outOfRange)
}

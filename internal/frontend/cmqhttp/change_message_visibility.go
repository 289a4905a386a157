package cmqhttp

import (
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// changeMessageVisibility makes a lock end visibilityTimeout seconds from now, or at once if the value is 0. It is an extension.
func (c *call) changeMessageVisibility() error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	handle, err := c.handle()
	if err != nil {
		return err
	}
	change, err := c.readVisibilityChange()
	if err != nil {
		return err
	}
	return c.startWithHandle(handle, queue, change)
}

// batchChangeMessageVisibility changes several locks to the same visibilityTimeout.
func (c *call) batchChangeMessageVisibility() error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	change, err := c.readVisibilityChange()
	if err != nil {
		return err
	}
	return c.onHandles(queue, change, api.ErrVisibilityPart, api.ErrVisibilityBatch)
}

// readVisibilityChange reads the requested change of the locks.
func (c *call) readVisibilityChange() (api.Call, error) {
	failure, err := c.find("handlerError")
	if err != nil {
		return nil, err
	}
	if len(failure) > 0 {
		return c.failureReport(failure)
	}
	lock, err := c.readVisibilityTimeout()
	if err != nil {
		return nil, err
	}
	renewal, err := c.boolean("renewal")
	if err != nil {
		return nil, err
	}
	hold, err := c.boolean("hold")
	if err != nil {
		return nil, err
	}
	retry, err := c.boolean("retry")
	if err != nil {
		return nil, err
	}
	request, err := c.visibilityCall("visibilityTimeout", lock)
	if change, ok := request.(*api.ChangeVisibility); ok {
		change.UnlessPinned, change.Uncounted = renewal != nil && *renewal, hold != nil && *hold
		change.Retry = retry != nil && *retry
	}
	return request, err
}

// failureReport returns the call that adds a handler's error to the traces. The request must have no timeout, because
// it does not change the lock. The handler has ended, so the rest of the lock is a wait for the retry.
func (c *call) failureReport(text []byte) (api.Call, error) {
	timeout, err := c.find("visibilityTimeout")
	switch {
	case err != nil:
		return nil, err
	case len(timeout) > 0:
		return nil, api.ErrParameterRange("visibilityTimeout")
	}
	failure := strings.ToValidUTF8(string(text[:min(len(text), api.MaxFailure)]), "?")
	return &api.ChangeVisibility{Failure: failure, Retry: true}, nil
}

// visibilityCall returns the call that ends locks after the given duration. With the parameter "uncounted" it returns a call that
// undoes the receives, and the duration must then be 0.
func (c *call) visibilityCall(parameter string, lock time.Duration) (api.Call, error) {
	undo, err := c.boolean("uncounted")
	switch {
	case err != nil:
		return nil, err
	case undo == nil || !*undo:
		return &api.ChangeVisibility{Lock: lock}, nil
	case lock != 0:
		return nil, api.ErrParameterRange(parameter)
	}
	return new(api.Release), nil
}

func (c *call) readVisibilityTimeout() (time.Duration, error) {
	seconds, err := c.requiredInteger("visibilityTimeout", api.Range{Min: 0, Max: c.server.config.Limits.VisibilityTimeout.Max})
	if err != nil {
		return 0, err
	}
	return time.Duration(seconds) * time.Second, nil
}

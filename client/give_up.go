package client

import (
	"context"
	"errors"
	"slices"
)

// maxOwnReasonBytes limits each text of a request with different error texts, so that the request stays far below a
// proxy's limit. The service keeps 1 KiB, in whole characters.
const maxOwnReasonBytes = 1<<10 + 4

// giveUp moves messages to the dead-letter queue, each with the text of its error. It returns those that must be
// retried instead; see deadLetter.
func (c *Consumer) giveUp(some []*delivery) (failed []*delivery) {
	reasons := make(map[string]string, len(some)) // by handle
	byReason := make(map[string][]*delivery)
	for _, d := range some {
		why := d.err.Error()
		reasons[d.handle] = why
		byReason[why] = append(byReason[why], d)
	}
	if len(byReason) > 1 && c.q.c.carrier.maxPerRequest() > MaxBatch {
		refused := false
		failed = c.deadLetter(some, func(ctx context.Context, handles []string) error {
			err := c.q.deadLetterEach(ctx, handles, reasons)
			if tooManyAtOnce(err) || errors.Is(err, errBodyTooLarge) { // as by a service that takes only one text
				refused = true
				return nil
			}
			return err
		})
		if !refused {
			return failed
		}
	}
	for why, some := range byReason {
		failed = slices.Concat(failed, c.deadLetter(some, func(ctx context.Context, handles []string) error {
			return c.q.BatchDeadLetter(ctx, handles, why)
		}))
	}
	return failed
}

// deadLetterEach is BatchDeadLetter for up to MaxWide handles, each with its own reason, in one wide request.
func (q *Queue) deadLetterEach(ctx context.Context, handles []string, reasons map[string]string) error {
	whys := make([]string, len(handles))
	for i, handle := range handles {
		why := reasons[handle]
		whys[i] = why[:min(len(why), maxOwnReasonBytes)]
	}
	ctx, op := q.begin(ctx, OpSettle, len(handles))
	err := q.c.carrier.deadLetter(ctx, q.name, handles, whys...)
	op.end(ctx, err)
	return err
}

package client

import (
	"cmp"
	"context"
	"time"
)

// BatchRenew is BatchChangeVisibility for a program that keeps locks on behalf of a handler. If the handler has changed a
// delivery's visibility timeout through SQS, that timeout holds, and the handle is rejected with ErrHandleInvalid.
//
// It needs an HTTP endpoint.
func (q *Queue) BatchRenew(ctx context.Context, handles []string, d time.Duration) error {
	return q.changeLocksOverHTTP(ctx, handles, Param{"visibilityTimeout", seconds(d)}, Param{"renewal", "true"})
}

// BatchHold is BatchRenew for messages that the program will release later. If a lock ends first, as after a crash, the
// cluster undoes the receive, as BatchRelease would.
func (q *Queue) BatchHold(ctx context.Context, handles []string, d time.Duration) error {
	timeout := Param{"visibilityTimeout", seconds(d)}
	return q.changeLocksOverHTTP(ctx, handles, timeout, Param{"renewal", "true"}, Param{"hold", "true"})
}

// BatchReportFailure adds the first 256 bytes of a handler's error to the traces of messages in flight. It changes no lock.
// As after BatchRetry, the messages no longer count against the fair share of their groups.
//
// It needs an HTTP endpoint. Other services reject it.
func (q *Queue) BatchReportFailure(ctx context.Context, handles []string, why string) error {
	return q.changeLocksOverHTTP(ctx, handles, Param{"handlerError", cmp.Or(why[:min(len(why), maxReasonBytes)], "failed")})
}

func (q *Queue) changeLocksOverHTTP(ctx context.Context, handles []string, params ...Param) error {
	ctx, op := q.begin(ctx, OpSettle, len(handles))
	overHTTP := httpCarrier{q.c}
	err := inChunksOf(overHTTP, handles, func(some []string) error {
		return overHTTP.changeLocks(ctx, append([]Param{{"queueName", q.name}}, params...), some)
	})
	op.end(ctx, err)
	return err
}

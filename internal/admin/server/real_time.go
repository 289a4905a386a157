package server

import (
	"context"
	"net/http"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
)

// withTimeout limits the time for an operator's request. The limit is in real time: the operator waits in real time, and the request must not
// fail because a test advances the node's clock meanwhile.
func withTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, limit)
}

// signingTime returns the time with which the date of a signature is compared. Operators sign with real time.
func signingTime() time.Time { return time.Now() }

// pause waits until ctx ends or d has passed in real time.
func pause(ctx context.Context, d time.Duration) { clock.Wait(ctx, clock.Real(), d, nil) }

// limitResponseTime limits the time for a response, so that a client which does not read it cannot hold the connection.
func limitResponseTime(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(2 * ledgerReadTimeout)) // a response in memory supports no deadline
}

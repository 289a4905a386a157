// Package opentelemetry connects cmq's Go SDK to OpenTelemetry. Copy Tracing into your program. The example is a module
// of its own, so that cmq does not depend on OpenTelemetry.
package opentelemetry

import (
	"context"

	"go.opentelemetry.io/otel/propagation"

	"github.com/opencmq/cmq/client"
)

// Tracing returns the option with which a handler continues the trace of its message's sender:
//
//	c, err := client.NewFromEnv(Tracing(propagation.TraceContext{}))
func Tracing(p propagation.TextMapPropagator) client.Option {
	return client.WithPropagation(
		func(ctx context.Context, headers map[string]string) { p.Inject(ctx, propagation.MapCarrier(headers)) },
		func(ctx context.Context, headers map[string]string) context.Context {
			return p.Extract(ctx, propagation.MapCarrier(headers))
		})
}

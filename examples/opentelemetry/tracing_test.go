package opentelemetry

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/cmqtest"
)

func TestOneTraceGoesThroughATopic(t *testing.T) {
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	spans := tracetest.NewSpanRecorder()
	tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("shop")
	c := cmqtest.Start(t).NewClient(Tracing(propagation.TraceContext{}))
	_, err := c.CreateQueue(ctx, "billing", client.Settings{})
	require.NoError(t, err)
	_, err = c.CreateTopic(ctx, "orders", client.TopicSettings{})
	require.NoError(t, err)
	orders := c.Topic("orders")
	_, err = orders.Subscribe(ctx, "billing", client.Subscription{Protocol: client.ToQueue, Endpoint: "billing"})
	require.NoError(t, err)

	checkingOut, checkout := tracer.Start(ctx, "checkout")
	_, err = orders.Publish(checkingOut, "order 4711", client.PublishOptions{})
	require.NoError(t, err)
	checkout.End()
	require.NoError(t, c.Queue("billing").Consume(ctx, func(ctx context.Context, _ *client.Message) error {
		_, span := tracer.Start(ctx, "bill")
		span.End()
		stop()
		return nil
	}, client.ConsumerOptions{}))

	require.Len(t, spans.Ended(), 2)
	bill := spans.Ended()[1]
	require.Equal(t, checkout.SpanContext().TraceID(), bill.SpanContext().TraceID())
	require.Equal(t, checkout.SpanContext().SpanID(), bill.Parent().SpanID())
}

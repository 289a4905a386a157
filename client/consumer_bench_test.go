package client

import (
	"context"
	"sync/atomic"
	"testing"
	"time"
)

// endlessQueue is a carrier with an endless backlog, which answers at once.
type endlessQueue struct{ carrier }

func (endlessQueue) maxPerRequest() int                                  { return MaxWide }
func (endlessQueue) delete(context.Context, string, string) error        { return nil }
func (endlessQueue) batchDelete(context.Context, string, []string) error { return nil }
func (endlessQueue) release(context.Context, string, []string) error     { return nil }

func (endlessQueue) receive(_ context.Context, _ string, o ReceiveOptions, buffer []Message) ([]Message, error) {
	return append(buffer, make([]Message, o.Max)...), nil
}

// BenchmarkConsumer measures the Consumer's own cost for a message.
func BenchmarkConsumer(b *testing.B) {
	c, err := New("http://127.0.0.1:1", "id", "key")
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	c.carrier = endlessQueue{}
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	var handled atomic.Int64
	count := func(context.Context, *Message) error {
		if handled.Add(1) == int64(b.N) {
			stop()
		}
		return nil
	}
	b.ReportAllocs()
	o := ConsumerOptions{Concurrency: 1000, Batch: MaxWide, Visibility: time.Minute}
	if err := c.Queue("q").Consume(ctx, count, o); err != nil {
		b.Fatal(err)
	}
}

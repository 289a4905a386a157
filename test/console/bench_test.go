//go:build integration

package console_test

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/node"
)

// BenchmarkPages measures the time to load pages over loopback from a node with 10,000 queues, each with a message and a metrics
// history.
func BenchmarkPages(b *testing.B) {
	const queues, makers = 10_000, 50
	s := open(b, func(o *node.Options) {
		o.Limits, o.Logger = api.DefaultLimits(), slog.New(slog.DiscardHandler)
		o.Limits.QueuesPerOwner = queues
	})
	var made sync.WaitGroup
	for first := range makers {
		made.Go(func() {
			for i := first; i < queues && !b.Failed(); i += makers {
				name := fmt.Sprintf("queue-%04d", i)
				_, err := s.client.CreateQueue(b.Context(), name, client.Settings{})
				if err == nil {
					_, err = s.client.Queue(name).Send(b.Context(), "order")
				}
				if err != nil {
					b.Error(err)
				}
			}
		})
	}
	made.Wait()
	s.signInWithBothKeys().awaitText("queues?search=9999", `class="spark"`)
	for _, path := range []string{"", "queues", "queues?sort=oldest&page=100", "queues?search=42", "queue/queue-5000", "queue/queue-5000/messages", "jobs", "alarms", "cluster", "audit", "usage"} {
		b.Run(cmp.Or(path, "overview"), func(b *testing.B) {
			var size int64
			var slowest time.Duration
			for b.Loop() {
				begun := time.Now()
				answer, err := s.browser.Get(s.address + "/console/" + path)
				require.NoError(b, err)
				size, err = io.Copy(io.Discard, answer.Body)
				require.NoError(b, cmp.Or(err, answer.Body.Close()))
				require.Equal(b, 200, answer.StatusCode)
				slowest = max(slowest, time.Since(begun))
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(b.Elapsed().Seconds()*1000/float64(b.N), "ms/page")
			b.ReportMetric(slowest.Seconds()*1000, "ms-slowest")
			b.ReportMetric(float64(size)/1024, "KiB")
		})
	}
}

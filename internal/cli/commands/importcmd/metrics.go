package importcmd

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/cli/sqsimport"
)

// queueMetrics have one series for each drained queue.
var queueMetrics = []struct {
	name, kind, help string
	value            func(q *sqsimport.QueueReport) int64
}{
	{"cmq_import_moved_total", "counter", "Messages that cmq has stored and the source has deleted.", func(q *sqsimport.QueueReport) int64 { return q.Moved }},
	{"cmq_import_failed_total", "counter", "Messages that were received and not moved at once.", func(q *sqsimport.QueueReport) int64 {
		return q.Failed + q.Recovered
	}},
	{"cmq_import_source_messages", "gauge", "Messages that the source last counted.", func(q *sqsimport.QueueReport) int64 { return q.Remaining.Total() }},
	{"cmq_import_stalled", "gauge", "1 if the queue is skipped, has stopped, or waits for a failure to pass.", func(q *sqsimport.QueueReport) int64 {
		if q.Error != "" || q.Retrying {
			return 1
		}
		return 0
	}},
}

// writeMetrics writes Prometheus's text format.
func writeMetrics(w io.Writer, queues []sqsimport.QueueReport) {
	for _, m := range queueMetrics {
		fmt.Fprintf(w, "# HELP %s %s\n# TYPE %[1]s %[3]s\n", m.name, m.help, m.kind)
		for _, q := range queues {
			if q.Drain {
				fmt.Fprintf(w, "%s{queue=%q} %d\n", m.name, q.Name, m.value(&q))
			}
		}
	}
}

func serveMetrics(listener net.Listener, plan *sqsimport.Plan) (stop func()) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		writeMetrics(w, plan.Report().Queues)
	})
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // a failure of the metrics must not stop the messages
	return func() {
		server.Close()
		serving.Wait()
	}
}

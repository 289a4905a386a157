package worker

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// status has the state of a worker that the metrics and the health check show.
type status struct {
	opened atomic.Bool // the cluster has responded, and a dispatcher has its handler
	outage atomic.Bool // the latest receive has failed

	deleted, undeleted, failed, deadLettered, released, filtered atomic.Int64 // messages
	calls, running, callNanoseconds                              atomic.Int64
	receiveErrors, restarts                                      atomic.Int64
}

// problem says why messages cannot be processed now, or is "". It has no details, because the health check needs no key.
func (w *Worker) problem() string {
	switch {
	case !w.status.opened.Load() || w.status.outage.Load():
		return "the cluster does not respond"
	case w.breaker.isFailing():
		return "the handler keeps failing"
	}
	return ""
}

// problem adds the state of the handler to Worker.problem.
func (d *dispatcher) problem() string {
	if problem := d.Worker.problem(); problem != "" {
		return problem
	}
	return d.handler.problem()
}

// beginCall counts a call of the handler, until the returned function is called.
func (s *status) beginCall() (end func()) {
	begin := time.Now()
	s.running.Add(1)
	return func() {
		s.running.Add(-1)
		s.calls.Add(1)
		s.callNanoseconds.Add(int64(time.Since(begin)))
	}
}

// noteOutage records the result of a request to the cluster, and logs the beginning and the end of an outage.
func (w *Worker) noteOutage(err error) {
	if err != nil {
		w.status.receiveErrors.Add(1)
	}
	before := w.status.outage.Swap(err != nil)
	if err != nil && !before {
		w.logf("the receive failed, retrying: %v", err)
	} else if err == nil && before {
		w.logf("the cluster responds again")
	}
}

// serveStatus serves the metrics and the health check at Config.Metrics, if that is set, until stop is called.
func (w *Worker) serveStatus(problem func() string) (stop func()) {
	if w.config.Metrics == nil {
		return func() {}
	}
	w.logf("metrics are at http://%s/metrics, and the health check at /healthz", w.config.Metrics.Addr())
	return serve(w.config.Metrics, w.status.handler(w.q.Name(), problem))
}

func (s *status) handler(queue string, problem func() string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		if text := problem(); text != "" {
			http.Error(w, text, http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		s.writeMetrics(w, queue, problem() == "")
	})
	return mux
}

// writeMetrics writes Prometheus's text format.
func (s *status) writeMetrics(w io.Writer, queue string, isHealthy bool) {
	healthy := 0
	if isHealthy {
		healthy = 1
	}
	for _, m := range []struct {
		name, kind, help string
		value            any
	}{
		{"cmq_consumer_healthy", "gauge", "1 if the health check passes.", healthy},
		{"cmq_consumer_deleted_total", "counter", "Messages that were deleted after a success.", s.deleted.Load()},
		{"cmq_consumer_delete_errors_total", "counter", "Messages whose delete has failed.", s.undeleted.Load()},
		{"cmq_consumer_failed_total", "counter", "Messages for which the handler has failed, timed out or crashed.", s.failed.Load()},
		{"cmq_consumer_dead_lettered_total", "counter", "Messages that have failed in their last allowed receive.", s.deadLettered.Load()},
		{"cmq_consumer_released_total", "counter", "Messages that were returned without reaching the handler.", s.released.Load()},
		{"cmq_consumer_filtered_total", "counter", "Messages that were deleted because no filter matches them.", s.filtered.Load()},
		{"cmq_consumer_calls_total", "counter", "Calls of the handler that have ended.", s.calls.Load()},
		{"cmq_consumer_call_seconds_total", "counter", "Duration of these calls.", time.Duration(s.callNanoseconds.Load()).Seconds()},
		{"cmq_consumer_calls_running", "gauge", "Calls of the handler that are running.", s.running.Load()},
		{"cmq_consumer_receive_errors_total", "counter", "Receives that have failed.", s.receiveErrors.Load()},
		{"cmq_consumer_restarts_total", "counter", "Restarts of the handler's processes.", s.restarts.Load()},
	} {
		fmt.Fprintf(w, "# HELP %s %s\n# TYPE %[1]s %[3]s\n%[1]s{queue=%[4]q} %[5]v\n", m.name, m.help, m.kind, queue, m.value)
	}
}

// serve serves HTTP until the returned function is called, which closes the listener and all connections.
func serve(listener net.Listener, h http.Handler) (stop func()) {
	return runServer(listener, &http.Server{Handler: h})
}

// runServer is serve for a server with further settings.
func runServer(listener net.Listener, server *http.Server) (stop func()) {
	server.ReadHeaderTimeout = 10 * time.Second
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // it retries temporary failures, and ends only with the listener
	return func() {
		server.Close()
		serving.Wait()
	}
}

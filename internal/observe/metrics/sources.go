package metrics

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/cluster/peers"
	"github.com/opencmq/cmq/internal/delivery/dispatch"
	"github.com/opencmq/cmq/internal/delivery/push/service"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/cmqtcp"
	"github.com/opencmq/cmq/internal/iam/certs"
	"github.com/opencmq/cmq/internal/observe/diskspace"
	"github.com/opencmq/cmq/internal/observe/slow"
)

// Sources are the components whose counters are read.
type Sources struct {
	Self         api.NodeID
	FirstAccount string // the account whose queues have no account label
	Metadata     *controller.MetadataCache
	Replicas     *hosting.Registry
	Network      *peers.Network
	Certificates *certs.Set
	Disk         *diskspace.Watcher
	Push         *service.Service
	Mover        *dispatch.Mover
	Attendance   *dispatch.Presence // the connected agents; valid while this node leads set 0
	Slow         *slow.Recorder
	Requests     *frontend.RequestCounts
	Clock        clock.Clock

	Ready            func() bool
	HTTPConns        func() int
	TCPStats         func() cmqtcp.Stats
	OpenPolls        func() int
	SpansDropped     func() uint64
	LinesDropped     func() uint64
	EndedRelocations func(verb string, stage api.RelocationStage) uint64
}

// Exporter provides the Prometheus metrics of a node. It is safe for concurrent use.
type Exporter struct {
	cfg           Sources
	registry      *prometheus.Registry
	queueCounters queueCounters
}

// NewExporter returns an Exporter for the sources and for further collectors. It reads all sources once.
func NewExporter(s Sources, more ...prometheus.Collector) *Exporter {
	e := &Exporter{cfg: s, registry: prometheus.NewRegistry()}
	e.registry.MustRegister(newCollector(&e.cfg), newQueueCollector(e))
	e.registry.MustRegister(more...)
	return e
}

// Handler returns the handler of /metrics.
func (e *Exporter) Handler() http.Handler {
	return promhttp.HandlerFor(e.registry, promhttp.HandlerOpts{})
}

// ServeQueues serves /metrics/queues, with which operators can watch specific queues regardless of their load.
func (e *Exporter) ServeQueues(w http.ResponseWriter, r *http.Request) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(&searchCollector{e, r.URL.Query().Get("search")})
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, r)
}

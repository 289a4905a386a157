package otlp

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/httpclient"
)

// Config says what an Exporter needs.
type Config struct {
	Endpoint      string // URL of the collector; /v1/traces is added if it has no path
	Authorization string // value of the Authorization header; empty means none
	Cluster       string
	Node          api.NodeID
	Version       string                                                   // of the program
	Place         func(api.ShardID) (at api.TraceLocation, account string) // resolves a shard to names; a topic's shard has no subscription
	Logger        *slog.Logger
}

const (
	queuedSpans     = 8192
	batchSpans      = 512
	batchDelay      = 200 * time.Millisecond // how long a partial batch waits for more spans
	postTimeout     = 10 * time.Second
	shutdownTimeout = time.Second // for sending the remaining spans when the node stops
)

// Exporter makes spans and sends them.
type Exporter struct {
	cfg    Config
	client *http.Client
	queue  chan span
	locked deliveries

	failing bool // the collector did not accept all of the last batch
	warned  bool // a warning of the collector was logged
	dropped atomic.Uint64
}

// Dropped counts the spans that did not fit in the queue, or that the collector rejected or did not accept in time. It returns 0 for
// a nil Exporter.
func (e *Exporter) Dropped() uint64 {
	if e == nil {
		return 0
	}
	return e.dropped.Load()
}

// New makes an Exporter. It sends nothing before Run.
func New(cfg Config) *Exporter {
	if u, err := url.Parse(cfg.Endpoint); err == nil && len(u.Path) <= 1 {
		u.Path = "/v1/traces"
		cfg.Endpoint = u.String()
	}
	transport := httpclient.Transport(httpclient.Options{Proxy: true, IdleConnections: 2})
	return &Exporter{cfg: cfg, queue: make(chan span, queuedSpans), client: httpclient.New(transport, postTimeout)}
}

func (e *Exporter) enqueue(s span) {
	select {
	case e.queue <- s:
	default:
		e.dropped.Add(1)
	}
}

// Run sends spans until ctx ends, and then sends the remaining ones.
func (e *Exporter) Run(ctx context.Context) {
	defer e.client.CloseIdleConnections()
	posting, cancel := context.WithCancel(context.Background())
	defer cancel()
	context.AfterFunc(ctx, func() { time.AfterFunc(shutdownTimeout, cancel) })
	for ctx.Err() == nil || len(e.queue) > 0 && posting.Err() == nil {
		if batch := e.nextBatch(ctx); len(batch) > 0 {
			e.send(posting, batch)
		}
	}
}

// nextBatch waits for a span, and then up to batchDelay for more.
func (e *Exporter) nextBatch(ctx context.Context) (batch []span) {
	var over <-chan time.Time
	for len(batch) < batchSpans {
		select {
		case s := <-e.queue:
			batch = append(batch, s)
			if over == nil {
				over = time.After(batchDelay)
			}
		case <-over:
			return batch
		case <-ctx.Done():
			if len(e.queue) == 0 {
				return batch
			}
		}
	}
	return batch
}

// Numbers of OTLP's enumerations.
const (
	kindServer  = 2
	kindClient  = 3
	statusError = 2
)

type object = map[string]any

// encode writes an ExportTraceServiceRequest.
func (e *Exporter) encode(batch []span) []byte {
	spans := make([]object, len(batch))
	for i := range batch {
		spans[i] = e.object(&batch[i])
	}
	return api.Payload(object{"resourceSpans": []object{{
		"resource": object{"attributes": attributes(
			"service.name", "cmq", "service.namespace", e.cfg.Cluster, "service.instance.id", fmt.Sprint(e.cfg.Node), "service.version", e.cfg.Version,
		)},
		"scopeSpans": []object{{"scope": object{"name": "cmq"}, "spans": spans}},
	}}})
}

func (e *Exporter) object(s *span) object {
	at, account := e.cfg.Place(s.shard)
	caller := s.by.Info()
	result, pushed := s.by.PushResult()
	o := object{
		"traceId": s.trace, "parentSpanId": s.span, "spanId": fmt.Sprintf("%016x", rand.Uint64()|1), "traceState": s.state,
		"name": s.name + " " + at.Queue + at.Topic, "kind": kindServer,
		"startTimeUnixNano": strconv.FormatInt(s.begin.UnixNano(), 10), "endTimeUnixNano": strconv.FormatInt(s.end.UnixNano(), 10),
		"attributes": attributes(
			"messaging.system", "cmq", "messaging.operation.name", s.name, "messaging.operation.type", s.kind, "messaging.message.id", s.id.String(),
			"messaging.destination.name", at.Queue+at.Topic, "messaging.destination.subscription.name", at.Subscription,
			"messaging.client.id", caller.Key, "client.address", caller.Address, "cmq.account", account, "cmq.push.answer", result.Answer,
		),
	}
	if pushed {
		o["kind"] = kindClient
	}
	if pushed && !result.Accepted {
		o["status"] = object{"code": statusError, "message": result.Answer}
	}
	return o
}

// attributes takes alternating keys and values, and omits empty values.
func attributes(pairs ...string) (list []object) {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			list = append(list, object{"key": pairs[i], "value": object{"stringValue": pairs[i+1]}})
		}
	}
	return list
}

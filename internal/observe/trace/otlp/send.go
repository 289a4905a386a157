package otlp

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/httpclient"
)

const (
	// retryTime is how long a batch is retried. Later spans wait behind it, so this should cover the restart of a collector and little more.
	retryTime    = time.Minute
	firstBackoff = time.Second
	maxBackoff   = 16 * time.Second
	// maxRetryAfter bounds the pause that a collector can ask for.
	maxRetryAfter = 5 * time.Minute
	maxResponse   = 64 << 10
)

// result is the outcome of one request to the collector.
type result struct {
	err        error // not nil: the collector accepted no span
	retryable  bool
	retryAfter time.Duration

	rejected int64  // spans that the collector rejected in a successful response; OTLP forbids to send them again
	message  string // the reason for that, or a warning
}

// send delivers a batch, and counts the spans that the collector did not accept. It logs only the first of a series of failures.
func (e *Exporter) send(ctx context.Context, batch []span) {
	r := e.postWithRetries(ctx, e.encode(batch))
	dropped := min(max(r.rejected, 0), int64(len(batch)))
	if r.err != nil {
		dropped = int64(len(batch))
	}
	e.dropped.Add(uint64(dropped))
	switch log := e.cfg.Logger; {
	case dropped > 0 && e.failing:
	case r.err != nil:
		log.Warn("the collector at trace.otlp_endpoint accepts no spans; they are dropped until it does", "error", r.err)
	case dropped > 0:
		log.Warn("the collector at trace.otlp_endpoint rejected spans; they are dropped", "spans", dropped, "message", r.message)
	case e.failing:
		log.Info("the collector at trace.otlp_endpoint accepts all spans again")
	case r.message != "" && !e.warned:
		e.warned = true
		log.Warn("the collector at trace.otlp_endpoint accepts spans with a warning", "message", r.message)
	}
	e.failing = dropped > 0
}

// postWithRetries repeats a request as OTLP/HTTP prescribes: with exponential backoff and jitter, and not before Retry-After.
func (e *Exporter) postWithRetries(ctx context.Context, body []byte) result {
	start := time.Now()
	for pause := firstBackoff; ; pause = backoff.Next(pause, firstBackoff, maxBackoff) {
		r := e.post(ctx, body)
		if !r.retryable || time.Since(start) >= retryTime {
			return r
		}
		select {
		case <-time.After(max(backoff.Jitter(pause), min(r.retryAfter, maxRetryAfter))):
		case <-ctx.Done():
			return r
		}
	}
}

func (e *Exporter) post(ctx context.Context, body []byte) result {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.cfg.Endpoint, bytes.NewReader(body))
	if err != nil {
		return result{err: err}
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header["Idempotency-Key"] = nil // not sent, but lets net/http retry when a reused connection was closed
	if e.cfg.Authorization != "" {
		req.Header.Set("Authorization", e.cfg.Authorization)
	}
	resp, err := e.client.Do(req)
	if err != nil {
		return result{err: errors.Unwrap(err), retryable: true} // without the URL, which may have a token
	}
	defer resp.Body.Close()
	response, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponse)) // without a body, the status decides
	if resp.StatusCode/100 == 2 {
		return partialSuccess(response)
	}
	r := result{err: fmt.Errorf("status %d", resp.StatusCode)}
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		r.retryable, r.retryAfter = true, httpclient.RetryAfter(resp.Header, time.Now())
	}
	return r
}

// partialSuccess reads an ExportTraceServiceResponse. The JSON form of protobuf has two spellings for each field name, and writes a 64-bit
// integer as a string or as a number.
func partialSuccess(response []byte) result {
	type partial struct {
		RejectedSpans      json.Number `json:"rejectedSpans"`
		RejectedSpansSnake json.Number `json:"rejected_spans"`
		ErrorMessage       string      `json:"errorMessage"`
		ErrorMessageSnake  string      `json:"error_message"`
	}
	var r struct {
		Camel partial `json:"partialSuccess"`
		Snake partial `json:"partial_success"`
	}
	_ = json.Unmarshal(response, &r) // any other body means full success
	p := cmp.Or(r.Camel, r.Snake)
	rejected, _ := cmp.Or(p.RejectedSpans, p.RejectedSpansSnake).Int64() // 0 if the field is absent
	return result{rejected: rejected, message: fmt.Sprintf("%.300s", cmp.Or(p.ErrorMessage, p.ErrorMessageSnake))}
}

package server

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/slow"
)

// Diagnostics has the node's health checks, metrics and state.
type Diagnostics struct {
	Liveness     http.HandlerFunc // must respond when the context of the request ends
	Readiness    http.HandlerFunc
	Metrics      http.HandlerFunc
	QueueMetrics http.HandlerFunc
	Slow         *slow.Recorder
	Profiles     Profiles

	// State collects the node's state, except SlowRelocations and LostSets. A loop that does not respond before the context ends is reported as hung.
	State func(context.Context) adminapi.State
	// CheckRestart returns State.RestartProblems and State.RestartUnchecked after a new check.
	CheckRestart func(context.Context) (problems, unchecked []string)
	// CheckFiles makes all replicas check that their files exist, and reports whether all have done so.
	CheckFiles func(context.Context) bool
}

// fileCheckTimeout leaves a part of stateTimeout for collecting the state.
const fileCheckTimeout = stateTimeout - setCallTimeout

// collectState is State, after CheckFiles if checkFiles is set.
func (d *Diagnostics) collectState(ctx context.Context, checkFiles bool) adminapi.State {
	checked := false
	if checkFiles {
		checkCtx, cancel := withTimeout(ctx, fileCheckTimeout)
		defer cancel()
		checked = d.CheckFiles(checkCtx)
	}
	state := d.State(ctx)
	state.FilesChecked = checked
	return state
}

// Profiles has the handlers of net/http/pprof. This package does not import them, because that would add them to http.DefaultServeMux in
// every test that uses package cmqtest.
type Profiles struct{ Index, CPU, Symbol, Trace http.HandlerFunc }

type diagnosticsHandlers struct {
	*Node
	Diagnostics
	slowRelocations func(ctx context.Context, now time.Time) []adminapi.Relocation
	compareSettings func(ctx context.Context, table *meta.Table, forOperator bool) *adminapi.Settings
	auth            *authenticator
}

func (h *diagnosticsHandlers) serveLiveness(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := withTimeout(r.Context(), stateTimeout)
	defer cancel()
	h.Liveness(w, r.WithContext(ctx))
}

// serveState indents its response, because operators read it with curl.
func (h *diagnosticsHandlers) serveState(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := withTimeout(r.Context(), stateTimeout)
	defer cancel()
	state := h.collectState(ctx, r.URL.Query().Has(adminapi.CheckFiles))
	for _, lost := range h.Meta.Table().LostSets() {
		state.LostSets = append(state.LostSets, adminapi.LostSet(lost))
	}
	state.SlowRelocations = h.slowRelocations(ctx, state.Now)
	if r.URL.Query().Has(adminapi.CheckRestart) {
		state.RestartProblems, state.RestartUnchecked = h.CheckRestart(ctx)
	}
	w.Header().Set("Content-Type", "application/json")
	if r.URL.Query().Has(adminapi.CompareSettings) {
		// The admin address has checked the caller. The console also asks for the users of accounts.
		forOperator := adminConnOf(r) != nil || h.auth.authorizeOperator(r, nil) == nil
		state.Settings = h.compareSettings(r.Context(), h.Meta.Table(), forOperator)
	}
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	_ = encoder.Encode(state) // the client may have disconnected
}

func (h *diagnosticsHandlers) slowRequests(context.Context, url.Values) (adminapi.Slow, error) {
	record := adminapi.Slow{Node: h.ID, Threshold: inMillis(h.Slow.Threshold()), Stalls: []adminapi.Stall{}}
	for _, s := range h.Slow.Stalls() {
		stall := adminapi.Stall{Node: h.ID, Set: s.Set, Began: s.Began, Ended: s.Ended, Requests: s.Requests, Slowest: inMillis(s.Slowest())}
		for _, wait := range s.Waits {
			stall.Waits = append(stall.Waits, adminapi.Wait{For: string(wait.For), Took: inMillis(wait.Took)})
		}
		record.Stalls = append(record.Stalls, stall)
	}
	return record, nil
}

func inMillis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// programName replaces pprof.Cmdline, which would reveal the flags. Flags may contain secrets.
func programName(context.Context, url.Values) ([]byte, error) { return []byte(os.Args[0]), nil }

package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/raft/set"
)

// binding is an endpoint with its handler. body is nil for a public or diagnostic endpoint.
type binding struct {
	route adminapi.Route
	serve func(w http.ResponseWriter, r *http.Request, body []byte)
}

// bind adds an endpoint to the server. Every endpoint passes through here, so the access rule of the table cannot be bypassed.
func (s *Server) bind(b binding) {
	pattern := b.route.Pattern()
	if s.bindings[pattern] == nil {
		s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { s.dispatch(s.bindings[pattern], w, r) })
	}
	if b.route.Selector != "" {
		s.bindings[pattern] = slices.Insert(s.bindings[pattern], 0, b)
	} else {
		s.bindings[pattern] = append(s.bindings[pattern], b)
	}
}

// dispatch selects one of the endpoints that share a pattern, applies its access rule, and calls its handler.
func (s *Server) dispatch(candidates []binding, w http.ResponseWriter, r *http.Request) {
	b := candidates[slices.IndexFunc(candidates, func(b binding) bool { return b.route.Selector == "" || r.URL.Query().Has(b.route.Selector) })]
	access := s.accessOf(&b.route, r)
	if access == adminapi.Public {
		b.serve(w, r, nil)
		return
	}
	if access.IsDiagnostic() {
		if err := s.auth.authorizeDiagnostic(r, access); err != nil {
			writeError(w, err)
			return
		}
		b.serve(w, r, nil)
		return
	}
	outdated := s.auth.keyMayBeOutdated(r)
	actor, body, err := s.auth.authorize(w, r, &b.route)
	if outdated && adminapi.CodeOf(err) == adminapi.CodeForbidden {
		err = uncertainRefusal(err)
	}
	if err != nil {
		writeError(w, err)
		return
	}
	w.Header().Set(adminapi.NodeHeader, s.name) // the address for clients names the node only to authenticated callers
	b.serve(w, r.WithContext(api.WithActor(r.Context(), actor)), body)
}

// bindHTTP binds an endpoint whose handler writes the response itself.
func (s *Server) bindHTTP(route adminapi.Route, handler http.HandlerFunc) {
	s.bind(binding{route, func(w http.ResponseWriter, r *http.Request, _ []byte) { handler(w, r) }})
}

func bindGet[Response any](s *Server, e adminapi.Get[Response], handler func(context.Context, url.Values) (Response, error)) {
	s.bind(binding{e.Route, func(w http.ResponseWriter, r *http.Request, _ []byte) {
		response, err := handler(r.Context(), declaredParams(&e.Route, r))
		s.auth.auditForbidden(r.Context(), &e.Route, err)
		writeResponse(w, r, &e.Route, response, err)
	}})
}

func bindPost[Request, Response any](s *Server, e adminapi.Post[Request, Response], handler func(context.Context, *Request) (Response, error)) {
	bindPostWithQuery(s, e, func(ctx context.Context, _ url.Values, request *Request) (Response, error) {
		return handler(ctx, request)
	})
}

func bindPostWithQuery[Request, Response any](
	s *Server, e adminapi.Post[Request, Response], handler func(context.Context, url.Values, *Request) (Response, error),
) {
	s.bind(binding{e.Route, func(w http.ResponseWriter, r *http.Request, body []byte) {
		request := new(Request)
		if err := decodeRequest(body, request, e.Strict); err != nil {
			writeError(w, err)
			return
		}
		ctx, failure := api.Track(adminapi.WithWarnings(r.Context(), w.Header()))
		response, err := handler(ctx, declaredParams(&e.Route, r), request)
		s.auth.auditForbidden(r.Context(), &e.Route, err)
		for _, text := range w.Header().Values(adminapi.WarningHeader) {
			s.node.Log.Warn("an operator was warned", "warning", text)
		}
		if err != nil { // the code of the last step tells programs how to continue; the text and the effect cover all steps
			err = adminapi.Wrap(adminapi.ResponseCode(err), failure(err))
		}
		writeResponse(w, r, &e.Route, response, err)
	}})
}

// synced wraps a handler that works on the metadata. It first synchronizes the node's copy with set 0, so that the handler sees all changes
// that were acknowledged earlier. It also limits the request to callTimeout.
func synced[Request, Response any](n *Node, handler func(context.Context, Request) (Response, error)) func(context.Context, Request) (Response, error) {
	return func(ctx context.Context, request Request) (response Response, err error) {
		ctx, cancel := withTimeout(ctx, callTimeout)
		defer cancel()
		return syncedRead(n, handler)(ctx, request)
	}
}

// syncedRead is like synced, but limits only the synchronization. A handler that reads asks other sets with its own timeouts, and would
// report them as unreachable if a slow synchronization had used up its time.
func syncedRead[Request, Response any](n *Node, handler func(context.Context, Request) (Response, error)) func(context.Context, Request) (Response, error) {
	return func(ctx context.Context, request Request) (response Response, err error) {
		syncCtx, cancel := withTimeout(ctx, callTimeout)
		defer cancel()
		if err := n.Meta.Sync(syncCtx); err != nil {
			return response, withoutSiteNumber(fmt.Errorf("%w; this needs a majority of the nodes of set 0, which stores the cluster's metadata; see: "+
				"cmq cluster status", err))
		}
		response, err = handler(ctx, request)
		return response, withoutSiteNumber(err)
	}
}

// withoutSiteNumber removes the number of the error catalogue from an error about sites, because it adds nothing to the text.
func withoutSiteNumber(err error) error {
	if errors.Is(err, api.ErrSite("")) || errors.Is(err, api.ErrSiteDown) {
		failure := adminapi.Wrap(adminapi.ResponseCode(err), err)
		failure.Message = api.ErrorText(err)
		return failure
	}
	return err
}

// declaredParams returns the query parameters that the table declares. A typed handler cannot use an undocumented parameter.
func declaredParams(route *adminapi.Route, r *http.Request) url.Values {
	given, declared := r.URL.Query(), url.Values{}
	for _, p := range route.Params {
		if given.Has(p.Name) {
			declared[p.Name] = given[p.Name]
		}
	}
	return declared
}

// writeResponse writes the result of a handler. Errors of writing are ignored, because they only mean that the client has disconnected.
func writeResponse(w http.ResponseWriter, r *http.Request, route *adminapi.Route, response any, err error) {
	level := levelOfClient(r)
	if _, beginsBackup := response.(adminapi.BackupInfo); beginsBackup && level < api.FloorLevel {
		err = adminapi.Errorf(adminapi.CodeConflict, "%s", set.ErrOldBackupCommand.Phrase)
	}
	if err != nil && adminapi.ResponseCode(err) != route.NegativeResult {
		writeError(w, err)
		return
	}
	if level < api.NewestLevel {
		response = hideNewMetrics(response, func(m api.Metric) bool { return !m.AvailableAt(api.ClusterLevel(level)) })
	}
	body, isRaw := response.([]byte)
	if isRaw {
		w.Header().Set("Content-Type", route.ContentType)
	} else {
		w.Header().Set("Content-Type", "application/json")
	}
	if err != nil {
		w.Header().Set(adminapi.CodeHeader, string(route.NegativeResult))
		w.WriteHeader(route.NegativeResult.Status())
	}
	if isRaw {
		_, _ = w.Write(body)
	} else {
		_ = json.NewEncoder(w).Encode(response)
	}
}

func writeError(w http.ResponseWriter, err error) {
	code := adminapi.ResponseCode(err)
	adminapi.Wrap(code, err).SetHeaders(w.Header())
	if code == adminapi.CodeUnauthorized {
		w.Header().Set("WWW-Authenticate", `Bearer realm="cmq"`)
	}
	http.Error(w, err.Error(), code.Status())
}

// codeWriter adds adminapi.CodeHeader to the error responses that other packages write: those of http.ServeMux, pprof and the health checks.
type codeWriter struct{ http.ResponseWriter }

func (w codeWriter) WriteHeader(status int) {
	switch {
	case status < http.StatusBadRequest, w.Header().Get(adminapi.CodeHeader) != "":
	case status == http.StatusNotFound:
		w.Header().Set(adminapi.CodeHeader, string(adminapi.CodeUnknownEndpoint))
	default:
		w.Header().Set(adminapi.CodeHeader, string(adminapi.ParseError(status, nil, nil).Code))
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w codeWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

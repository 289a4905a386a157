package server

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// withAllEndpoints returns a server that also has the optional endpoints.
func withAllEndpoints() *Server {
	return New(Config{
		Node:        Node{Log: slog.New(slog.DiscardHandler)},
		Diagnostics: Diagnostics{Profiles: Profiles{Index: http.NotFound}},
		Dev:         Dev{Status: func() adminapi.DevStatus { panic("not authorized") }},
	})
}

func TestOnlyATestServerHasTheEndpointsOfTests(t *testing.T) {
	s, found := New(Config{}), 0
	for _, route := range adminapi.Routes() {
		if route.InMemory {
			found++
			w := httptest.NewRecorder()
			s.ServeHTTP(w, httptest.NewRequest(route.Method, route.Path, strings.NewReader("{}")))
			require.EqualValues(t, adminapi.CodeUnknownEndpoint, w.Header().Get(adminapi.CodeHeader), route.Path)
		}
	}
	require.Equal(t, 5, found)
}

func TestPublicEndpointsOfTestsOpenNoOtherEndpoint(t *testing.T) {
	status := func() adminapi.DevStatus { return adminapi.DevStatus{} }
	s := New(Config{Node: Node{Log: slog.New(slog.DiscardHandler)}, Dev: Dev{Public: true, Status: status}})
	for path, want := range map[string]int{adminapi.GetDevStatus.Path: http.StatusOK, adminapi.ListKeys.Path: http.StatusForbidden} {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		require.Equal(t, want, w.Code, path)
	}
}

func TestEveryEndpointHasAHandler(t *testing.T) {
	s := withAllEndpoints()
	var bound []adminapi.Route
	for _, list := range s.bindings {
		for _, b := range list {
			bound = append(bound, b.route)
		}
		require.Empty(t, list[len(list)-1].route.Selector, "one endpoint of each pattern serves the requests without a selector")
	}
	require.ElementsMatch(t, adminapi.Routes(), bound)
}

// The handlers of this server would panic, so the test also shows that none of them runs.
func TestOperatorEndpointsRejectUnsignedRemoteRequests(t *testing.T) {
	s := withAllEndpoints()
	for _, route := range adminapi.Routes() {
		if route.Access == adminapi.Public || route.Access.IsDiagnostic() {
			require.Equal(t, http.MethodGet, route.Method, route.Path)
			continue
		}
		require.False(t, route.Relayed, route.Path)
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(route.Method, route.Path+"?"+route.Selector, strings.NewReader("{}")))
		require.Equal(t, http.StatusForbidden, w.Code, route.Pattern())
		require.EqualValues(t, adminapi.CodeForbidden, w.Header().Get(adminapi.CodeHeader))
	}
}

func TestErrorResponsesHaveACodeAndTheReleasedBody(t *testing.T) {
	s := New(Config{Diagnostics: Diagnostics{Readiness: func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "[!] disk", http.StatusServiceUnavailable)
	}}})
	for _, row := range []struct {
		method, target string
		code           adminapi.Code
		body           string
	}{
		{http.MethodGet, "/cluster/unknown", adminapi.CodeUnknownEndpoint, "404 page not found"},
		{http.MethodPut, "/cluster/keys", adminapi.CodeMethodNotAllowed, "Method Not Allowed"},
		{http.MethodGet, "/readyz", adminapi.CodeUnavailable, "[!] disk"},
		{http.MethodGet, "/cluster/can-stop", adminapi.CodeInvalidRequest, "the parameter node must be the number of a node, as in /cluster/can-stop?node=1"},
	} {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(row.method, row.target, nil))
		require.Equal(t, row.code.Status(), w.Code, row.target)
		require.EqualValues(t, row.code, w.Header().Get(adminapi.CodeHeader))
		require.Equal(t, row.body+"\n", w.Body.String())
	}
}

func TestNegativeResultKeepsItsJSONBody(t *testing.T) {
	w := httptest.NewRecorder()
	writeResponse(w, httptest.NewRequest(http.MethodPost, "/", nil), &adminapi.FinalizeUpgrade.Route, adminapi.Levels{Waits: []string{"node 2"}}, adminapi.Errorf(adminapi.CodeUpgradeBlocked, "node 2"))
	require.Equal(t, http.StatusConflict, w.Code)
	require.Contains(t, w.Body.String(), `"waits":["node 2"]`)
}

func TestHandlersSeeOnlyDeclaredParameters(t *testing.T) {
	r := httptest.NewRequest(http.MethodGet, "/?set=1&set=2&other=3", nil)
	require.Equal(t, url.Values{"set": {"1", "2"}}, declaredParams(&adminapi.PlanEvacuation.Route, r))
}

func TestSiteErrorsHaveNoNumber(t *testing.T) {
	err := withoutSiteNumber(fmt.Errorf("at b: %w", api.ErrSite("no")))
	require.EqualError(t, err, "at b: no")
	require.Equal(t, adminapi.CodeConflict, adminapi.ResponseCode(err))
}

// The bytes of a copy are counted at the node that leads the source set.
func TestRelocationGetsTheCopyProgress(t *testing.T) {
	h := &placementHandlers{&Node{ID: 2}, Placement{CopiedBytes: func() map[api.QueueID]uint64 { return map[api.QueueID]uint64{7: 120} }}}
	r := &adminapi.Relocation{ID: 7, Method: api.Copying.String(), From: []adminapi.Shard{{Leader: 2}}}
	h.addCopied(t.Context(), r)
	require.EqualValues(t, 120, r.Copied)
}

//go:build integration

package cli_test

import (
	"maps"
	"net/http"
	"net/http/httptest"
)

// serveBuffered starts a server that sends each response only after the handler has returned. Under httptest, a front
// end cannot ask the connection whether a response has arrived. If a command read its messages and disconnected while
// the handler still ran, the handler would release them.
func serveBuffered(handler http.Handler) *httptest.Server {
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, r)
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = response.Body.WriteTo(w) // the client may be gone
	}))
}

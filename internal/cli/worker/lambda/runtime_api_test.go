package lambda

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const routes = "http://127.0.0.1:9001/2018-06-01/runtime/"

func serveRequest(h http.Handler, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestIncompleteResponseIsAFailure(t *testing.T) {
	details := base64.StdEncoding.EncodeToString([]byte(`{"errorType":"Broken","errorMessage":"half way"}`))
	for want, row := range map[string]struct {
		body    io.Reader
		trailer http.Header
	}{
		"Broken: half way":        {strings.NewReader(""), http.Header{errorTypeHeader: {"x"}, "Lambda-Runtime-Function-Error-Body": {details}}},
		"is incomplete":           {iotest.ErrReader(io.ErrUnexpectedEOF), nil},
		"more than 6291456 bytes": {strings.NewReader(strings.Repeat(" ", MaxPayloadBytes+1)), nil},
	} {
		r := httptest.NewRequest(http.MethodPost, routes, row.body)
		r.Trailer = row.trailer
		require.ErrorContains(t, readResponse(r).err, want)
	}
}

func TestLateResponseIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := NewAPI("arn", nil)
		require.False(t, api.HasRuntime())
		h, ids := api.Handler(nil), make(chan string, 2)
		next := func() {
			ids <- serveRequest(h, httptest.NewRequest(http.MethodGet, routes+"invocation/next", nil)).Header().Get("Lambda-Runtime-Aws-Request-Id")
		}
		invoke := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			runtime := api.Await(ctx)
			defer runtime.Release()
			_, err := runtime.Invoke(ctx, []byte("{}"))
			return err
		}
		go next()
		require.ErrorIs(t, invoke(), context.DeadlineExceeded)
		status := make(chan int, 1)
		go func() {
			late := <-ids
			next()
			status <- serveRequest(h, httptest.NewRequest(http.MethodPost, routes+"invocation/"+late+"/response", nil)).Code
		}()
		require.ErrorIs(t, invoke(), context.DeadlineExceeded)
		require.Equal(t, http.StatusAccepted, <-status)
		require.True(t, api.HasRuntime())
		<-time.After(reconnectTime)
		require.False(t, api.HasRuntime())
	})
}

func TestRuntimeThatDisconnectsIsNotInvoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := NewAPI("arn", nil)
		ctx, disconnect := context.WithCancel(t.Context())
		go serveRequest(api.Handler(nil), httptest.NewRequestWithContext(ctx, http.MethodGet, routes+"invocation/next", nil))
		api.Await(ctx).Release()
		runtime := api.Await(ctx)
		disconnect()
		synctest.Wait()
		_, err := runtime.Invoke(t.Context(), nil)
		require.ErrorIs(t, err, ErrRuntimeGone)
	})
}

func TestInitErrorIsReportedUnlessFromAWebPage(t *testing.T) {
	var reported error
	h := NewAPI("arn", func(err error) { reported = errors.Join(reported, err) }).Handler(nil)
	for text, change := range map[string]func(*http.Request){
		"no module": func(*http.Request) {},
		"rebinding": func(r *http.Request) { r.Host = "example.com:9001" },
		"image":     func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") },
	} {
		r := httptest.NewRequest(http.MethodPost, routes+"init/error", strings.NewReader(text))
		change(r)
		serveRequest(h, r)
	}
	require.EqualError(t, reported, "error: no module")
}

// slowConnection is a response that reaches the runtime only when its channel is closed.
type slowConnection struct {
	*httptest.ResponseRecorder
	delivered chan struct{}
}

func (c slowConnection) Flush() { <-c.delivered }

func TestInvocationEndsAfterItsResultIsAccepted(t *testing.T) {
	for _, route := range []string{"/response", "/error"} {
		synctest.Test(t, func(t *testing.T) {
			api := NewAPI("arn", nil)
			h := api.Handler(nil)
			w := slowConnection{httptest.NewRecorder(), make(chan struct{})}
			go func() {
				event := serveRequest(h, httptest.NewRequest(http.MethodGet, routes+"invocation/next", nil))
				id := event.Header().Get("Lambda-Runtime-Aws-Request-Id")
				h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, routes+"invocation/"+id+route, nil))
			}()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			ended := make(chan error, 1)
			go func() { _, err := api.Await(ctx).Invoke(ctx, []byte("{}")); ended <- err }()
			synctest.Wait()
			endedEarly := len(ended) > 0
			close(w.delivered)
			require.Equal(t, route == "/error", <-ended != nil)
			require.False(t, endedEarly, "a stopping command would close the connection")
		})
	}
}

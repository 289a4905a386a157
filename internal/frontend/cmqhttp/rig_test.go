package cmqhttp

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/test/manualclock"
)

const (
	testID     = "AKIDtest"
	testSecret = "secret"
	testHost   = "127.0.0.1:7670"
)

// rig is a Server with an in-memory backend and a manual clock that starts at Unix time 1700000000.
type rig struct {
	t      testing.TB
	clock  *manualclock.Clock
	fake   *frontendtest.Backend
	server *Server

	numbers frontendtest.Numbers
}

func newRig(t testing.TB, change ...func(*Config)) *rig {
	c := manualclock.New(time.Unix(1700000000, 0))
	r := &rig{t: t, clock: c, fake: frontendtest.New(t, c)}
	config := Config{
		Backend: frontend.NewBackend(r.fake),
		Keys: frontendtest.Keys{
			testID:    {ID: testID, Secret: testSecret, Owner: "alice", Enabled: true},
			"AKIDbob": {ID: "AKIDbob", Secret: testSecret, Owner: "bob", Enabled: true},
			"AKIDoff": {ID: "AKIDoff", Secret: testSecret, Owner: "carol"},
		},
		Protocols: []api.Protocol{api.ProtocolQueue, api.ProtocolHTTP, api.ProtocolMail, api.ProtocolSMS, api.ProtocolFunction},
		Clock:     c.Now,
		Window:    auth.DefaultWindow,
		Logger:    slog.New(slog.NewTextHandler(io.Discard, nil)),
	}
	for _, f := range change {
		f(&config)
	}
	r.server = New(config)
	return r
}

// limit replaces the backend with a new one that has other limits.
func (r *rig) limit(change func(*api.Limits)) {
	r.fake = frontendtest.New(r.t, r.clock, change)
	r.server.config.Backend = frontend.NewBackend(r.fake)
}

// fields builds the parameters of one request. A repeated name replaces the earlier value, and empty items are skipped.
func fields(items ...string) url.Values {
	v := make(url.Values)
	for _, item := range items {
		if name, value, _ := strings.Cut(item, "="); name != "" {
			v.Set(name, value)
		}
	}
	return v
}

// sign adds the missing parameters of a request signed with the test key.
func sign(method, host, path string, v url.Values) url.Values {
	for name, value := range map[string]string{"Timestamp": "1700000000", "Nonce": "1", "SecretId": testID} {
		if !v.Has(name) {
			v.Set(name, value)
		}
	}
	r := &auth.Request{Method: method, Host: host, Path: path}
	for name := range v {
		r.Params = append(r.Params, auth.Param{Name: []byte(name), Value: []byte(v.Get(name))})
	}
	auth.Sort(r.Params)
	v.Set("Signature", auth.Sign(r, testSecret, v.Get("SignatureMethod") == "HmacSHA256"))
	return v
}

var requestID = regexp.MustCompile(`"requestId":"[0-9]+"`)

// serve checks the properties that every response has, and returns the body with the request id replaced by 1 and with short message
// numbers.
func (r *rig) serve(request *http.Request) string {
	r.t.Helper()
	recorder := httptest.NewRecorder()
	r.server.ServeHTTP(recorder, request)
	if recorder.Code != 200 || recorder.Header().Get("Content-Type") != "application/json; charset=utf-8" {
		r.t.Errorf("status %d, header %v", recorder.Code, recorder.Header())
	}
	return r.numbers.Hide(requestID.ReplaceAllString(recorder.Body.String(), `"requestId":"1"`))
}

// do sends a signed POST of the items, which may use the short message numbers that serve returns.
func (r *rig) do(action string, items ...string) string {
	r.t.Helper()
	items = append([]string{"Action=" + action}, items...)
	for i, item := range items {
		items[i] = r.numbers.Show(item)
	}
	return r.post(sign("POST", testHost, "/", fields(items...)).Encode())
}

func (r *rig) post(body string) string {
	r.t.Helper()
	request := httptest.NewRequest("POST", "/", strings.NewReader(body))
	request.Host = testHost
	return r.serve(request)
}

func (r *rig) want(got, want string) {
	r.t.Helper()
	if got != want {
		r.t.Errorf("\n got %s\nwant %s", got, want)
	}
}

// ok performs an action and checks only that it succeeds.
func (r *rig) ok(action string, items ...string) string {
	r.t.Helper()
	answer := r.do(action, items...)
	if !strings.HasPrefix(answer, `{"code":0,`) {
		r.t.Fatalf("%s %v: %s", action, items, answer)
	}
	return answer
}

// refusal returns the expected response for an error.
func refusal(code, message string) string {
	return `{"code":` + code + `,"message":"` + message + `","requestId":"1"}`
}

const success = `{"code":0,"message":"","requestId":"1"}`

// field extracts the string value of a member from a response.
func field(t testing.TB, answer, name string) string {
	t.Helper()
	_, after, found := strings.Cut(answer, `"`+name+`":"`)
	value, _, closed := strings.Cut(after, `"`)
	if !found || !closed {
		t.Fatalf("no %s in %s", name, answer)
	}
	return value
}

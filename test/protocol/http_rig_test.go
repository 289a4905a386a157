package protocol

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// httpRig is a client of CMQ's HTTP API.
type httpRig struct {
	*server
	keys map[string]adminapi.Key // by the name that a test gives as SecretId
}

func withHTTP(t *testing.T, test func(*testing.T, *httpRig)) {
	onEachDeployment(t, func(s *server) { test(s.t, s.cmq()) })
}

// cmq returns a client of CMQ's HTTP API.
func (s *server) cmq() *httpRig { return &httpRig{server: s} }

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

// sign adds the missing parameters of a signed request. It uses the key of account 1, unless SecretId names one of r.keys.
func (r *httpRig) sign(method string, v url.Values) url.Values {
	secret := r.root.Secret
	if key, named := r.keys[v.Get("SecretId")]; named {
		v.Set("SecretId", key.ID)
		secret = key.Secret
	}
	for name, value := range map[string]string{"Timestamp": fmt.Sprint(time.Now().Unix()), "Nonce": "1", "SecretId": r.root.ID} {
		if !v.Has(name) {
			v.Set(name, value)
		}
	}
	request := &auth.Request{Method: method, Host: r.host, Path: "/"}
	for name := range v {
		request.Params = append(request.Params, auth.Param{Name: []byte(name), Value: []byte(v.Get(name))})
	}
	auth.Sort(request.Params)
	v.Set("Signature", auth.Sign(request, secret, false))
	return v
}

func (r *httpRig) request(method, target, body string) *http.Request {
	request, err := http.NewRequest(method, "http://"+r.host+target, strings.NewReader(body))
	require.NoError(r.t, err)
	return request
}

var requestID = regexp.MustCompile(`"requestId":"[0-9]+"`)

// send checks the properties that every response has, and returns the body with the request id replaced by 1 and with short message
// numbers.
func (r *httpRig) send(request *http.Request) string {
	r.t.Helper()
	response, err := r.client.Do(request)
	require.NoError(r.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(r.t, err)
	require.Equal(r.t, http.StatusOK, response.StatusCode, string(body))
	require.Equal(r.t, "application/json; charset=utf-8", response.Header.Get("Content-Type"))
	return r.numbers.Hide(requestID.ReplaceAllString(string(body), `"requestId":"1"`))
}

func (r *httpRig) post(body string) string {
	r.t.Helper()
	return r.send(r.request("POST", "/", body))
}

// do sends a signed POST of the items, which may use the short message numbers that send returns.
func (r *httpRig) do(action string, items ...string) string {
	r.t.Helper()
	items = append([]string{"Action=" + action}, items...)
	for i, item := range items {
		items[i] = r.numbers.Show(item)
	}
	return r.post(r.sign("POST", fields(items...)).Encode())
}

// ok performs an action and checks only that it succeeds.
func (r *httpRig) ok(action string, items ...string) string {
	r.t.Helper()
	answer := r.do(action, items...)
	if !strings.HasPrefix(answer, `{"code":0,`) {
		r.t.Fatalf("%s %v: %s", action, items, answer)
	}
	return answer
}

// refuses performs an action that must fail with an error.
func (r *httpRig) refuses(want *api.Error, action string, items ...string) {
	r.t.Helper()
	require.Contains(r.t, r.do(action, items...), fmt.Sprintf(`"message":"(%d)`, want.Module))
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

// numberedItems are n entries of a list parameter.
func numberedItems(name string, n int) (items []string) {
	for i := range n {
		items = append(items, fmt.Sprintf("%s.%d=x", name, i+1))
	}
	return items
}

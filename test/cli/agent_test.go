//go:build integration

package cli_test

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// TestAgentUsage checks that usage errors are reported before the agent starts.
func TestAgentUsage(t *testing.T) {
	url := newHTTPServer(t)
	for name, row := range map[string]struct {
		args []string
		code int
		says string
	}{
		"no name":         {[]string{"agent", "--push-allow", "10.0.0.0/8"}, exit.Usage, "name is missing"},
		"a wrong name":    {[]string{"agent", "--name", "a.b", "--push-allow", "10.0.0.0/8"}, exit.Usage, `name "a.b" is not a valid name`},
		"nothing allowed": {[]string{"agent", "--name", "plant"}, exit.Usage, "push.allow is empty"},
		"only TCP": {[]string{"agent", "--name", "plant", "--push-allow", "10.0.0.0/8", "--endpoint", "tcp://127.0.0.1:1"}, exit.Usage,
			"an agent needs an HTTP endpoint"},
		"a wrong URL":  {[]string{"agent", "--name", "plant", "--push-allow", "10.0.0.0/8", "--endpoint", "ftp://127.0.0.1:1"}, exit.Usage, "is not of the form"},
		"an argument":  {[]string{"agent", "plant"}, exit.Usage, `unexpected argument "plant"`},
		"unknown flag": {[]string{"agent", "--alow", "x"}, exit.Usage, "unknown flag"},
		"a wrong key": {[]string{"agent", "--name", "plant", "--push-allow", "10.0.0.0/8", "--secret-key", "wrong"}, exit.Failure,
			"the secret key does not belong to the secret id"},
		"an unknown key": {[]string{"agent", "--name", "plant", "--push-allow", "10.0.0.0/8", "--secret-id", "AKIDwrong"}, exit.Failure,
			"this cluster has no key with that secret id; the id comes from the agent's configuration"},
		"for a queue":    {[]string{"subscription", "create", "news", "s", "--queue", "q", "--agent", "plant"}, exit.Usage, "the cluster makes the other deliveries itself"},
		"a subscription": {[]string{"subscription", "create", "news", "s", "--http", "http://10.0.0.7/", "--agent", "a b"}, exit.Failure, "agent"},
	} {
		t.Run(name, func(t *testing.T) {
			code, _, errs := call(t, url, "", row.args...)
			require.Equal(t, row.code, code, errs)
			require.Contains(t, errs, row.says)
		})
	}
	require.Equal(t, "configuration is valid\n", mustRun(t, url, "agent", "--name", "plant", "--push-allow", "10.0.0.0/8", "--check-config"))
}

// syncBuffer is a buffer that several goroutines can write to, like standard error.
type syncBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *syncBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *syncBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// TestAgentDelivers runs an agent from the creation of a subscription to the stop signal.
func TestAgentDelivers(t *testing.T) {
	url := newHTTPServer(t)
	got := make(chan string, 1)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- string(body)
	}))
	defer endpoint.Close()
	mustRun(t, url, "topic", "create", "news")
	mustRun(t, url, "subscription", "create", "news", "s", "--http", endpoint.URL, "--agent", "plant", "--format", "simplified")
	require.Contains(t, collapseSpaces(mustRun(t, url, "subscription", "show", "news", "s")), "agent plant (no agent is connected, so messages wait)")
	mustRun(t, url, "topic", "publish", "news", "hello")

	var out, errs syncBuffer
	a := &app.App{Stdout: &out, Stderr: &errs, Exit: func(int) { t.Error("ended at once") },
		Environ: []string{"HOME=" + t.TempDir(), "CMQ_ENDPOINT=" + url, "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b", "CMQ_PUSH_ALLOW=127.0.0.1",
			"CMQ_AGENT_NAME=plant"}}
	code := make(chan int)
	go func() { code <- cli.Run(t.Context(), a, cli.StartNode, []string{"agent", "--log-format", "json"}) }()
	require.Equal(t, "hello", <-got)
	require.Contains(t, collapseSpaces(mustRun(t, url, "subscription", "show", "news", "s")), "agent plant (1 connected)")
	self, err := os.FindProcess(os.Getpid())
	require.NoError(t, err)
	require.NoError(t, self.Signal(syscall.SIGTERM))
	require.Equal(t, exit.OK, <-code)
	require.Contains(t, errs.String(), `"msg":"stopped","agent":"plant","delivered":1,"failed":0`)
	require.Contains(t, collapseSpaces(mustRun(t, url, "subscription", "show", "news", "s")), "undelivered 0")
	require.Contains(t, mustRun(t, url, "subscription", "show", "news", "s", "-o", "json"), `"agents": 0`)
}

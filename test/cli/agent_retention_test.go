//go:build integration

package cli_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
)

func TestAgentRetriesAMessageThatWaitedForAWeekend(t *testing.T) {
	t.Parallel()
	var attempts atomic.Int64
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if attempts.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer endpoint.Close()
	server, home := cmqtest.Start(t), t.TempDir()
	ctx, stop := context.WithCancel(t.Context())
	var agent sync.WaitGroup
	defer agent.Wait()
	defer stop()
	run := func(line string) int {
		a := &app.App{Stdout: io.Discard, Stderr: t.Output(), Environ: append(server.Env(), "HOME="+home)}
		return cli.Run(ctx, a, cli.StartNode, strings.Fields(line))
	}
	require.Zero(t, run("topic create t"))
	require.Zero(t, run("subscription create t s --agent plant --http "+endpoint.URL))
	require.Zero(t, run("topic publish t a"))
	server.Advance(63 * time.Hour)
	agent.Go(func() { run("agent --name plant --push-allow 127.0.0.0/8") })
	require.Eventually(t, func() bool { return attempts.Load() > 1 }, time.Minute, 20*time.Millisecond)
}

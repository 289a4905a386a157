//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/seed"
	"github.com/opencmq/cmq/test/support/subprocess"
)

// killingProxy forwards requests, and kills the client during one of them.
type killingProxy struct {
	to      http.Handler
	started chan struct{} // closed when victim is set
	victim  *os.Process
	left    atomic.Int64 // requests until the kill
	moment  int          // 0: before the service gets it, 1: between request and answer, 2: with the answer
	stopped chan struct{}
}

func (d *killingProxy) kill() {
	<-d.started
	_ = d.victim.Kill() // it may have ended
}

func (d *killingProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	last := d.left.Add(-1) == 0
	kill := func() {
		d.kill()
		<-d.stopped
	}
	switch {
	case last && d.moment == 0:
		kill()
	case last && d.moment == 1:
		d.to.ServeHTTP(httptest.NewRecorder(), r)
		kill()
	default:
		d.to.ServeHTTP(w, r)
		if last {
			_ = http.NewResponseController(w).Flush()
			d.kill()
		}
	}
}

// A command that sends a file is killed repeatedly: before a request, between a request and its response, and while it saves its
// progress. In the end each line must be in the queue once, in the order of the file.
func TestFileSentByACommandThatIsKilled(t *testing.T) {
	t.Parallel()
	lines := cluster.Size(t, "CMQ_E2E_LINES", 6000)
	c := start(t, cluster.Options{Nodes: 1})
	c.CreateQueueWith(t.Context(), "orders", client.Settings{VisibilityTimeout: new(time.Hour)})
	node, err := url.Parse("http://" + c.Nodes[0].HTTP)
	require.NoError(t, err)

	var file strings.Builder
	var want []string
	file.WriteString("body\n")
	for i := range lines {
		body := fmt.Sprintf("order %d%s", i, strings.Repeat(".", i%7*i%900))
		want = append(want, body)
		file.WriteString(body + "\n")
	}
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "orders.csv"), []byte(file.String()), 0o600))

	random := rand.New(rand.NewPCG(seed.First(t), 0))
	kills := 0
	for done := false; !done; {
		d := &killingProxy{to: httputil.NewSingleHostReverseProxy(node), moment: random.IntN(3), started: make(chan struct{}), stopped: make(chan struct{})}
		d.left.Store(1 + random.Int64N(6))
		proxy := httptest.NewUnstartedServer(d)
		cmd := exec.Command(binary, "send", "orders", "--csv", "--file", "orders.csv", "--resume")
		proxy.Start()
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "CMQ_ENDPOINT="+proxy.URL, "CMQ_SECRET_ID="+cluster.SecretID, "CMQ_SECRET_KEY="+cluster.SecretKey)
		var said strings.Builder
		cmd.Stderr = &said
		require.NoError(t, subprocess.Start(cmd))
		d.victim = cmd.Process
		close(d.started)
		err := cmd.Wait()
		close(d.stopped)
		proxy.Close()
		done = err == nil
		if !done {
			require.Equal(t, -1, cmd.ProcessState.ExitCode(), "killed, and not refused: %s", &said)
			kills++
		}
	}
	t.Logf("%d kills", kills)
	require.Greater(t, kills, lines/client.MaxWide/6, "it was killed often")

	var got []string
	q := c.Client(0, false, longTimeout).Queue("orders")
	for {
		messages, err := q.BatchReceive(t.Context(), client.MaxBatch, 0)
		if errors.Is(err, client.ErrNoMessage) {
			break
		}
		require.NoError(t, err)
		handles := make([]string, len(messages))
		for i, m := range messages {
			got, handles[i] = append(got, m.Body), m.Handle
		}
		require.NoError(t, q.BatchDelete(t.Context(), handles))
	}
	require.Equal(t, want, got, "%d kills", kills)
}

//go:build integration

package aws

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
)

const (
	// testdata is relative to the root of the repository, which build makes the working directory.
	testdata = "test/aws/testdata"

	// commandTimeout limits a command. The slowest is tofu destroy, which polls each deleted queue for minutes.
	commandTimeout = 10 * time.Minute
	// waitTimeout limits the wait for an event, including the start of an interpreter on a busy machine.
	waitTimeout = 2 * time.Minute
)

// build changes to the root of the repository, because cmq is built in its own module, and returns the path of the binary.
func build(t *testing.T) string {
	t.Chdir("../..")
	binary, err := cluster.Build(t.TempDir())
	require.NoError(t, err)
	return binary
}

const clusterConfig = "storage: {segment_bytes: 4MiB}"

func startCluster(t *testing.T, binary string) *cluster.Cluster {
	return cluster.Start(t, cluster.Options{Binary: binary, Config: clusterConfig})
}

// shell runs the commands of a user in a temporary directory. The commands inherit no environment variables and have their own home directory,
// so they cannot find the AWS configuration or the keys of the developer.
type shell struct {
	t   *testing.T
	dir string
	env []string
}

// newShell returns a shell whose clients connect to the HTTP address addr. The programs in prefix/bin come first in its PATH.
func newShell(t *testing.T, addr, prefix string) *shell {
	s := newShellWithoutEndpoint(t, prefix)
	s.env = append(s.env, "AWS_ENDPOINT_URL=http://"+addr, "AWS_REGION=us-east-1", "AWS_DEFAULT_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID="+cluster.SecretID, "AWS_SECRET_ACCESS_KEY="+cluster.SecretKey)
	return s
}

// newShellWithoutEndpoint returns a shell for programs that set their endpoint, region and key themselves.
func newShellWithoutEndpoint(t *testing.T, prefix string) *shell {
	// cmq's endpoint is plain HTTP, and Amazon's endpoints are HTTPS. A client that ignores the endpoint therefore connects to this proxy.
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("the client tried to connect to %s instead of cmq", r.Host)
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(proxy.Close)
	dir := t.TempDir()
	return &shell{t: t, dir: dir, env: []string{
		"PATH=" + filepath.Join(prefix, "bin") + ":/usr/bin:/bin", "HOME=" + dir, "LC_ALL=C.UTF-8",
		"AWS_EC2_METADATA_DISABLED=true", "https_proxy=" + proxy.URL,
	}}
}

// write creates a file in the shell's directory.
func (s *shell) write(name, text string) {
	require.NoError(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

// copy copies the files of a directory below testdata into the shell's directory.
func (s *shell) copy(dir string) {
	require.NoError(s.t, os.CopyFS(s.dir, os.DirFS(filepath.Join(testdata, dir))))
}

// command prepares a script that stops at its first failing command. When ctx ends, the script and its child processes are killed.
func (s *shell) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = s.dir, s.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// run runs a script that must succeed, and returns its standard output without surrounding white space.
func (s *shell) run(script string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), commandTimeout)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := s.command(ctx, script)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	require.NoError(s.t, cmd.Run(), "%s\n%s%s", script, &stdout, &stderr)
	return strings.TrimSpace(stdout.String())
}

// process is a script that runs in the background.
type process struct {
	script string
	log    string        // path of the file with its standard output and standard error
	exited chan struct{} // closed when it has ended
	err    error         // its result, valid once exited is closed
	kill   func()        // kills it and waits for it to end
}

// start starts a script in the background. The script is killed when the test ends.
func (s *shell) start(script string) *process {
	log, err := os.CreateTemp(s.dir, "*.log")
	require.NoError(s.t, err)
	defer log.Close()
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{script: strings.TrimSpace(script), log: log.Name(), exited: make(chan struct{})}
	p.kill = func() {
		cancel()
		<-p.exited
	}
	cmd := s.command(ctx, script)
	cmd.Stdout, cmd.Stderr = log, log
	require.NoError(s.t, cmd.Start())
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	s.t.Cleanup(func() {
		p.kill()
		if s.t.Failed() {
			output := p.output()
			s.t.Logf("the output of %q ends with:\n%s", p.script, output[max(0, len(output)-6000):])
		}
	})
	return p
}

func (p *process) output() string {
	output, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	return string(output)
}

// failure returns an error if the process has ended with an error.
func (p *process) failure() error {
	select {
	case <-p.exited:
		if p.err != nil {
			return fmt.Errorf("%q failed: %w", p.script, p.err)
		}
	default:
	}
	return nil
}

// awaitOutput waits until the process has printed text.
func (p *process) awaitOutput(text string) error {
	return cluster.Eventually(waitTimeout, func() error {
		if err := p.failure(); err != nil {
			return cluster.Final(err)
		}
		if !strings.Contains(p.output(), text) {
			return fmt.Errorf("%q has not printed %q", p.script, text)
		}
		return nil
	})
}

// requireEmpty waits until a queue has no visible, in-flight or delayed message. It asks through CMQ's API, independently of the tested client.
func requireEmpty(t *testing.T, c *cluster.Cluster, name string) {
	t.Helper()
	queue := c.Client(0, true).Queue(name)
	require.NoError(t, cluster.Eventually(waitTimeout, func() error {
		a, err := queue.Attributes(t.Context())
		if err != nil {
			return err
		}
		if a.ActiveMsgNum+a.InactiveMsgNum+a.DelayMsgNum > 0 {
			return fmt.Errorf("queue %s has %d visible, %d in-flight and %d delayed messages", name, a.ActiveMsgNum, a.InactiveMsgNum, a.DelayMsgNum)
		}
		return nil
	}))
}

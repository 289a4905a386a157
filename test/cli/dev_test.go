//go:build integration

package cli_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/node/config"
)

// devRun is one run of cmq dev with fake nodes. It collects the output, and calls onReady after "Ctrl-C stops it".
type devRun struct {
	start   servercmd.NodeStarter
	app     *app.App
	out     bytes.Buffer
	errs    bytes.Buffer
	nodes   []*fakeNode
	onReady func(*devRun)
	cancel  func()                      // stops cmq dev without a signal, which would also stop the commands of parallel tests
	problem string                      // what the nodes' KeyProblem returns
	stop    func(context.Context) error // the Stop function of each node; if nil, Stop succeeds at once
}

func (r *devRun) Write(p []byte) (int, error) {
	n, err := r.out.Write(p)
	if strings.Contains(string(p), "Ctrl-C stops it") {
		r.onReady(r)
	}
	return n, err
}

func runDev(t *testing.T, onReady func(*devRun), args ...string) (int, *devRun) {
	t.Helper()
	return runDevWith(t, func(*devRun) {}, onReady, args...)
}

func runDevWith(t *testing.T, change, onReady func(*devRun), args ...string) (int, *devRun) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := &devRun{onReady: onReady, cancel: cancel}
	r.app = &app.App{Stdout: r, Stderr: &r.errs, Environ: []string{"HOME=/nowhere"}, Exit: func(int) {}}
	var mu sync.Mutex
	r.start = func(_ context.Context, o servercmd.NodeOptions) (servercmd.Process, error) {
		mu.Lock()
		defer mu.Unlock()
		n := &fakeNode{options: o, failed: make(chan struct{}), problem: r.problem, stop: r.stop}
		r.nodes = append(r.nodes, n)
		slices.SortFunc(r.nodes, func(a, b *fakeNode) int { return int(a.options.Config.Node.ID) - int(b.options.Config.Node.ID) })
		return n, nil
	}
	change(r)
	free := strings.Fields("dev --http-addr 127.0.0.1:0 --tcp-addr 127.0.0.1:0 --peer-addr 127.0.0.1:0 --admin-addr 127.0.0.1:0")
	return cli.Run(ctx, r.app, r.start, append(free, args...)), r
}

// sendInterrupt sends SIGINT to this process. The command under test must be handling the signal at that time.
func sendInterrupt(t *testing.T) { signalSelf(t, os.Interrupt) }

// signalSelf returns when the signal has been delivered. A signal that is still pending would hit the next test. The signal reaches every
// command that runs in this process, so a test that sends signals must not call t.Parallel.
func signalSelf(t *testing.T, s os.Signal) {
	delivered := make(chan os.Signal, 1)
	if signal.Ignored(s) {
		close(delivered)
	} else {
		signal.Notify(delivered, s)
		defer signal.Stop(delivered)
	}
	self, err := os.FindProcess(os.Getpid())
	require.NoError(t, err)
	require.NoError(t, self.Signal(s))
	<-delivered
}

func TestDevWritesPortsAndKeepsItsKey(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "d")
	var first []servercmd.NodeAddrs
	code, r := runDev(t, func(r *devRun) {
		data, err := os.ReadFile(filepath.Join(dir, "ports.json"))
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(data, &first))
		sendInterrupt(t)
	}, "--nodes", "3", "--data-dir", dir, "--curl")
	require.Equal(t, exit.OK, code, r.errs.String())
	require.Len(t, first, 3)
	require.Len(t, r.nodes, 3)
	for i, p := range first {
		require.EqualValues(t, i+1, p.Node)
		o := r.nodes[i].options
		require.Equal(t, o.Listeners.HTTP.Addr().String(), p.HTTP)
		require.Equal(t, o.Listeners.Admin.Addr().String(), p.Admin)
		require.Equal(t, filepath.Join(dir, "node"+string(rune('1'+i))), o.Config.DataDir)
		require.Equal(t, config.Peer{ID: uint64(i + 1), Addr: p.Peer}, o.Config.Cluster.Nodes[i])
		require.Len(t, o.Cluster, 3)
	}
	_, err := os.Stat(filepath.Join(dir, "ports.json"))
	require.ErrorIs(t, err, os.ErrNotExist, "a stopped cluster has no ports")
	st, err := os.Stat(filepath.Join(dir, "dev.json"))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), st.Mode().Perm())
	auth := r.nodes[0].options.Config.Auth
	require.Contains(t, r.out.String(), "CMQ_SECRET_KEY='"+auth.SecretKey+"'")
	require.Contains(t, r.out.String(), "Action=SendMessage")
	for _, p := range first {
		require.Contains(t, r.out.String(), fmt.Sprintf("node %d      http://%s   tcp://%s   admin http://%s\n", p.Node, p.HTTP, p.TCP, p.Admin))
	}

	code, r = runDev(t, func(*devRun) { sendInterrupt(t) }, "--nodes", "3", "--data-dir", dir)
	require.Equal(t, exit.OK, code)
	require.Equal(t, auth, r.nodes[0].options.Config.Auth)

	code, r = runDev(t, nil, "--data-dir", dir)
	require.Equal(t, exit.Usage, code)
	require.Contains(t, r.errs.String(), "holds a cluster of 3 nodes; start it with --nodes 3")
}

// TestDevPointsToTheRunningInstance checks that a second cmq dev prints the address of the first, because the user's exported
// variables may be from an earlier start.
func TestDevPointsToTheRunningInstance(t *testing.T) {
	dir := t.TempDir()
	var errs string
	code, r := runDev(t, func(r *devRun) {
		code, second := runDev(t, nil, "--data-dir", dir)
		require.Equal(t, exit.Failure, code)
		errs = second.errs.String()
		sendInterrupt(t)
	}, "--data-dir", dir)
	require.Equal(t, exit.OK, code, r.errs.String())
	require.Contains(t, errs, "to use it: export CMQ_ENDPOINT=http://"+r.nodes[0].options.Listeners.HTTP.Addr().String()+"\n")
}

func TestDevGivenKey(t *testing.T) {
	dir := t.TempDir()
	code, r := runDev(t, func(*devRun) { sendInterrupt(t) }, "--data-dir", dir, "--secret-id", "AKIDgiven", "--secret-key", "s")
	require.Equal(t, exit.OK, code, r.errs.String())
	require.Equal(t, "AKIDgiven", r.nodes[0].options.Config.Auth.SecretID)
	require.Empty(t, r.nodes[0].options.Config.Cluster.Nodes)
	_, next, _ := strings.Cut(r.out.String(), "\n\nPaste into another terminal:\n\n")
	lines := strings.Split(next, "\n")
	require.Len(t, lines, 7, "four commands, how it ends, and a blank line: %s", next)
	require.Contains(t, lines[0], "  export CMQ_ENDPOINT=http://")
	require.Contains(t, lines[3], "receive hello --delete")
	code, r = runDev(t, nil, "--data-dir", dir, "--secret-id", "AKIDgiven")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, r.errs.String(), "must be used together")

	code, r = runDevWith(t, func(r *devRun) { r.app.Environ = append(r.app.Environ, "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b c") }, nil, "--data-dir", t.TempDir())
	require.Equal(t, exit.Usage, code)
	require.Contains(t, r.errs.String(), "CMQ_SECRET_KEY: auth.secret_key has spaces")
}

// TestDevPrintsAWSVariables gives the printed line to a shell, and checks the environment that results.
func TestDevPrintsAWSVariables(t *testing.T) {
	const secret = `a'b$HOME"c`
	for _, scheme := range []string{"http", "https"} {
		dir := filepath.Join(t.TempDir(), "Anna's data")
		code, r := runDev(t, func(*devRun) { sendInterrupt(t) },
			"--data-dir", dir, "--secret-id", "AKIDgiven", "--secret-key", secret, fmt.Sprintf("--tls=%t", scheme == "https"))
		require.Equal(t, exit.OK, code, r.errs.String())
		want := []string{"AWS_ENDPOINT_URL=" + scheme + "://" + r.nodes[0].options.Listeners.HTTP.Addr().String(), "AWS_REGION=us-east-1",
			"AWS_DEFAULT_REGION=us-east-1", "AWS_ACCESS_KEY_ID=AKIDgiven", "AWS_SECRET_ACCESS_KEY=" + secret}
		if scheme == "https" {
			want = append(want, "AWS_CA_BUNDLE="+filepath.Join(dir, "tls", "ca.pem"))
		}
		sh := exec.Command("sh", "-ec", regexp.MustCompile(`(?m)^  export AWS_.*$`).FindString(r.out.String())+"\nenv")
		sh.Env = []string{"PATH=" + os.Getenv("PATH")}
		environ, err := sh.Output()
		require.NoError(t, err)
		require.ElementsMatch(t, want, regexp.MustCompile(`(?m)^AWS_.*$`).FindAllString(string(environ), -1))
		require.NotRegexp(t, `CMQ_ENDPOINT.*AWS_|AWS_.*CMQ_ENDPOINT`, r.out.String(), "the line for cmq's commands leaves AWS credentials alone")
	}
}

func TestDevStartsItsNodesTogetherAndStopsThemIfOneCannotStart(t *testing.T) {
	var starting sync.WaitGroup
	starting.Add(3)
	var stopped atomic.Int32
	code, r := runDevWith(t, func(r *devRun) {
		r.stop = func(context.Context) error {
			stopped.Add(1)
			return nil
		}
		start := r.start
		r.start = func(ctx context.Context, o servercmd.NodeOptions) (servercmd.Process, error) {
			starting.Done()
			starting.Wait()
			if o.Config.Node.ID == 2 {
				o.Listeners.Close()
				return nil, errors.New("damaged snapshot")
			}
			return start(ctx, o)
		}
	}, nil, "--nodes", "3", "--data-dir", t.TempDir())
	require.Equal(t, exit.Failure, code)
	require.Contains(t, r.errs.String(), "node 2: damaged snapshot")
	require.EqualValues(t, 2, stopped.Load())
}

func TestDevEndsWhenANodeFails(t *testing.T) {
	code, r := runDevWith(t, func(r *devRun) {
		r.stop = func(context.Context) error { t.Error("nothing is stopped in order"); return nil }
	}, func(r *devRun) { close(r.nodes[0].failed) }, "--nodes", "3", "--data-dir", t.TempDir())
	require.Equal(t, exit.Failure, code)
	require.Contains(t, r.errs.String(), "disk on fire")
}

func TestSecondSignalStopsAtOnce(t *testing.T) {
	stopping, release := make(chan struct{}), make(chan struct{})
	var once sync.Once
	var exited int
	code, _ := runDevWith(t, func(r *devRun) {
		r.app.Exit = func(code int) { exited = code; close(release) }
		r.stop = func(context.Context) error {
			once.Do(func() { close(stopping) })
			<-release
			return errors.New("cut off")
		}
	}, func(*devRun) {
		go func() { <-stopping; sendInterrupt(t) }()
		sendInterrupt(t)
	}, "--data-dir", t.TempDir())
	require.Equal(t, exit.Interrupted, exited)
	require.Equal(t, exit.Failure, code)
}

func TestTakenPortIsNamed(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	code, r := runDev(t, nil, "--data-dir", t.TempDir(), "--http-addr", l.Addr().String())
	require.Equal(t, exit.Usage, code)
	require.Contains(t, r.errs.String(), l.Addr().String()+" is in use by another program; give another address with --http-addr")
	require.Empty(t, r.nodes)
}

func TestTakenPortsAreNamedInOneError(t *testing.T) {
	var taken []string
	for range 2 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		defer l.Close()
		taken = append(taken, l.Addr().String())
	}

	code, r := runDev(t, nil, "--data-dir", t.TempDir(), "--http-addr", taken[0], "--admin-addr", taken[1])
	require.Equal(t, exit.Usage, code)
	require.Contains(t, r.errs.String(), taken[0]+", "+taken[1]+" are in use by other programs; give other addresses with --http-addr, --admin-addr")
}

// savedKey is the content of dev.json.
type savedKey struct {
	Nodes     int    `json:"nodes"`
	SecretID  string `json:"secretId"`
	SecretKey string `json:"secretKey"`
}

// TestDevKeepsTheKeyOfItsData checks that only a key that the cluster accepts is shown and saved, whatever the environment and the
// flags contain.
func TestDevKeepsTheKeyOfItsData(t *testing.T) {
	dir := t.TempDir()
	again := func(problem string, environ []string, args ...string) (int, *devRun) {
		return runDevWith(t, func(r *devRun) {
			r.app.Environ = append(r.app.Environ, environ...)
			r.problem = problem
		}, func(*devRun) { sendInterrupt(t) }, append([]string{"--data-dir", dir}, args...)...)
	}
	kept := func() (s savedKey) {
		data, err := os.ReadFile(filepath.Join(dir, "dev.json"))
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(data, &s))
		return s
	}
	mine, other := savedKey{1, "AKIDmine", "mine"}, []string{"CMQ_SECRET_ID=AKIDother", "CMQ_SECRET_KEY=other"}
	code, r := again("", []string{"CMQ_SECRET_ID=AKIDmine", "CMQ_SECRET_KEY=mine"})
	require.Equal(t, exit.OK, code, r.errs.String())
	require.Equal(t, mine, kept(), "a new cluster takes the key of the environment")

	code, r = again("", other)
	require.Equal(t, exit.OK, code, r.errs.String())
	require.Equal(t, mine, kept())
	require.Contains(t, r.out.String(), "CMQ_SECRET_KEY='mine'")
	require.NotContains(t, r.out.String(), "AKIDother")

	code, r = again("the cluster has no such key", nil, "--secret-id", "AKIDother", "--secret-key", "other")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, r.errs.String(), "the cluster has no such key; omit --secret-id")
	require.Empty(t, r.out.String())
	require.Equal(t, mine, kept())

	code, r = again("it was deleted", nil)
	require.Equal(t, exit.OK, code, r.errs.String())
	require.Contains(t, r.out.String(), "There is no access key to show: it was deleted.")
	require.NotContains(t, r.out.String(), "AKIDmine")

	code, r = again("", nil, "--secret-id", "AKIDsecond", "--secret-key", "second")
	require.Equal(t, exit.OK, code, r.errs.String())
	require.Equal(t, savedKey{1, "AKIDsecond", "second"}, kept(), "one that counts is kept")

	require.NoError(t, os.MkdirAll(filepath.Join(dir, "node1"), 0o700))
	require.NoError(t, os.Remove(filepath.Join(dir, "dev.json")))
	code, r = again("the cluster has no such key", other)
	require.Equal(t, exit.OK, code, r.errs.String())
	require.NotContains(t, r.out.String(), "AKIDother")
	_, err := os.Stat(filepath.Join(dir, "dev.json"))
	require.ErrorIs(t, err, os.ErrNotExist)
}

//go:build integration

package examples

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/deployments"
	"github.com/opencmq/cmq/test/support/nodetest"
	"github.com/opencmq/cmq/test/support/subprocess"
)

// config lets the service push to the scenarios' endpoints on this machine, and keeps its preallocated files small.
const config = "push: {allow: [127.0.0.0/8]}\nstorage: {segment_bytes: 1MiB}"

// TestMain sets these: the directory with the scenario programs, and the path of cmq.
var programs, binary string

func TestMain(m *testing.M) {
	if err := buildAndRun(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// buildAndRun compiles the server and all programs, and runs the tests.
func buildAndRun(m *testing.M) (err error) {
	if programs, err = os.MkdirTemp("", "cmq-examples"); err != nil {
		return err
	}
	defer os.RemoveAll(programs)
	if binary, err = cluster.Build(programs); err != nil {
		return err
	}
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", programs+string(filepath.Separator), "../../examples/...")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("building the scenarios: %w\n%s", err, out)
	}
	m.Run() // its result is the exit code when TestMain returns
	return nil
}

func TestScenarios(t *testing.T) {
	t.Parallel()
	for _, name := range scenarios(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, err := program(t, filepath.Join(programs, name), cmqtest.Start(t).Env()).CombinedOutput()
			require.NoError(t, err, "%s", out)
			t.Logf("%s", out)
		})
	}
}

// TestScenariosOnFurtherDeployments expects no differences. It runs only in the release gate.
func TestScenariosOnFurtherDeployments(t *testing.T) {
	t.Parallel()
	for _, d := range deployments.For(t) {
		for _, name := range scenarios(t) {
			t.Run(d.Name+"/"+name, func(t *testing.T) {
				t.Parallel()
				nodes := d.Start(t, nodetest.OnSockets(t), nodetest.AllowLoopback)
				env := []string{
					"CMQ_ENDPOINT=http://" + nodes[len(nodes)-1].Options.HTTP.Addr().String(),
					"CMQ_SECRET_ID=" + nodetest.KeyID, "CMQ_SECRET_KEY=" + nodetest.Secret,
				}
				out, err := program(t, filepath.Join(programs, name), env).CombinedOutput()
				require.NoError(t, err, "%s", out)
			})
		}
	}
}

// TestScenariosThroughALeaderKill kills the leader of a scenario's queue or topic in the middle of the scenario, which must still
// succeed.
func TestScenariosThroughALeaderKill(t *testing.T) {
	t.Parallel()
	for name, middle := range map[string]struct {
		metric string
		count  float64
	}{
		"redpacket": {"cmq_messages_sent_total", 30},
		"images":    {"cmq_messages_deleted_total", 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for try := 1; !killDuring(t, filepath.Join(programs, name), middle.metric, middle.count); try++ {
				require.Less(t, try, 3, "the scenario has ended before its leader was killed")
			}
		})
	}
}

// killDuring runs a scenario and kills a leader when the metric has reached count. It reports whether the scenario was still running
// then.
func killDuring(t *testing.T, scenario, metric string, count float64) (during bool) {
	c := cluster.Start(t, cluster.Options{Binary: binary, Config: config})
	var out bytes.Buffer
	p := program(t, scenario, clusterEnv(c))
	p.Stdout, p.Stderr = &out, &out
	require.NoError(t, subprocess.Start(p))
	ended := make(chan error, 1)
	go func() { ended <- p.Wait() }()

	victim := leaderAfter(t, c, metric, count)
	c.Kill(victim)
	during = len(ended) == 0
	c.Start(victim)
	c.WaitReady(victim)
	require.NoError(t, <-ended, "%s", &out)
	t.Logf("node %d was killed\n%s", victim.ID, &out)
	return during
}

// leaderAfter waits until the metric has reached count on one set, and returns that set's leader.
func leaderAfter(t *testing.T, c *cluster.Cluster, metric string, count float64) (leader *cluster.Node) {
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		for _, n := range c.Nodes {
			m, err := n.Metrics()
			if err != nil {
				return err
			}
			for _, set := range m.Sets() {
				if m.Of(metric, set) >= count {
					leader = c.Leader(set)
					return nil
				}
			}
		}
		return fmt.Errorf("%s is less than %v everywhere", metric, count)
	}))
	return leader
}

// clusterEnv returns the variables that point a scenario at all nodes of a cluster.
func clusterEnv(c *cluster.Cluster) []string {
	var endpoints []string
	for _, n := range c.Nodes {
		endpoints = append(endpoints, "http://"+n.HTTP)
	}
	return []string{"CMQ_ENDPOINT=" + strings.Join(endpoints, ","), "CMQ_SECRET_ID=" + cluster.SecretID, "CMQ_SECRET_KEY=" + cluster.SecretKey}
}

// program returns the command that runs a scenario with additional variables.
func program(t *testing.T, path string, env []string) *exec.Cmd {
	p := exec.CommandContext(t.Context(), path)
	p.Env = append(os.Environ(), env...)
	return p
}

// scenarios returns the names of the folders that have a program which checks its own result.
func scenarios(t *testing.T) (names []string) {
	mains, err := filepath.Glob("../../examples/*/main.go")
	require.NoError(t, err)
	for _, main := range mains {
		if dir := filepath.Dir(main); dir != databaseModule {
			names = append(names, filepath.Base(dir))
		}
	}
	require.NotEmpty(t, names)
	return names
}

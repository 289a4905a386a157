package browser

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// cluster is a running cmq dev.
type cluster struct {
	t       *testing.T
	dir     string
	environ []string // settings of the nodes
	address string   // of HTTP
	admin   string
	id      string
	secret  string
}

// quoted returns text as a JavaScript string literal.
func quoted(text string) string {
	b, err := json.Marshal(text)
	if err != nil {
		panic(err) // encoding a string cannot fail
	}
	return string(b)
}

const free = "127.0.0.1:0"

// serve runs a node, or several, until the test ends.
func (c *cluster) serve(args ...string) {
	cmd := exec.Command(binary, append(args, "--http-addr", free, "--tcp-addr", free, "--admin-addr", free, "--log-level", "error")...)
	cmd.Env, cmd.Stderr = append([]string{"HOME=" + c.dir, "CMQ_MONITOR_INTERVAL=1s"}, c.environ...), c.t.Output()
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		_ = cmd.Process.Kill() // its data is not needed afterwards
		_ = cmd.Wait()
	})
}

// start starts a cluster for one test, which then runs in parallel with the other tests.
func start(t *testing.T, flags ...string) *cluster {
	t.Parallel()
	return startWith(t, nil, flags...)
}

// startWith starts a cluster whose nodes have more environment variables.
func startWith(t *testing.T, environ []string, flags ...string) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), environ: environ}
	data := filepath.Join(c.dir, "data")
	c.serve(append([]string{"dev", "--data-dir", data, "--peer-addr", free}, flags...)...)
	var ports []struct{ HTTP, Admin string }
	c.read(filepath.Join(data, "ports.json"), &ports)
	var key struct{ SecretID, SecretKey string }
	c.read(filepath.Join(data, "dev.json"), &key)
	c.address, c.admin, c.id, c.secret = "http://"+ports[0].HTTP, "http://"+ports[0].Admin, key.SecretID, key.SecretKey
	return c
}

// read waits for a file and reads it.
func (c *cluster) read(path string, into any) {
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		text, err := os.ReadFile(path)
		if err == nil && json.Unmarshal(text, into) == nil {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			c.t.Fatal(err)
		}
	}
}

// shell runs a script in a shell and returns its output.
func (c *cluster) shell(script string) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-ec", `cmq() { "$0" "$@"; }; `+script, binary)
	cmd.Dir, cmd.WaitDelay = c.dir, time.Second
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + c.dir, "CMQ_ENDPOINT=" + c.address, "CMQ_ADMIN=" + c.admin, "CMQ_SECRET_ID=" + c.id, "CMQ_SECRET_KEY=" + c.secret}
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

// requireOutput checks that the output of a script contains want.
func (c *cluster) requireOutput(script, want string) {
	c.t.Helper()
	if got := c.shell(script); !strings.Contains(got, want) {
		c.t.Fatalf("%s: no %q in:\n%s", script, want, got)
	}
}

// newKey creates an access key.
func (c *cluster) newKey(whose string) (id, secret string) {
	words := strings.Fields(c.shell("cmq key create " + whose))
	return words[2], words[5]
}

// checkedCommands holds the commands that requireCommandExists has seen in any test.
var checkedCommands sync.Map

// groupUsage matches the help of a command that only groups other commands.
var groupUsage = regexp.MustCompile(`Usage:\n.* COMMAND \[flags\]\n`)

// requireCommandExists checks that the CLI has a command and its flags, without running the command. A command group accepts any
// word and has no flags of its own, so it does not count.
func (c *cluster) requireCommandExists(command string) {
	c.t.Helper()
	if _, seen := checkedCommands.LoadOrStore(command, true); seen {
		return
	}
	if help := c.shell(command + " --help"); groupUsage.MatchString(help) {
		c.t.Errorf("%s is no command", command)
	}
}

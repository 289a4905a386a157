//go:build integration

package surface

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/golden"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
	"github.com/opencmq/cmq/test/support/subprocess"
)

// commands are run in order, with -o json. Each line begins with the expected exit code. {name} stands for the latest value of that
// JSON field.
const commands = `
0 version
0 context add here --endpoint {http} --secret-id i --secret-key 0123456789abcdef
0 context list
0 context use here
0 queue create dead
0 queue create q --dead-letter dead --max-receives 9
1 queue create q
0 queue list
0 top
0 queue set q --retention 1h
0 queue show q
0 queue create old --dead-letter dead --max-ttl 1h
0 queue set old --site-policy sync
0 queue show old
0 queue show tx
0 queue undecided tx --all
0 queue decide tx commit {msgId}
3 receive q
0 send q one
0 receive q
0 delete q {receiptHandle}
1 delete q {receiptHandle}
0 send q two
0 queue clear q --yes
0 queue set q --rewind 30m
0 queue rewind q --to 1m
0 topic create t
0 topic list
0 topic set t --retention 1h --rewind 1h --site-policy sync
0 topic show t
0 subscription create t s --http {receiver} --rate 5
0 subscription list t
0 export
0 subscription set t s --concurrency 5
0 subscription show t s
0 subscription test t s
0 topic publish t three
0 subscription pause t s
0 subscription rewind t s --to 1m
0 subscription rewind t s --cancel
0 subscription resume t s
0 subscription clear-tags t s
0 subscription redrive t s --dry-run
0 subscription delete-messages t s --yes
0 subscription delete t s --yes
0 topic delete t --yes
0 queue merge q --admin {admin}
0 queue pin q --admin {admin}
0 cluster moves --admin {admin}
0 cluster plan --admin {admin}
0 site status --admin {admin}
0 queue delete q --yes
0 cluster replicas --admin {admin}
0 cluster reseal --admin {admin}
0 key list --admin {admin}
0 key create --admin {admin}
0 key disable {secretId} --admin {admin}
0 key enable {secretId} --admin {admin}
0 key delete {secretId} --admin {admin} --yes
0 account create shop --admin {admin}
0 account list --admin {admin}
0 account show shop --admin {admin}
0 audit messages on --account shop --admin {admin}
0 user create anna --account shop --admin {admin}
0 user grant anna consumer --queue a* --account shop --admin {admin}
0 user list --account shop --admin {admin}
0 user show anna --account shop --admin {admin}
0 policy list --account shop --admin {admin}
0 access explain anna ReceiveMessage a --account shop --admin {admin}
0 user delete anna --account shop --admin {admin} --yes
0 bench --duration 1s --warmup 0s --rate 1000
1 doctor {old}
0 inspect {old}
0 inspect segments {old}
0 inspect archive {old}
0 inspect snapshots {old}
0 inspect chunks {old}
0 inspect chunks {old} --each
0 inspect entries {old} --body --limit 1000
0 inspect queues {old}
1 receive nothing
2 receive
2 send q x --nonsense
2 doctor {old}/nothing
4 receive q --endpoint {nobody}
0 context remove here
`

// program runs the cmq binary against a local cluster.
type program struct {
	t      *testing.T
	binary string
	env    []string
	known  map[string]string // fields of JSON, by name
	names  []string          // the lines of cli.txt, among them the names of all commands
	lines  []string
}

func (p *program) command(args ...string) *exec.Cmd {
	cmd := exec.Command(p.binary, args...)
	cmd.Env = p.env
	return cmd
}

// start runs cmq dev until the test ends.
func (p *program) start() {
	dir := filepath.Join(p.t.TempDir(), "data")
	dev := p.command("dev", "--data-dir", dir, "--secret-id", "i", "--secret-key", "0123456789abcdef")
	for _, listener := range []string{"http", "tcp", "peer", "admin"} {
		dev.Args = append(dev.Args, "--"+listener+"-addr", loopback.Host()+":0")
	}
	var said bytes.Buffer
	dev.Stdout, dev.Stderr = &said, &said
	require.NoError(p.t, subprocess.Start(dev))
	p.t.Cleanup(func() {
		require.NoError(p.t, dev.Process.Signal(syscall.SIGINT))
		require.NoError(p.t, dev.Wait(), said.String())
	})
	var nodes []map[string]any
	require.NoError(p.t, cluster.Eventually(time.Minute, func() error {
		data, err := os.ReadFile(filepath.Join(dir, "ports.json"))
		if err == nil {
			err = json.Unmarshal(data, &nodes)
		}
		return err
	}))
	for _, field := range fields(nodes[0], "") {
		p.lines = append(p.lines, "ports.json of cmq dev has []."+field)
	}
	p.known = map[string]string{"http": fmt.Sprint("http://", nodes[0]["http"]), "tcp": fmt.Sprint("tcp://", nodes[0]["tcp"]), "admin": fmt.Sprint("http://", nodes[0]["admin"])}
	require.NoError(p.t, cluster.AwaitNewestLevel(p.known["admin"], time.Minute))
}

// TestSurfaceOfRuns runs commands against a real node, and lists their exit codes and the fields that they print with -o json.
func TestSurfaceOfRuns(t *testing.T) {
	t.Parallel()
	binary, err := cluster.Build(t.TempDir())
	require.NoError(t, err)
	p := &program{t: t, binary: binary, env: []string{"HOME=" + t.TempDir(), "PATH=" + os.Getenv("PATH")}}
	p.names, err = Lines("cli.txt")
	require.NoError(t, err)
	p.start()
	p.prepare()
	for line := range strings.Lines(strings.TrimSpace(commands)) {
		code, line, _ := strings.Cut(strings.TrimSpace(line), " ")
		if strings.HasPrefix(line, "key list") {
			p.noted()
		}
		p.run(code, line)
	}
	// A new field needs no line here if cli-json.txt has it: whether a run prints an optional field may depend on timing.
	inCode, err := Lines("cli-json.txt")
	require.NoError(t, err)
	listed, err := Lines("cli-runs.txt")
	require.NoError(t, err)
	// cmq bench prints a latency only if such a request succeeded in the measured period, which a busy machine does not guarantee. So the
	// types in the code stand for these fields, and the tests of test/cli show that the command fills them.
	for _, line := range inCode {
		if strings.HasPrefix(line, "cmq bench gives ") && strings.Contains(line, "Micros.") {
			p.lines = append(p.lines, line)
		}
	}
	keep(t, "cli-runs.txt", without(p.lines, without(inCode, listed)))
}

// noted waits until the cluster has recorded the use of a key, so that the list of keys has that field.
func (p *program) noted() {
	require.NoError(p.t, cluster.Eventually(time.Minute, func() error {
		out, err := p.command("key", "list", "--admin", p.known["admin"], "-o", "json").Output()
		if err == nil && !bytes.Contains(out, []byte(`"lastUsed"`)) {
			err = errors.New("no key was used")
		}
		return err
	}))
}

// prepare creates what commands cannot: a prepared message, an endpoint, an address without a listener, and a damaged data
// directory.
func (p *program) prepare() {
	c, err := client.New(p.known["http"], "i", "0123456789abcdef", client.WithEndpoints(p.known["tcp"]))
	require.NoError(p.t, err)
	p.t.Cleanup(func() { c.Close() }) // the producer stays connected until then
	_, err = c.CreateQueue(context.Background(), "tx", client.Settings{Transactional: new(true)})
	require.NoError(p.t, err)
	_, err = c.Queue("tx").SendPrepared(context.Background(), "x", 0)
	require.NoError(p.t, err)
	endpoint := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	p.t.Cleanup(endpoint.Close)
	l, err := loopback.Listen()
	require.NoError(p.t, err)
	require.NoError(p.t, l.Close())
	old := golden.Unpack(p.t, "../golden/testdata/0.1.0/server-killed.tar.gz")
	images, err := filepath.Glob(filepath.Join(old, "node1/set-001/*.image"))
	require.NoError(p.t, err)
	require.NotEmpty(p.t, images)
	require.NoError(p.t, os.Truncate(images[0], 100))
	p.known["old"] = filepath.Join(old, "node1")
	p.known["receiver"], p.known["nobody"] = endpoint.URL, "http://"+l.Addr().String()
}

// run runs one command.
func (p *program) run(code, line string) {
	args := strings.Fields(line)
	for i := range args {
		for name, value := range p.known {
			args[i] = strings.ReplaceAll(args[i], "{"+name+"}", value)
		}
	}
	cmd := p.command(append(args, "-o", "json")...)
	out, err := cmd.Output()
	require.Equal(p.t, code, fmt.Sprint(cmd.ProcessState.ExitCode()), "%v: %v\n%s", args, err, out)
	name := "cmq"
	for _, arg := range args {
		if !slices.Contains(p.names, name+" "+arg) {
			break
		}
		name += " " + arg
	}
	if code != "0" {
		p.lines = append(p.lines, "exit "+code+" of cmq "+line)
	}
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var v any
		if err := d.Decode(&v); err == io.EOF {
			return
		} else {
			require.NoError(p.t, err, "%v: %s", args, out)
		}
		p.learn(v)
		of := name
		if answer, is := v.(map[string]any); is && answer["error"] != nil {
			of = "A failure"
		}
		for _, field := range fields(v, "") {
			p.lines = append(p.lines, of+" gives "+field)
		}
	}
}

// learn records the string fields of a response.
func (p *program) learn(v any) {
	switch v := v.(type) {
	case map[string]any:
		for name, value := range v {
			if text, is := value.(string); is {
				p.known[name] = text
			}
			p.learn(value)
		}
	case []any:
		for _, value := range v {
			p.learn(value)
		}
	}
}

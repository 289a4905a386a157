//go:build soak && unix

package upgrade

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/cluster"
)

// TestRandomScriptsInMixedCluster runs the scripts of test/scenarios/random that have one cluster on real processes.
// Every second node runs the last release, until the step "finalize". A steady load replaces the clients' steps.
// CMQ_MIXED_SEEDS is the number of seeds, and CMQ_MIXED_OLD is an argument for chooseProgram.
func TestRandomScriptsInMixedCluster(t *testing.T) {
	released, this := chooseProgram(t, cmp.Or(os.Getenv("CMQ_MIXED_OLD"), "last")), chooseProgram(t, "present")
	dir := t.TempDir()
	generate := exec.Command("go", "test", "-count", "1", "-run", "^TestSeeds$", "../scenarios/random")
	generate.Env = append(os.Environ(), "CMQ_RANDOM_SAVE="+dir, "CMQ_RANDOM_RUNS="+cmp.Or(os.Getenv("CMQ_MIXED_SEEDS"), "30"))
	out, err := generate.CombinedOutput()
	require.NoError(t, err, "%s", out)
	files, _ := filepath.Glob(filepath.Join(dir, "*-cluster.txt"))
	require.NotEmpty(t, files, "no seed has one cluster; raise CMQ_MIXED_SEEDS")
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			script, err := os.ReadFile(file)
			require.NoError(t, err)
			runMixed(t, strings.Split(strings.TrimSpace(string(script)), "\n"), released, this)
		})
	}
}

const loadQueue = "jobs"

// mixedRun is one execution of a script.
type mixedRun struct {
	*cluster.Cluster
	t         *testing.T
	this      string
	suspended map[*cluster.Node]bool
	keys      map[string]createdKey // by their names in the script
	revoked   map[string]bool
	moves     int
}

func runMixed(t *testing.T, lines []string, released, this string) {
	size, err := strconv.Atoi(strings.TrimPrefix(lines[0], "cluster "))
	require.NoError(t, err)
	c := cluster.Start(t, cluster.Options{Binary: released, Nodes: size, Secret: true})
	r := &mixedRun{
		Cluster: c, t: t, this: this,
		suspended: map[*cluster.Node]bool{}, keys: map[string]createdKey{}, revoked: map[string]bool{},
	}
	ledger := cluster.NewLedger()
	c.CreateQueue(t.Context(), keyQueue)
	c.CreateQueueWith(t.Context(), loadQueue, client.Settings{VisibilityTimeout: new(2 * time.Second)})
	options := cluster.LoadOptions{Senders: 2, Receivers: 2, Every: 20 * time.Millisecond, Leave: 5}
	load := c.Load(t.Context(), loadQueue, ledger, options)
	for pair := range slices.Chunk(c.Nodes, 2) {
		r.upgrade(pair[0])
	}
	for _, line := range lines[1:] {
		if words := strings.Fields(line); slices.Contains(revocations, words[0]) {
			r.createKey(words[1])
		}
	}
	for _, line := range lines[1:] {
		r.execute(strings.Fields(line))
	}
	r.heal()
	confirmed := func() int { return ledger.Totals().Confirmed }
	require.NoError(t, cluster.Reach(confirmed()+20, confirmed))
	load.Stop()
	require.NoError(t, c.Drain(t.Context(), loadQueue, ledger, time.Minute))
	require.Empty(t, ledger.Wrong())
	t.Logf("%+v", ledger.Totals())
}

// execute ignores the steps that are not listed here. A broken link or a hung disk becomes a stopped process.
func (r *mixedRun) execute(words []string) {
	switch words[0] {
	case "wait":
		d, err := time.ParseDuration(words[1])
		require.NoError(r.t, err)
		cluster.Elapse(d)
	case "relocate":
		r.relocate(words[3])
	case "revoke", "block", "narrow-rule":
		r.each(words[2], func(n *cluster.Node) { r.revoke(words[1], n) })
	case "check-revoked":
		r.checkRevoked(words[1])
		fallthrough
	case "check-available":
		cluster.Elapse(4 * time.Second) // longer than an election and a lease
	case "crash":
		r.each(words[1], r.crash)
	case "restart", "replace-disk", "replace-node", "damage-disk":
		r.each(words[1], r.crash)
		r.each(words[1], r.revive)
	case "suspend", "silence", "hang-disk", "cut", "cut-one-way", "reject", "stall":
		r.each(words[1], r.suspend)
	case "start", "wake":
		r.each(words[1], r.revive)
	case "heal", "settle", "await-apps":
		r.heal()
	case "finalize":
		r.heal()
		r.each("a", r.upgrade)
		require.NoError(r.t, cluster.Eventually(time.Minute, func() error {
			_, err := r.Try(r.t.Context(), "cluster", "version", "--finalize")
			return err
		}))
	default:
		return
	}
	r.t.Log(words)
}

// each calls f for a node such as a2, or for all nodes if the name is a.
func (r *mixedRun) each(name string, f func(*cluster.Node)) {
	for _, n := range r.Nodes {
		if name == "a" || name == "a"+strconv.Itoa(n.ID) {
			f(n)
		}
	}
}

func (r *mixedRun) crash(n *cluster.Node) {
	if n.Pid() != 0 {
		r.Kill(n)
	}
	delete(r.suspended, n)
}

func (r *mixedRun) suspend(n *cluster.Node) {
	if n.Pid() != 0 && !r.suspended[n] {
		r.Freeze(n)
		r.suspended[n] = true
	}
}

func (r *mixedRun) revive(n *cluster.Node) {
	if n.Pid() == 0 {
		r.Start(n)
	}
	r.Signal(n, syscall.SIGCONT)
	delete(r.suspended, n)
}

func (r *mixedRun) heal() {
	r.each("a", r.revive)
	r.each("a", r.WaitReady)
}

func (r *mixedRun) upgrade(n *cluster.Node) {
	if n.Binary != r.this {
		r.crash(n)
		n.Binary = r.this
		r.heal()
	}
}

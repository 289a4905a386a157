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

// TestRandomScriptsInMixedCluster runs the scripts of test/scenarios/random on real processes.
// Every second node runs the last release, until the step "finalize"; two sites stay mixed.
// A steady load replaces the clients' steps.
// CMQ_MIXED_SEEDS is the number of seeds, and CMQ_MIXED_OLD is an argument for chooseProgram.
func TestRandomScriptsInMixedCluster(t *testing.T) {
	released, this := chooseProgram(t, cmp.Or(os.Getenv("CMQ_MIXED_OLD"), "last")), chooseProgram(t, "present")
	dir := t.TempDir()
	generate := exec.Command("go", "test", "-count", "1", "-run", "^TestSeeds$", "../scenarios/random")
	generate.Env = append(os.Environ(), "CMQ_RANDOM_SAVE="+dir, "CMQ_RANDOM_RUNS="+cmp.Or(os.Getenv("CMQ_MIXED_SEEDS"), "30"))
	out, err := generate.CombinedOutput()
	require.NoError(t, err, "%s", out)
	files, _ := filepath.Glob(filepath.Join(dir, "*.txt"))
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			script, err := os.ReadFile(file)
			require.NoError(t, err)
			runMixed(t, strings.Split(strings.TrimSpace(string(script)), "\n"), released, this)
		})
	}
}

const loadQueue = "jobs"

// mixedRun is one execution of a script. It has one site or two.
type mixedRun []*mixedSite

type mixedSite struct {
	*cluster.Cluster
	t         *testing.T
	name      string // a or b
	this      string
	suspended map[*cluster.Node]bool
	keys      map[string]createdKey // by their names in the script
	revoked   map[string]bool       // the keys that were deleted through this site
	moves     int
}

// startMixed starts the sites that the first line of a script describes, with the last release and without a witness.
func startMixed(t *testing.T, header, released, this string) (sites mixedRun) {
	layout, count, _ := strings.Cut(header, " ")
	size, err := strconv.Atoi(count)
	require.NoError(t, err)
	start := func(name string, number int) *mixedSite {
		c := cluster.Start(t, cluster.Options{Binary: released, Nodes: size, Secret: true, Site: number})
		return &mixedSite{
			Cluster: c, t: t, name: name, this: this,
			suspended: map[*cluster.Node]bool{}, keys: map[string]createdKey{}, revoked: map[string]bool{},
		}
	}
	if layout == "cluster" {
		return mixedRun{start("a", 0)}
	}
	sites = mixedRun{start("a", 1), start("b", 2)}
	sites[0].Link(sites[1].Cluster)
	return sites
}

func runMixed(t *testing.T, lines []string, released, this string) {
	sites, ledger := startMixed(t, lines[0], released, this), cluster.NewLedger()
	c := sites[0]
	c.CreateQueue(t.Context(), keyQueue)
	c.CreateQueueWith(t.Context(), loadQueue, client.Settings{VisibilityTimeout: new(2 * time.Second)})
	options := cluster.LoadOptions{Senders: 2, Receivers: 2, Every: 20 * time.Millisecond, Leave: 5}
	load := c.Load(t.Context(), loadQueue, ledger, options)
	for _, s := range sites {
		for pair := range slices.Chunk(s.Nodes, 2) {
			if len(s.Nodes) > 1 || s == c { // if each site has one node, site b stays on the last release
				s.upgrade(pair[0])
			}
		}
	}
	for _, line := range lines[1:] {
		if words := strings.Fields(line); slices.Contains(revocations, words[0]) {
			sites.createKey(words[1])
		}
	}
	for _, line := range lines[1:] {
		t.Log(line)
		sites.execute(t, strings.Fields(line))
	}
	sites.heal()
	sites.requireKeysRefused()
	if len(sites) > 1 { // site b must be able to serve the messages, even if the script's switchovers were refused
		c = sites[1]
		require.NoError(t, cluster.Eventually(time.Minute, func() error {
			_, err := c.Try(t.Context(), "site", "switch", "--to", "site-2")
			return err
		}))
	}
	confirmed := func() int { return ledger.Totals().Confirmed }
	require.NoError(t, cluster.Reach(confirmed()+20, confirmed))
	load.Stop()
	require.NoError(t, c.Drain(t.Context(), loadQueue, ledger, time.Minute))
	require.Empty(t, ledger.Wrong())
	t.Logf("%+v", ledger.Totals())
}

func (sites mixedRun) execute(t *testing.T, words []string) {
	for _, s := range sites {
		s.execute(words)
	}
	switch words[0] {
	case "wait":
		d, err := time.ParseDuration(words[1])
		require.NoError(t, err)
		cluster.Elapse(d)
	case "check-available", "check-revoked":
		cluster.Elapse(4 * time.Second) // longer than an election and a lease
	case "heal", "settle", "await-apps":
		sites.heal()
	}
}

func (sites mixedRun) heal() {
	for _, s := range sites {
		s.each(s.name, s.revive)
	}
	for _, s := range sites {
		s.each(s.name, s.WaitReady)
	}
}

// execute runs this site's part of a step. A broken link or a hung disk becomes a stopped process. It ignores the other
// steps, including those that may lose messages: a forced failover, a recovery and a restore.
func (r *mixedSite) execute(words []string) {
	switch words[0] {
	case "relocate":
		if words[2] == r.name {
			r.relocate(words[3])
		}
	case "switch":
		if words[1] == r.name {
			r.attemptAtAnyNode("site", "switch", "--to", map[string]string{"a": "site-1", "b": "site-2"}[r.name])
		}
	case "revoke", "block", "narrow-rule":
		r.each(words[2], func(n *cluster.Node) { r.revoke(words[1], n) })
	case "check-revoked":
		r.checkRevoked(words[1])
	case "crash":
		r.each(words[1], r.crash)
	case "restart", "replace-disk", "replace-node", "damage-disk":
		r.each(words[1], r.crash)
		r.each(words[1], r.revive)
	case "suspend", "silence", "hang-disk", "cut", "cut-one-way", "reject", "stall":
		r.each(words[1], r.suspend)
	case "start", "wake":
		r.each(words[1], r.revive)
	case "finalize":
		r.heal()
		r.each(r.name, r.upgrade)
		require.NoError(r.t, cluster.Eventually(time.Minute, func() error {
			_, err := r.Try(r.t.Context(), "cluster", "version", "--finalize")
			return err
		}))
	}
}

// each calls f for a node such as a2, or for all nodes if the name is the site's.
func (r *mixedSite) each(name string, f func(*cluster.Node)) {
	for _, n := range r.Nodes {
		if name == r.name || name == r.name+strconv.Itoa(n.ID) {
			f(n)
		}
	}
}

func (r *mixedSite) crash(n *cluster.Node) {
	if n.Pid() != 0 {
		r.Kill(n)
	}
	delete(r.suspended, n)
}

func (r *mixedSite) suspend(n *cluster.Node) {
	if n.Pid() != 0 && !r.suspended[n] {
		r.Freeze(n)
		r.suspended[n] = true
	}
}

func (r *mixedSite) revive(n *cluster.Node) {
	if n.Pid() == 0 {
		r.Start(n)
	}
	r.Signal(n, syscall.SIGCONT)
	delete(r.suspended, n)
}

func (r *mixedSite) heal() { mixedRun{r}.heal() }

func (r *mixedSite) upgrade(n *cluster.Node) {
	if n.Binary != r.this {
		r.crash(n)
		n.Binary = r.this
		r.heal()
	}
}

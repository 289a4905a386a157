//go:build integration

package upgrade

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/golden"
	"github.com/opencmq/cmq/test/support/cluster"
)

// olderProgram is a release below the floor, or empty; see the package comment.
var olderProgram = os.Getenv("CMQ_UPGRADE_OLDER")

// startBelowFloor starts three nodes at a level below the floor. site is their site number, or 0.
func startBelowFloor(t *testing.T, site int) *cluster.Cluster {
	o := cluster.Options{Binary: olderProgram, Site: site, Config: settings, SecretKey: golden.OldSecretKey}
	if olderProgram == "" {
		o.Binary, _ = binaries(t)
		dir := golden.Unpack(t, "../golden/testdata/"+api.Level(api.FloorLevel-1).Release()+"/cluster-killed.tar.gz")
		o.Dir = func(id int) string { return filepath.Join(dir, fmt.Sprint("node", id)) }
	}
	c := cluster.Start(t, o)
	require.Less(t, levelAt(t, c.Nodes[0]), api.Level(api.FloorLevel))
	return c
}

// traffic sends to one queue and receives from it. It leaves every fifth message locked, and knows every id.
type traffic struct {
	t      *testing.T
	c      *cluster.Cluster
	queue  string
	ledger *cluster.Ledger
	load   *cluster.Load
}

func startTraffic(t *testing.T, c *cluster.Cluster, queue string) *traffic {
	createQueue(t, c.SDK(false), queue, shortLock())
	f := &traffic{t: t, c: c, queue: queue, ledger: cluster.NewLedger()}
	o := cluster.LoadOptions{Senders: 2, Receivers: 1, Every: sendEvery / 4, Leave: 5}
	f.load = c.Load(t.Context(), queue, f.ledger, o)
	f.requireProgress()
	return f
}

func (f *traffic) requireProgress() {
	f.t.Helper()
	confirmed := func() int { return f.ledger.Totals().Confirmed }
	require.NoError(f.t, cluster.Reach(confirmed()+20, confirmed))
}

func (f *traffic) nothingIsLost() {
	f.t.Helper()
	f.load.Stop()
	require.NoError(f.t, f.c.Drain(f.t.Context(), f.queue, f.ledger, time.Minute))
	require.Empty(f.t, f.ledger.Wrong())
	f.t.Logf("%s: %+v", f.queue, f.ledger.Totals())
}

// startTogether starts stopped nodes with a program, and waits until they are ready.
func startTogether(c *cluster.Cluster, binary string, nodes ...*cluster.Node) {
	for _, n := range nodes {
		n.Binary = binary
		c.Start(n)
	}
	for _, n := range nodes {
		c.WaitReady(n)
	}
}

// requireExit starts a stopped node with a program, which must exit for this reason. It reports whether a file has changed.
func requireExit(t *testing.T, c *cluster.Cluster, n *cluster.Node, binary, reason string) (changed bool) {
	t.Helper()
	before, logged := files(t, n.Dir), len(n.Log())
	n.Binary = binary
	c.Start(n)
	require.NotZero(t, n.Ended())
	require.Contains(t, n.Log()[logged:], reason)
	return !maps.Equal(before, files(t, n.Dir))
}

// refuseRollingUpgrade starts this program on one node, with its data and then with an empty disk.
func refuseRollingUpgrade(t *testing.T) {
	_, this := binaries(t)
	c := startBelowFloor(t, 0)
	f, n := startTraffic(t, c, "traffic"), c.Nodes[2]
	level, older := levelAt(t, n), n.Binary
	stop(t, c, n)
	require.False(t, requireExit(t, c, n, this, api.AdviceBelowFloor+"; nothing was changed"))
	start(c, n, older)
	f.requireProgress()

	stop(t, c, n)
	require.NoError(t, os.RemoveAll(n.Dir))
	n.Binary = this
	c.Start(n)
	awaitInLog(t, n, "waiting for a cluster: this release needs feature level")
	stop(t, c, n)
	start(c, n, older)

	for _, n := range c.Nodes {
		require.Equal(t, level, levelAt(t, n))
	}
	f.requireProgress()
	f.nothingIsLost()
}

// raiseStoppedCluster kills all nodes, and starts this program on two. The third follows later.
func raiseStoppedCluster(t *testing.T) {
	released, this := binaries(t)
	c := startBelowFloor(t, 0)
	f := startTraffic(t, c, "traffic")
	c.KillAll()
	startTogether(c, this, c.Nodes[:2]...)
	f.requireProgress()
	levels := ask[adminapi.Levels](t, c.Nodes[0], "cluster", "version")
	require.EqualValues(t, api.FloorLevel, levels.Level)

	start(c, c.Nodes[2], this)
	stop(t, c, c.Nodes[0])
	f.requireProgress() // needs the third node
	start(c, c.Nodes[0], released)
	f.requireProgress()
	stop(t, c, c.Nodes[0])
	start(c, c.Nodes[0], this)
	finalize(t, c)
	f.nothingIsLost()
}

// startBesideSilentNodes starts this program on one node while the others are frozen. They must go on as they were.
func startBesideSilentNodes(t *testing.T) {
	_, this := binaries(t)
	c := startBelowFloor(t, 0)
	f, n, others := startTraffic(t, c, "traffic"), c.Nodes[2], c.Nodes[:2]
	level := levelAt(t, n)
	stop(t, c, n)
	for _, o := range others {
		c.Freeze(o)
	}
	n.Binary = this
	c.Start(n)
	eventually(t, func() error {
		_, err := n.Metrics()
		return err
	})
	for _, o := range others {
		c.Signal(o, syscall.SIGCONT)
	}
	awaitInLog(t, n, api.AdviceBelowFloor)
	f.requireProgress()
	for _, o := range others {
		require.Equal(t, level, levelAt(t, o))
	}

	c.KillAll()
	startTogether(c, this, c.Nodes...)
	f.requireProgress()
	f.nothingIsLost()
}

// requireCredentialsAreNeeded starts a program on a node that cannot ask the others: with another secret, and with none.
func requireCredentialsAreNeeded(t *testing.T, c *cluster.Cluster, binary string) {
	n, older := c.Nodes[2], c.Nodes[2].Binary
	stop(t, c, n)
	config, err := os.ReadFile(n.Config())
	require.NoError(t, err)
	other := strings.Replace(string(config), n.SecretFile(), newSecret(t, binary), 1)
	none := regexp.MustCompile(`(?m)^(cluster.secret_file|site):.*$`).ReplaceAllString(string(config), "")
	for wrong, cause := range map[string]string{other: "cannot ask the others", none: "cluster.secret_file is not set"} {
		c.Edit(n, func(string) string { return wrong })
		require.False(t, requireExit(t, c, n, binary, cause))
	}
	c.Edit(n, func(string) string { return string(config) })
	start(c, n, older)
}

// raiseStoppedSites upgrades the second site alone, which must refuse the first, and then the first with one node missing.
func raiseStoppedSites(t *testing.T) {
	released, this := binaries(t)
	first := startBelowFloor(t, 1)
	second := cluster.Start(t, cluster.Options{
		Binary: cmp.Or(olderProgram, released), Site: 2, Config: settings, SecretKey: golden.OldSecretKey,
	})
	p := linkPair(t, first, second)
	requireCredentialsAreNeeded(t, first, this)
	logs, pay := startTraffic(t, first, "logs"), startTraffic(t, first, "pay")
	n, older := second.Nodes[2], second.Nodes[2].Binary
	stop(t, second, n)
	requireExit(t, second, n, this, api.AdviceBelowFloor)
	start(second, n, older)

	second.KillAll()
	startTogether(second, this, second.Nodes...)
	awaitNewestLevel(t, second.Nodes[0]) // so that the last release, which would not refuse the first site, cannot return
	for _, c := range p.sites {
		eventually(t, func() error {
			n := c.Nodes[0]
			out, err := command(n.Binary, "site", "status", "--admin", n.Admin)
			said := strings.Join(strings.Fields(fmt.Sprint(out, err)), " ")
			if !strings.Contains(said, api.AdviceBelowFloor) {
				return fmt.Errorf("%s says: %s", p.name(c), said)
			}
			return nil
		})
	}

	first.KillAll()
	startTogether(first, this, first.Nodes[:2]...)
	logs.requireProgress()
	pay.requireProgress()
	p.replicatesTo(second)
	start(first, first.Nodes[2], this)
	logs.nothingIsLost()
	pay.nothingIsLost()
}

//go:build integration

package manual

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
	"github.com/opencmq/cmq/test/support/subprocess"
)

// smallSegments keeps the space that each replica reserves small.
const smallSegments = "storage: {segment_bytes: 1MiB}"

// startRunbook starts a cluster whose machines are node1, node2 and so on, and opens a runbook for it.
func startRunbook(t *testing.T, page string, nodes int) (*cluster.Runbook, *cluster.Cluster) {
	c := cluster.Start(t, cluster.Options{Binary: build(t), Nodes: nodes, Name: "shop", Config: smallSegments})
	require.NoError(t, cluster.AwaitNewestLevel("http://"+c.Nodes[0].Admin, waitLimit))
	// The cluster adds sets until it has one for each node, besides set 0. Some outputs have a line for each set.
	require.NoError(t, cluster.Reach(nodes+1, func() int {
		m, _ := c.Nodes[0].Metrics() // a failure counts as no sets
		return len(m.Sets())
	}))
	c.Run("node", "status", "--replicas", fmt.Sprint(nodes))
	r := cluster.OpenRunbook(t, page, *update)
	r.AddMachines(c, []string{"node1", "node2", "node3"}[:nodes]...)
	return r, c
}

// startWithOrders is startRunbook for three nodes with one message in the queue orders.
func startWithOrders(t *testing.T, page string) (*cluster.Runbook, *cluster.Cluster) {
	r, c := startRunbook(t, page, 3)
	c.CreateQueue(t.Context(), "orders")
	c.SendOnce("orders", "order 1")
	return r, c
}

func TestRunbookNodeLost(t *testing.T) {
	t.Parallel()
	r, c := startWithOrders(t, "node-lost.md")
	c.Kill(c.Nodes[2])
	r.Run("1", "2", "3a", "4")

	c.Kill(c.Nodes[2])
	r.Run("3b", "4")

	c.Kill(c.Nodes[2])
	r.AddMachine(c, c.Prepare(), "node4")
	r.Run("3c")
	r.RunForExitCodes("4")
	c.RequireBodies("orders", "order 1")
}

// The test cannot fill a shared disk. It sets a threshold of free space that no disk reaches, and removes it where the operator would add space.
func TestRunbookDiskFull(t *testing.T) {
	t.Parallel()
	r, c := startWithOrders(t, "disk-full.md")
	c.CreateQueue(t.Context(), "debug-events")
	c.SendOnce("debug-events", "event 1", "event 2", "event 3")
	restart := func(from, to string) {
		n := c.Nodes[2]
		c.Signal(n, syscall.SIGTERM)
		require.Zero(t, n.Ended())
		c.Edit(n, func(yaml string) string { return strings.Replace(yaml, from, to, 1) })
		c.Start(n)
		c.WaitReady(n)
	}
	const full = "storage: {segment_bytes: 1MiB, soft_free_bytes: 1125899906842624, hard_free_bytes: 1}"
	restart(smallSegments, full)
	r.Run("1", "2", "3")
	restart(full, smallSegments)
	r.Run("5")
	c.RequireBodies("debug-events")
	c.RequireBodies("orders", "order 1")
}

func TestRunbookMajorityLost(t *testing.T) {
	t.Parallel()
	r, c := startWithOrders(t, "majority-lost.md")
	c.AwaitReplicated()
	for _, n := range c.Nodes[1:] {
		c.Kill(n)
	}
	r.Run("1", "2", "3", "4", "5", "6", "7")
	c.RequireBodies("orders", "order 1")
}

func TestRunbookRestoreBackup(t *testing.T) {
	t.Parallel()
	r, c := startWithOrders(t, "restore-backup.md")
	backup := filepath.Join(t.TempDir(), "backup")
	r.Place("/backup/cmq", backup)
	c.Run("backup", "create", backup)
	c.SendOnce("orders", "sent after the backup")
	r.Run("1", "2", "3", "4", "5", "6", "7")
	c.RequireBodies("orders", "order 1")
	r.Run("8")
	c.RequireBodies("orders-restored", "order 1")
}

func TestRunbookRotateSecret(t *testing.T) {
	t.Parallel()
	r, c := startWithOrders(t, "rotate-secret.md")
	// SIGHUP takes effect some time after systemctl has returned. An operator is slow enough, but the test has to wait.
	old := awaitEncryption(t, c, func(*adminapi.EncryptionStatus) bool { return true })
	r.Run("1", "2", "3")
	awaitEncryption(t, c, func(s *adminapi.EncryptionStatus) bool { return s.Key != old && len(s.Without) == 0 })
	r.Run("4")
	awaitEncryption(t, c, func(s *adminapi.EncryptionStatus) bool { return s.Left() == 0 })
	r.Run("5", "6")

	// A node that starts with only the new secret joins the others, and can decrypt the access key.
	c.Kill(c.Nodes[0])
	c.Start(c.Nodes[0])
	c.WaitReady(c.Nodes[0])
	c.RequireBodies("orders", "order 1")
}

// awaitEncryption waits until the encryption status of every node meets a condition. It returns the fingerprint of the last node's key.
func awaitEncryption(t *testing.T, c *cluster.Cluster, condition func(*adminapi.EncryptionStatus) bool) (key string) {
	t.Helper()
	for _, n := range c.Nodes {
		require.NoError(t, cluster.Eventually(waitLimit, func() error {
			text, err := cluster.Get("http://" + n.Admin + "/cluster/sealing")
			if err != nil {
				return err
			}
			var status adminapi.EncryptionStatus
			err = json.Unmarshal([]byte(text), &status)
			if err != nil || !condition(&status) {
				return fmt.Errorf("node %d has the status %s", n.ID, text)
			}
			key = status.Key
			return nil
		}))
	}
	return key
}

func TestRunbookBacklog(t *testing.T) {
	t.Parallel()
	r, c := startRunbook(t, "backlog.md", 1)
	c.CreateQueue(t.Context(), "orders")
	c.SendOnce("orders", "order 1", "load test 1", "order 2", "load test 2")
	r.Run("1", "2", "3", "4", "5", "6")
	c.RequireBodies("orders", "order 1", "order 2")
}

func TestRunbookDeadLetters(t *testing.T) {
	t.Parallel()
	r, c := startRunbook(t, "dead-letters.md", 1)
	c.CreateQueue(t.Context(), "failed-orders")
	c.CreateQueueWith(t.Context(), "orders", client.Settings{DeadLetter: &client.DeadLetterPolicy{Queue: "failed-orders", MaxReceiveCount: 5}})
	orders := c.SDK(false, client.WithTimeout(waitLimit)).Queue("orders")
	for _, failure := range [][2]string{{"order 1", "database timeout"}, {"order 2", "database timeout"}, {"not an order", "cannot parse the body"}} {
		c.SendOnce("orders", failure[0])
		messages, err := orders.BatchReceive(t.Context(), 1, 30*time.Second)
		require.NoError(t, err)
		require.Len(t, messages, 1)
		require.NoError(t, orders.DeadLetter(t.Context(), messages[0].Handle, failure[1]))
	}
	c.RequireBodies("failed-orders", "order 1", "order 2", "not an order")
	r.Run("1", "2", "3", "4", "5", "6")
	c.RequireBodies("orders", "order 1", "order 2")
	c.RequireBodies("failed-orders")
}

// TestRunbookSiteLost loses north twice: first it returns with its data, then it is rebuilt. Finally the standby site is lost. The pages show the
// outputs of the pair with a witness, except in the steps that are only for a pair without one.
func TestRunbookSiteLost(t *testing.T) {
	t.Parallel()
	t.Run("with a witness", func(t *testing.T) {
		t.Parallel()
		p := startSitePair(t)
		p.addWitness()
		failback, rebuild, standby := p.laterPages()
		p.Omit("3b")
		standby.Omit("1b")
		p.loseNorth("click 2")
		p.Run("1", "2", "3a", "4", "5", "6", "7")
		failback.Run("1", "2")
		p.north.RequireBodies("clicks", "click 1", "click 2")

		p.loseNorth("click 3")
		p.RunForExitCodes("1", "2", "3a", "4")
		rebuild.Run("1")
		p.renumberNorth()
		rebuild.Run("2", "3", "4", "5")
		p.requireRebuilt()

		p.south.KillAll()
		standby.Run("1a")
		p.north.SendOnce("pay", "payment 2")
	})
	t.Run("without a witness", func(t *testing.T) {
		t.Parallel()
		p := startSitePair(t)
		failback, rebuild, standby := p.laterPages()
		p.Omit("3a")
		rebuild.Omit("4")
		standby.Omit("1a")
		p.loseNorth("click 2")
		p.RunForExitCodes("1", "2")
		p.Run("3b")
		p.RunForExitCodes("4", "5", "6", "7")
		failback.RunForExitCodes("1", "2")
		p.north.RequireBodies("clicks", "click 1", "click 2")

		p.loseNorth("click 3")
		p.RunForExitCodes("1", "2", "3b", "4")
		rebuild.RunForExitCodes("1")
		p.renumberNorth()
		rebuild.RunForExitCodes("2", "3", "5")
		p.requireRebuilt()

		p.south.KillAll()
		standby.Run("1b")
		p.north.SendOnce("pay", "payment 2")
	})
}

// sitePair is two linked sites of one node each. The synchronous queue pay and the asynchronous queue clicks are active at north.
type sitePair struct {
	*cluster.Runbook
	t            *testing.T
	north, south *cluster.Cluster
}

func startSitePair(t *testing.T) *sitePair {
	p := &sitePair{Runbook: cluster.OpenRunbook(t, "site-lost.md", *update), t: t}
	start := func(number int, name string) *cluster.Cluster {
		c := cluster.Start(t, cluster.Options{Binary: build(t), Nodes: 1, Site: number, Name: name, Config: smallSegments + "\nsite.name: " + name})
		require.NoError(t, cluster.AwaitNewestLevel("http://"+c.Nodes[0].Admin, waitLimit))
		p.AddMachines(c, name)
		return c
	}
	p.north, p.south = start(1, "north"), start(2, "south")
	p.north.CreateQueueWith(t.Context(), "pay", client.Settings{Site: client.SiteSync})
	p.north.CreateQueue(t.Context(), "clicks")
	p.north.Link(p.south)
	p.await(p.north, inSync)
	p.north.SendOnce("pay", "payment 1")
	p.north.SendOnce("clicks", "click 1")
	return p
}

// laterPages opens the runbooks that follow a failover or take its place.
func (p *sitePair) laterPages() (failback, rebuild, standby *cluster.Runbook) {
	return p.Continue("site-failback.md"), p.Continue("site-rebuild.md"), p.Continue("standby-lost.md")
}

func (p *sitePair) addWitness() {
	addr, err := loopback.Reserve()
	require.NoError(p.t, err)
	dir := p.t.TempDir()
	witness := exec.CommandContext(p.t.Context(), build(p.t), "witness", "--addr", addr, "--data-dir", dir)
	require.NoError(p.t, subprocess.Start(witness))
	p.t.Cleanup(func() { _ = witness.Wait() }) // it was killed
	p.Place("third.example.com:7675", addr)
	code := filepath.Join(p.Dir, "witness.code")
	require.NoError(p.t, os.Symlink(filepath.Join(dir, "code"), code))
	require.NoError(p.t, cluster.Eventually(waitLimit, func() error {
		_, err := p.north.Try(p.t.Context(), "site", "witness", addr, "--code-file", code)
		return err
	}))
}

// await waits until the status of the sites, as c sees it, meets a condition.
func (p *sitePair) await(c *cluster.Cluster, condition func(*adminapi.SitesStatus) bool) {
	p.t.Helper()
	require.NoError(p.t, cluster.Eventually(waitLimit, func() error {
		out, failure := c.Try(p.t.Context(), "site", "status") // the exit code is 1 during an outage
		var status adminapi.SitesStatus
		err := json.Unmarshal(out, &status)
		if err != nil || len(status.Sites) != 2 || !condition(&status) {
			return fmt.Errorf("the status is %s (%v)", out, failure)
		}
		return nil
	}))
}

func inSync(s *adminapi.SitesStatus) bool {
	return len(s.Troubles) == 0 && s.Sites[0].AsyncBehind.Changes+s.Sites[1].AsyncBehind.Changes == 0
}

func linkDown(s *adminapi.SitesStatus) bool { return !s.Sites[0].Link.Up }

// awaitSafeFailover waits until south has a lag report from north, and knows that its synchronous mirrors are complete. That takes some seconds
// longer than a healthy status, and changes the preview of a failover.
func (p *sitePair) awaitSafeFailover() {
	p.t.Helper()
	require.NoError(p.t, cluster.Eventually(waitLimit, func() error {
		out, failure := p.south.Try(p.t.Context(), "site", "switch", "--to", "south", "--force", "--old-site-is-stopped", "--dry-run")
		var plan adminapi.SwitchPlan
		err := json.Unmarshal(out, &plan)
		if err != nil || plan.Complete == 0 || plan.Switch.LastContact == 0 {
			return fmt.Errorf("the preview is %s (%v)", out, failure)
		}
		return nil
	}))
}

// loseNorth kills north after it has acknowledged a message in clicks that south never gets.
func (p *sitePair) loseNorth(unreplicated string) {
	p.t.Helper()
	p.await(p.north, inSync)
	p.await(p.south, inSync)
	p.awaitSafeFailover()
	p.south.Freeze(p.south.Nodes[0])
	p.await(p.north, linkDown)
	p.north.SendOnce("clicks", unreplicated)
	p.north.KillAll()
	p.south.Signal(p.south.Nodes[0], syscall.SIGCONT)
	p.await(p.south, linkDown)
}

// renumberNorth makes the change of the configuration that step 2 of the rebuild describes.
func (p *sitePair) renumberNorth() {
	p.north.Edit(p.north.Nodes[0], func(yaml string) string { return strings.Replace(yaml, "site: {number: 1,", "site: {number: 3,", 1) })
}

// requireRebuilt checks that north has all messages again, except the asynchronous one that was lost with its data.
func (p *sitePair) requireRebuilt() {
	p.north.RequireBodies("pay", "payment 1")
	p.north.RequireBodies("clicks", "click 1", "click 2")
}

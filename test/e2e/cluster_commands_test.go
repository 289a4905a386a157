//go:build integration

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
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
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/test/support/cluster"
)

// commandCluster is a cluster with a secret, access keys and messages. The tests disturb the subcommands of cmq cluster that change
// it.
type commandCluster struct {
	*cluster.Cluster
	t          *testing.T // of the running subtest
	secretFile string
	line       string // the line of the secret file that encrypts everything between subtests
	keys       []adminapi.Key
	messages   map[string]int // by queue
}

// TestClusterCommands runs each command twice at once, interrupts it, and kills its node. No replica, access key or message may be lost, and
// exit code 0 means that the work is done. The test of cmq cluster version --finalize needs an older release, and is in test/upgrade.
func TestClusterCommands(t *testing.T) {
	t.Parallel()
	c := startCommandCluster(t)
	for _, row := range []struct {
		name string
		run  func()
	}{
		{"status names the zone with a majority", c.statusNamesZone},
		{"reseal is skipped", c.resealSkipped},
		{"reseal twice at once", c.resealTwice},
		{"reseal interrupted", c.resealInterrupted},
		{"reseal with its node killed", c.resealKilled},
		{"empty twice at once", c.emptyTwice},
		{"empty interrupted", c.emptyInterrupted},
		{"empty with its node killed", c.emptyKilled},
		{"cancel twice at once", c.cancelTwice},
		{"cancel interrupted", c.cancelInterrupted},
		{"cancel with its node killed", c.cancelKilled},
	} {
		t.Run(row.name, func(t *testing.T) {
			c.t = t
			row.run()
			c.nothingIsLost()
		})
	}
}

func startCommandCluster(t *testing.T) *commandCluster {
	c := &commandCluster{t: t, secretFile: filepath.Join(t.TempDir(), "secret"), line: secret.New(), messages: map[string]int{"large": 64, "a": 5, "b": 5}}
	require.NoError(t, os.WriteFile(c.secretFile, []byte(c.line), 0o600))
	c.Cluster = start(t, cluster.Options{
		Config: "cluster.spread: \"off\"\ncluster.secret_file: " + c.secretFile,
		Zone:   func(id int) string { return []string{"east", "east", "west"}[id-1] },
	})
	for range 20 { // so that a reseal takes long enough to be disturbed in the middle
		var k adminapi.Key
		c.until(func() error {
			return postJSON(c.Nodes[0], adminapi.ChangeKey.Path, adminapi.KeyChange{Do: "create"}, &k)
		})
		c.keys = append(c.keys, k)
	}
	sdk := c.SDK(false, longTimeout)
	for name, count := range c.messages {
		c.until(func() error {
			_, _ = sdk.CreateQueue(t.Context(), name, client.Settings{}) // an earlier attempt may have created it
			_, err := sdk.Queue(name).Attributes(t.Context())
			return err
		})
		producer := sdk.Queue(name).NewProducer(client.ProducerOptions{RepeatUnknown: true})
		for range count {
			_, err := producer.Send(t.Context(), strings.Repeat("x", 32<<10))
			require.NoError(t, err)
		}
	}
	return c
}

func postJSON(n *cluster.Node, path string, request, answer any) error {
	body, _ := json.Marshal(request) // it has strings and numbers
	resp, err := adminClient.Post("http://"+n.Admin+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return adminRefusal{status: resp.StatusCode}
	}
	return json.NewDecoder(resp.Body).Decode(answer)
}

func (c *commandCluster) until(f func() error) {
	c.t.Helper()
	require.NoError(c.t, cluster.Eventually(time.Minute, f))
}

// get reads an admin route of the third node, which is never killed.
func (c *commandCluster) get(path string, answer any) {
	c.t.Helper()
	c.until(func() error {
		text, err := cluster.Get("http://" + c.Nodes[2].Admin + path)
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(text), answer)
	})
}

// succeed repeats a command at the third node until it exits with 0.
func (c *commandCluster) succeed(args ...string) string {
	c.t.Helper()
	out, err := retryCommand("", func() (string, error) {
		out, err := exec.Command(binary, append(args, "--admin", c.Nodes[2].Admin)...).CombinedOutput()
		return string(out), err
	})
	require.NoError(c.t, err)
	return out
}

func (c *commandCluster) restartKilled(n *cluster.Node) {
	c.Start(n)
	c.WaitReady(n)
}

func (c *commandCluster) nothingIsLost() {
	for _, n := range c.Nodes {
		c.WaitReady(n)
	}
	var nodes adminapi.Nodes
	c.get(adminapi.ListNodes.Path, &nodes)
	require.Len(c.t, nodes.Nodes, 3)
	for _, n := range nodes.Nodes {
		require.Len(c.t, n.Sets, 4, "replicas of node %d", n.Node)
	}
	for i, k := range c.keys {
		sdk, err := client.New("http://"+c.Nodes[i%3].HTTP, k.ID, k.Secret)
		require.NoError(c.t, err)
		c.until(func() error {
			_, err := sdk.ListTopics(c.t.Context(), client.ListOptions{})
			return err
		})
		sdk.Close()
	}
	sdk := c.SDK(false)
	for name, count := range c.messages {
		c.until(func() error {
			a, err := sdk.Queue(name).Attributes(c.t.Context())
			if err == nil && int(a.ActiveMsgNum) != count {
				return fmt.Errorf("queue %s has %d of %d messages", name, a.ActiveMsgNum, count)
			}
			return err
		})
	}
}

func (c *commandCluster) statusNamesZone() {
	for _, command := range [][]string{{"cluster", "status"}, {"doctor"}} {
		c.until(func() error {
			out, _ := exec.Command(binary, append(command, "--admin", c.Nodes[2].Admin)...).Output() // a busy machine causes findings
			if !strings.Contains(string(out), "2 of 3 replicas are in zone east") {
				return fmt.Errorf("%v prints:\n%s", command, out)
			}
			return nil
		})
	}
}

// reload writes the secret file and sends each running node a SIGHUP. It returns the nodes' log lines about the reload.
func (c *commandCluster) reload(lines ...string) (logs []string) {
	require.NoError(c.t, os.WriteFile(c.secretFile, []byte(strings.Join(lines, "\n")), 0o600))
	for _, n := range c.Nodes {
		if n.Pid() == 0 {
			continue
		}
		before := len(n.Log())
		c.Signal(n, syscall.SIGHUP)
		c.until(func() error {
			if !strings.Contains(n.Log()[before:], "the configuration was reloaded") {
				return fmt.Errorf("node %d has not reloaded", n.ID)
			}
			return nil
		})
		logs = append(logs, n.Log()[before:])
	}
	return logs
}

// beginRotation does the steps before cmq cluster reseal, and waits until the cluster knows of them.
func (c *commandCluster) beginRotation() {
	old := c.line
	c.line = secret.New()
	c.reload(old, c.line)
	c.reload(c.line, old)
	c.until(func() error {
		if s := c.sealing(); len(s.Without) > 0 {
			return fmt.Errorf("nodes %v have not registered the new line", s.Without)
		}
		return nil
	})
}

// finishRotation removes the old line, which every node must accept.
func (c *commandCluster) finishRotation() {
	require.Zero(c.t, c.sealing().Left())
	c.until(func() error {
		if logs := strings.Join(c.reload(c.line), ""); strings.Contains(logs, "is refused") {
			return fmt.Errorf("the reload was refused:\n%s", logs)
		}
		return nil
	})
}

func (c *commandCluster) sealing() *adminapi.EncryptionStatus {
	s := new(adminapi.EncryptionStatus)
	c.get(adminapi.GetEncryption.Path, s)
	return s
}

// awaitResealBegun returns as soon as the first secret is encrypted with the new line.
func (c *commandCluster) awaitResealBegun() {
	for deadline := time.Now().Add(5 * time.Second); time.Now().Before(deadline); { // an election may have failed the request
		if c.sealing().Left() <= len(c.keys) { // the first key of the cluster is not among these
			return
		}
	}
}

func (c *commandCluster) resealSkipped() {
	c.beginRotation()
	for _, log := range c.reload(c.line) {
		require.Regexp(c.t, "still encrypts \\d+ stored secrets.* cmq cluster reseal", log)
	}
	c.nothingIsLost()
	out, err := exec.Command(binary, "cluster", "status", "--admin", c.Nodes[0].Admin).Output()
	require.Error(c.t, err)
	require.Contains(c.t, string(out), "Do not restart the node")

	n := c.Nodes[0]
	c.Kill(n)
	c.Start(n)
	c.until(func() error {
		if !strings.Contains(n.Log(), "this node refuses to serve clients") {
			return fmt.Errorf("node %d has logged no refusal", n.ID)
		}
		return nil
	})
	c.succeed("cluster", "reseal") // the other nodes still have both lines in memory
	c.finishRotation()
}

func (c *commandCluster) resealTwice() {
	c.beginRotation()
	both := []*cluster.Command{c.Hold(c.Nodes[0], "cluster", "reseal"), c.Hold(c.Nodes[1], "cluster", "reseal")}
	for _, command := range both {
		command.Deliver()
	}
	for _, command := range both {
		if code, out := command.Wait(); code == 0 {
			require.Zero(c.t, c.sealing().Left(), out)
		}
	}
	c.succeed("cluster", "reseal")
	c.finishRotation()
}

func (c *commandCluster) resealInterrupted() {
	c.beginRotation()
	command := c.Hold(c.Nodes[0], "cluster", "reseal")
	command.Deliver()
	c.awaitResealBegun()
	code, out := command.Interrupt()
	c.nothingIsLost()
	c.succeed("cluster", "reseal")
	c.finishRotation()
	require.Equal(c.t, 130, code, out)
	require.Contains(c.t, out, "keep the old line")
}

// The killed node is down during the second reseal, and starts without the old line, with which its own files are still encrypted.
func (c *commandCluster) resealKilled() {
	c.beginRotation()
	n := c.Nodes[0]
	command := c.Hold(n, "cluster", "reseal")
	command.Deliver()
	c.awaitResealBegun()
	c.Kill(n)
	if code, out := command.Wait(); code == 0 {
		require.Zero(c.t, c.sealing().Left(), out)
	}
	c.succeed("cluster", "reseal")
	c.finishRotation()
	c.restartKilled(n)
}

func (c *commandCluster) setOf(queue string) api.SetID {
	var l adminapi.Layout
	c.get(adminapi.GetPlacement.Path+"?queue="+queue, &l)
	require.Len(c.t, l.Shards, 1)
	return l.Shards[0].Set
}

func (c *commandCluster) underWay() []adminapi.Relocation {
	var list adminapi.Relocations
	c.get(adminapi.ListRelocations.Path, &list)
	return list.UnderWay
}

func (c *commandCluster) awaitNoMoves() {
	c.until(func() error {
		if list := c.underWay(); len(list) > 0 {
			return fmt.Errorf("moves are under way: %+v", list)
		}
		return nil
	})
}

var emptySet1 = []string{"cluster", "empty", "1"}

// gatherOnSet1 moves all queues to set 1, so that cmq cluster empty 1 has work to do.
func (c *commandCluster) gatherOnSet1() { c.succeed("cluster", "empty", "2", "3") }

func (c *commandCluster) requireSet1Empty(output string) {
	for queue := range c.messages {
		require.NotEqual(c.t, api.SetID(1), c.setOf(queue), "queue %s after: %s", queue, output)
	}
}

func (c *commandCluster) emptyTwice() {
	c.gatherOnSet1()
	both := []*cluster.Command{c.Hold(c.Nodes[0], emptySet1...), c.Hold(c.Nodes[1], slices.Concat(emptySet1, []string{"--to", "3"})...)}
	for _, command := range both {
		command.Deliver()
	}
	for _, command := range both {
		if code, out := command.Wait(); code == 0 {
			c.requireSet1Empty(out)
		}
	}
	c.requireSet1Empty(c.succeed(emptySet1...))
}

func (c *commandCluster) emptyInterrupted() {
	c.gatherOnSet1()
	command := c.Hold(c.Nodes[0], emptySet1...)
	command.AwaitAnswer()
	code, out := command.Interrupt()
	require.Equal(c.t, 130, code, out)
	require.Contains(c.t, out, "repeat the command to move the rest")
	c.requireSet1Empty(c.succeed(emptySet1...))
}

func (c *commandCluster) emptyKilled() {
	c.gatherOnSet1()
	n := c.Nodes[0]
	command := c.Hold(n, emptySet1...)
	status := command.AwaitAnswer()
	c.Kill(n)
	if status != http.StatusOK { // an election interfered, so the command has not learned the addresses of the other nodes
		c.Start(n)
	}
	code, out := command.Wait()
	require.Zero(c.t, code, "it goes on through the other nodes: %s", out)
	c.requireSet1Empty(out)
	if status == http.StatusOK {
		c.restartKilled(n)
	}
}

var cancelLarge = []string{"cluster", "moves", "cancel", "large"}

// beginMove starts to copy the large queue to another set, and returns its current set.
func (c *commandCluster) beginMove() (from api.SetID) {
	from = c.setOf("large")
	change := adminapi.PlacementChange{Name: "large", Do: "move", To: []api.SetID{from%3 + 1}, Method: api.Copying.String()}
	c.until(func() error { return postJSON(c.Nodes[2], adminapi.GetPlacement.Path, change, new(adminapi.Layout)) })
	return from
}

// requireCancelOutcome waits for a cancel, which races with the copy, and checks its result against the queue's final set.
func (c *commandCluster) requireCancelOutcome(command *cluster.Command, from api.SetID) {
	code, out := command.Wait()
	c.t.Logf("exit code %d: %s", code, out)
	if code == 0 {
		require.Empty(c.t, c.underWay(), out)
	}
	switch {
	case strings.Contains(out, "cancelled: "):
		require.Zero(c.t, code, out)
		require.Equal(c.t, from, c.setOf("large"), out)
	case strings.Contains(out, "too late"):
		require.Equal(c.t, 1, code, out)
		require.NotEqual(c.t, from, c.setOf("large"), out)
	case code == 0:
		require.Contains(c.t, out, "no move, split or merge is in progress")
	}
}

func (c *commandCluster) cancelTwice() {
	both := []*cluster.Command{c.Hold(c.Nodes[0], cancelLarge...), c.Hold(c.Nodes[1], cancelLarge...)}
	from := c.beginMove()
	for _, command := range both {
		command.Deliver()
	}
	for _, command := range both {
		c.requireCancelOutcome(command, from)
	}
	c.awaitNoMoves()
}

func (c *commandCluster) cancelInterrupted() {
	command := c.Hold(c.Nodes[0], cancelLarge...)
	c.beginMove()
	command.AwaitAnswer()
	code, out := command.Interrupt()
	require.Equal(c.t, 130, code, out)
	c.awaitNoMoves()
}

func (c *commandCluster) cancelKilled() {
	n := c.Nodes[0]
	command := c.Hold(n, cancelLarge...)
	from := c.beginMove()
	command.AwaitAnswer()
	c.Kill(n)
	c.requireCancelOutcome(command, from)
	c.awaitNoMoves()
	c.restartKilled(n)
}

//go:build integration

package upgrade

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

// features uses accounts, alarms, jobs and moves once in each phase of an upgrade, and checks that the results of all earlier phases are still there.
type features struct {
	t      *testing.T
	c      *cluster.Cluster
	config string // of the nodes; it names the secret that encrypts the access keys
	phases []phase

	keyFile string // encrypts the backups and the restored directories; empty: they are not encrypted
}

// phase records the objects created in one phase. Its account, alarm rule and queue are named after the phase.
type phase struct {
	name string
	key  accessKey // of the account
	id   string    // of the message that waits in the queue
}

type accessKey struct {
	ID     string `json:"secretId"`
	Secret string `json:"secretKey"`
}

// use creates an account with a key, and an alarm rule. It sends a message with a header, has a job move the message to another
// queue, and moves that queue from set to set. Then it splits the queue of the load.
func (f *features) use(n *cluster.Node, name string) {
	t, sdk := f.t, f.c.SDK(false)
	p := phase{name: name}
	eventually(t, func() error {
		_, err := command(n.Binary, "account", "create", name, "--admin", n.Admin)
		if err != nil { // an earlier attempt may have created it
			_, missing := command(n.Binary, "account", "show", name, "--admin", n.Admin)
			if missing != nil {
				return err
			}
		}
		return nil
	})
	p.key = ask[accessKey](t, n, "key", "create", "--account", name)
	createQueue(t, f.clientOf(p.key, n), "own", client.Settings{})
	operate(t, n, "alarm", "rule", "set", name, "--metric", "active", "--above", "1000000")

	source := createQueue(t, sdk, name+"-source", shortLock())
	target := createQueue(t, sdk, name, shortLock())
	p.id = send(t, source, name, client.SendOptions{Headers: map[string]string{"phase": name}})
	eventually(t, func() error {
		_, failed := source.MoveMessages(t.Context(), name, client.JobOptions{})
		a, err := target.Attributes(t.Context())
		if err != nil || a.ActiveMsgNum == 0 {
			return errors.Join(errors.New("the job has not moved the message"), failed, err)
		}
		return nil
	})
	operate(t, n, "queue", "move", name, "--copy", "--to", "1")
	operate(t, n, "queue", "move", name, "--copy", "--to", "2")
	operate(t, n, "queue", "split", "work", "--to", []string{"1,2", "2,3", "1,3"}[len(f.phases)%3])

	f.phases = append(f.phases, p)
	f.check(n)
}

// check asks one node, with that node's program, for the results of all phases.
func (f *features) check(n *cluster.Node) {
	t := f.t
	lists := func(args ...string) {
		t.Helper()
		eventually(t, func() error {
			out := operate(t, n, args...)
			for _, p := range f.phases {
				if !strings.Contains(out, p.name) {
					return fmt.Errorf("cmq %s does not list %s:\n%s", strings.Join(args, " "), p.name, out)
				}
			}
			return nil
		})
	}
	lists("account", "list")
	lists("alarm", "rule", "list")
	lists("audit", "list")
	operate(t, n, "usage")
	operate(t, n, "node", "list")

	sdk := f.c.Client(n.ID-1, false)
	for _, p := range f.phases {
		f.keyWorks(p.key, n)
		eventually(t, func() error {
			trace, err := sdk.Trace(t.Context(), p.id)
			if err == nil && len(trace.Events) == 0 {
				return fmt.Errorf("message %s has no events", p.id)
			}
			return err
		})
	}
}

func (f *features) clientOf(key accessKey, n *cluster.Node) *client.Client {
	sdk, err := client.New("http://"+n.HTTP, key.ID, key.Secret)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { sdk.Close() })
	return sdk
}

// keyWorks checks that a node lets the key see the queue of its account.
func (f *features) keyWorks(key accessKey, n *cluster.Node) {
	q := f.clientOf(key, n).Queue("own")
	eventually(f.t, func() error {
		_, err := q.Attributes(f.t.Context())
		return err
	})
}

// receiveFrom takes the message of each phase out of a cluster.
func (f *features) receiveFrom(c *cluster.Cluster) {
	for _, p := range f.phases {
		m := receive(f.t, c.SDK(false).Queue(p.name), p.id)
		require.Equal(f.t, p.name, m.Body)
		require.Equal(f.t, p.name, m.Headers.Get("phase"))
	}
}

// backupCommand returns the arguments for a subcommand of cmq backup, with the keys that it needs.
func (f *features) backupCommand(subcommand string, args ...string) []string {
	args = append([]string{"backup", subcommand}, args...)
	if f.keyFile == "" {
		return args
	}
	if subcommand == "restore" {
		args = append(args, "--storage-key-file", f.keyFile)
	}
	return append(args, "--key-file", f.keyFile)
}

// backup copies the running cluster with the program of a node, and returns the directory of the copy.
func (f *features) backup(n *cluster.Node) string {
	place := filepath.Join(f.t.TempDir(), "backup")
	operate(f.t, n, f.backupCommand("create", place)...)
	return place
}

// restore uses a program to verify and restore a backup and to run the restored cluster, which must have the keys and messages of all phases so far.
func (f *features) restore(place, binary string) {
	t, dir := f.t, filepath.Join(f.t.TempDir(), "data")
	_, err := command(binary, f.backupCommand("verify", place)...)
	require.NoError(t, err)
	_, err = command(binary, f.backupCommand("restore", place, dir)...)
	require.NoError(t, err)
	c := cluster.Start(t, cluster.Options{Binary: binary, Nodes: 1, Config: f.config, Dir: func(int) string { return dir }})
	for _, p := range f.phases {
		f.keyWorks(p.key, c.Nodes[0])
	}
	f.receiveFrom(c)
	stop(t, c, c.Nodes[0])
}

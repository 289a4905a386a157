//go:build integration

package upgrade

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/cluster"
)

// unfinalized is a cluster that began with a release and runs this program on all nodes. Its queue work has one message.
type unfinalized struct {
	*cluster.Cluster
	t  *testing.T
	id string // of the message
}

func startUnfinalized(t *testing.T) *unfinalized {
	released, this := binaries(t)
	u := &unfinalized{t: t, Cluster: cluster.Start(t, cluster.Options{Binary: released, Config: settings})}
	u.id = send(t, createQueue(t, u.SDK(false), "work", shortLock()), "before the upgrade", client.SendOptions{})
	u.KillAll()
	for _, n := range u.Nodes {
		n.Binary = this
		u.Start(n)
	}
	u.awaitFinalizable()
	return u
}

func (u *unfinalized) awaitFinalizable() {
	for _, n := range u.Nodes {
		u.WaitReady(n)
		eventually(u.t, func() error {
			if l := ask[adminapi.Levels](u.t, n, "cluster", "version"); l.Next != api.NewestLevel {
				return fmt.Errorf("node %d says %+v", n.ID, l)
			}
			return nil
		})
	}
}

// requireDoneIfSuccessful waits for the command. Exit code 0 means that all sets have the newest level.
func (u *unfinalized) requireDoneIfSuccessful(command *cluster.Command) {
	code, out := command.Wait()
	u.t.Logf("exit code %d: %s", code, out)
	if code == 0 {
		require.Contains(u.t, out, fmt.Sprintf("is at feature level %d", api.NewestLevel))
		require.NotContains(u.t, out, "not at this level yet")
		awaitNewestLevel(u.t, u.Nodes[2])
	}
}

// disturbFinalize checks that the command can be repeated whatever happens to it, and that no replica or message is lost.
func disturbFinalize(t *testing.T) {
	args := []string{"cluster", "version", "--finalize"}
	for name, disturb := range map[string]func(*testing.T, *unfinalized){
		"twice at once": func(_ *testing.T, u *unfinalized) {
			one, two := u.Hold(u.Nodes[0], args...), u.Hold(u.Nodes[1], args...)
			one.Deliver()
			two.Deliver()
			u.requireDoneIfSuccessful(one)
			u.requireDoneIfSuccessful(two)
		},
		"interrupted": func(t *testing.T, u *unfinalized) {
			command := u.Hold(u.Nodes[0], args...)
			command.Deliver()
			code, out := command.Interrupt()
			require.Equal(t, 130, code, out)
			require.Contains(t, out, "the feature level may have been raised")
		},
		"its node is killed": func(_ *testing.T, u *unfinalized) {
			n := u.Nodes[0]
			command := u.Hold(n, args...)
			command.Deliver()
			u.Kill(n)
			u.requireDoneIfSuccessful(command)
			u.Start(n)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := startUnfinalized(t)
			disturb(t, u)
			finalize(t, u.Cluster)
			for _, n := range ask[adminapi.Levels](t, u.Nodes[0], "cluster", "version").Nodes {
				require.Equal(t, 4, n.Replicas, "node %d", n.Node)
			}
			require.Equal(t, "before the upgrade", receive(t, u.SDK(false).Queue("work"), u.id).Body)
		})
	}
}

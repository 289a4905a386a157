package recovery

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/ops/inspect"
	"github.com/opencmq/cmq/internal/ops/inspect/inspecttest"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/internal/store"
)

type noMessages struct{}

func (noMessages) Weigh(func(lo, hi, bytes uint64)) error           { return nil }
func (noMessages) Each(uint64, uint64, func(store.Run) error) error { return nil }

// oneOfFive creates the directory of a node whose log has 162 messages and then later ones.
func oneOfFive(t *testing.T, node api.NodeID, lacksMessages bool, later int) string {
	w := inspecttest.NewOn(t, node, 1, 2, 3, 4, 5)
	for range 80 {
		w.Send(w.Work, 2, 400)
	}
	for range 2 { // the log is kept back to the previous snapshot
		w.Send(w.Work, 1, 30)
		if lacksMessages {
			w.SnapshotKeeping(func(store.Live) store.Live { return noMessages{} })
		} else {
			w.Snapshot()
		}
	}
	for range later {
		w.Send(w.Work, 1, 30)
	}
	w.Kill()
	return w.Dir
}

func TestCompleteReplicaIsPreferred(t *testing.T) {
	p, err := Survey(vfs.OS(), Request{Dirs: []string{oneOfFive(t, 1, true, 0), oneOfFive(t, 2, false, 0)}})
	require.NoError(t, err)
	require.EqualValues(t, 2, p.Sets[1].Successor.Node)
	require.NotContains(t, p.Text(), "lacks")
}

func TestNewestReplicaGetsItsMissingMessagesFromAnOlderOne(t *testing.T) {
	newest, older := oneOfFive(t, 1, true, 3), oneOfFive(t, 2, false, 0)
	before := inspecttest.Fingerprint(t, newest)
	alone := survey(t, newest)
	missing := alone.Sets[1].Successor.Missing
	require.Positive(t, missing)
	require.Contains(t, alone.Text(), fmt.Sprintf("also loses %d older messages", missing))

	p, err := Survey(vfs.OS(), Request{Dirs: []string{newest, older}})
	require.NoError(t, err)
	require.Equal(t, before, inspecttest.Fingerprint(t, newest), "a plan changes nothing")
	require.Equal(t, missing, p.Sets[1].Successor.Supplied)
	require.Zero(t, p.Sets[1].Successor.Missing)
	require.NoError(t, p.Apply())
	require.EqualValues(t, 165, queues(t, newest)["work"].Active) // queues requires every message to be in a file
}

func TestSilenceDoesNotProveThatANodeIsLost(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.secret")
	require.NoError(t, os.WriteFile(file, []byte(secret.New()), 0o600))
	ring, err := secret.Read(file)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		state := meta.New()
		members := []api.Node{{ID: 1}, {ID: 2, Peer: "127.0.0.1:2"}, {ID: 3, Peer: "127.0.0.1:3"}}
		bootstrap := controller.Plan(1, members, api.AccessKey{}, &api.Limits{})
		state.ApplyBatch(&meta.Batch{Level: api.FirstLevel, Commands: []meta.Command{bootstrap}})
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
			if addr == members[1].Peer {
				return nil, syscall.ECONNREFUSED
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		p := &Plan{Lost: ids{2, 3}, nodes: []*inspect.Node{{}}}
		require.NoError(t, p.checkOthersAreDown(&Request{Dial: dial}, state.Table()))
		require.Contains(t, p.Text(), "No answer came from node 3 within")

		p.Silent = nil
		noRoute := func(context.Context, string, string) (net.Conn, error) { return nil, syscall.EHOSTUNREACH }
		require.NoError(t, p.checkOthersAreDown(&Request{Dial: noRoute}, state.Table()))
		require.EqualValues(t, ids{2, 3}, p.Silent)

		frozen := func(context.Context, string, string) (net.Conn, error) {
			near, _ := net.Pipe()
			return near, nil
		}
		require.ErrorContains(t, p.checkOthersAreDown(&Request{Dial: frozen}, state.Table()), "may be a running node")
		withSecret := &Request{Dial: frozen, Proof: peerauth.New(ring, nil)}
		require.ErrorContains(t, p.checkOthersAreDown(withSecret, state.Table()), "it hangs or has stopped")
	})
}

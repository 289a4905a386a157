//go:build soak && unix

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/cluster"
)

// keyQueue gets the messages that try a key.
const keyQueue = "keys"

// createdKey is the output of cmq key create.
type createdKey struct{ SecretID, SecretKey string }

// revocations are the steps that end a key's access. Here, they all delete a permanent key.
var revocations = []string{"revoke", "block", "narrow-rule"}

// attempt runs an operator's command at a node. As in the random test, the cluster may refuse it.
func (r *mixedSite) attempt(n *cluster.Node, args ...string) bool {
	ctx, cancel := context.WithTimeout(r.t.Context(), 10*time.Second)
	defer cancel()
	_, err := r.TryAt(ctx, n, args...)
	r.t.Logf("cmq %s at node %d: error %v", args, n.ID, err)
	return err == nil
}

// relocate starts to move, split or merge the queue of the load. It does not cancel.
func (r *mixedSite) relocate(do string) {
	args := []string{"queue", do, loadQueue, "--no-wait"}
	switch do {
	case "move":
		r.moves++
		args = append(args, "--to", strconv.Itoa(1+r.moves%3))
	case "cancel":
		return
	}
	r.attemptAtAnyNode(args...)
}

func (r *mixedSite) attemptAtAnyNode(args ...string) {
	for _, n := range r.Nodes {
		if n.Pid() != 0 && !r.suspended[n] {
			r.attempt(n, args...)
			return
		}
	}
}

// createKey creates a key, and waits until every node accepts it.
func (sites mixedRun) createKey(name string) {
	key := cluster.Ask[createdKey](sites[0].Cluster, "key", "create")[0]
	for _, s := range sites {
		s.keys[name] = key
		for _, n := range s.Nodes {
			require.NoError(s.t, cluster.Eventually(time.Minute, func() error { return s.sendWithKey(name, n) }))
		}
	}
}

func (r *mixedSite) revoke(name string, n *cluster.Node) {
	if r.attempt(n, "key", "delete", r.keys[name].SecretID, "--yes") {
		r.revoked[name] = true
	}
}

// checkRevoked tries a deleted key at all nodes at once, so that a resumed process has no time to catch up.
func (r *mixedSite) checkRevoked(name string) {
	if !r.revoked[name] {
		return
	}
	var sends sync.WaitGroup
	for _, n := range r.Nodes {
		sends.Go(func() { assert.Error(r.t, r.sendWithKey(name, n), "node %d accepts the deleted key %s", n.ID, name) })
	}
	sends.Wait()
}

// requireKeysRefused waits until every node of every site refuses the deleted keys. A timeout is not a refusal.
func (sites mixedRun) requireKeysRefused() {
	for _, deleter := range sites {
		for name := range deleter.revoked {
			for _, s := range sites {
				s.each(s.name, func(n *cluster.Node) { s.requireRefused(name, n) })
			}
		}
	}
}

func (r *mixedSite) requireRefused(name string, n *cluster.Node) {
	const authenticationFailed = 4100
	require.NoError(r.t, cluster.Eventually(time.Minute, func() error {
		err := r.sendWithKey(name, n)
		if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Code == authenticationFailed {
			return nil
		}
		return fmt.Errorf("node %s%d does not refuse the deleted key %s: error %v", r.name, n.ID, name, err)
	}))
}

func (r *mixedSite) sendWithKey(name string, n *cluster.Node) error {
	key := r.keys[name]
	c, err := client.New("http://"+n.HTTP, key.SecretID, key.SecretKey, client.WithRetries(0), client.WithTimeout(4*time.Second))
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Queue(keyQueue).Send(r.t.Context(), name)
	return err
}

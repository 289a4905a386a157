//go:build linux && faults

package faults

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

// Twenty rolling restarts of all nodes fail no send behind any recipe, and store none twice. The model of the Service
// is left out, because Kubernetes removes a pod from its Service before it stops the node.
func TestBalancersThroughRollingRestarts(t *testing.T) {
	if !InNetwork(t, cmq) {
		return
	}
	const rounds = 20
	s := newBalancerScene(t)
	for _, b := range balancers(t) {
		if b.name != "Service" {
			s.addClients(b)
			s.addBoto3(b)
		}
	}
	sends, failures := s.sendDuring(func() {
		for range rounds {
			for _, n := range s.Nodes {
				s.restart(n)
			}
		}
	})
	for _, sender := range s.senders {
		t.Logf("%s | %d of %d failed", sender.name, len(failures[sender]), sends)
		for _, f := range failures[sender] {
			t.Errorf("%s, after %v: %v", sender.name, f.began, f.err)
		}
	}
	s.requireStoredOnce(s.Client(0, true, client.WithRetries(3)).Queue("events"))
}

// restart restarts a node as the manual says.
func (s *balancerScene) restart(n *cluster.Node) {
	require.NoError(s.t, cluster.Eventually(time.Minute, func() error {
		_, err := s.Try(s.t.Context(), "node", "can-stop", fmt.Sprint(n.ID))
		return err
	}))
	s.Signal(n, syscall.SIGTERM)
	require.Zero(s.t, n.Ended())
	s.Start(n)
	s.WaitReady(n)
}

// sendDuring lets all senders send while work runs. It returns the number of sends of each, and their failures.
func (s *balancerScene) sendDuring(work func()) (sends int, failures map[*balancedSender][]failedSend) {
	ctx, stop := context.WithCancel(s.t.Context())
	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer stop()
	traffic.Go(func() {
		failures = s.sendWhile("during", func(begun int) bool {
			sends = begun
			return ctx.Err() == nil
		})
	})
	work()
	return // the deferred calls wait for the results
}

// addBoto3 adds a sender that uses Debian's boto3. It sends one message at a time, and keeps its connection.
func (s *balancerScene) addBoto3(b balancer) {
	endpoint := strings.Replace(b.url(), address(Outside), "127.0.0.1", 1)
	authority := filepath.Join(s.certificates, "ca.pem")
	python := exec.Command("/usr/bin/python3", "testdata/send.py", endpoint, authority)
	python.Env = []string{
		"AWS_ACCESS_KEY_ID=" + cluster.SecretID, "AWS_SECRET_ACCESS_KEY=" + cluster.SecretKey,
		"AWS_CONFIG_FILE=" + os.DevNull, "AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull, "AWS_EC2_METADATA_DISABLED=true",
	}
	python.Stderr = s.t.Output()
	bodies, err := python.StdinPipe()
	require.NoError(s.t, err)
	output, err := python.StdoutPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, python.Start())
	s.t.Cleanup(func() {
		bodies.Close()
		assert.NoError(s.t, python.Wait())
	})

	var mu sync.Mutex
	results := bufio.NewScanner(output)
	send := func(body string) error {
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintln(bodies, body) // if this fails, so does Scan
		if !results.Scan() {
			return errors.New("send.py has ended; it needs the Debian package python3-boto3")
		}
		if results.Text() != "" {
			return errors.New(results.Text())
		}
		return nil
	}
	name := b.name + " | boto3"
	require.NoError(s.t, send(name))
	s.senders = append(s.senders, &balancedSender{name, b, false, send})
}

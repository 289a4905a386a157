package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
)

// balancer is HAProxy in front of the nodes, configured as in docs/operate/cluster.md.
type balancer struct {
	cmd  *exec.Cmd
	addr string
	stop func()
}

const haproxyConfig = `defaults
    mode http
    option abortonclose
    option forwardfor
    timeout connect 1s
    timeout client 60s
    timeout server 60s
frontend clients
    bind %s
    default_backend nodes
backend nodes
    balance leastconn
    option httpchk GET /readyz
    option redispatch 1
    option http-buffer-request
    retries 2
    retry-on conn-failure 503
    default-server check inter %dms fall 1 rise 1
`

// startBalancer starts HAProxy for the nodes at these addresses. Some of the nodes may start later.
func (o *options) startBalancer(program, dir string, nodes []string, checkInterval time.Duration) (*balancer, error) {
	addr, err := freePort()
	if err != nil {
		return nil, err
	}
	var config strings.Builder
	fmt.Fprintf(&config, haproxyConfig, addr, checkInterval.Milliseconds())
	for i, node := range nodes {
		fmt.Fprintf(&config, "    server node%d %s\n", i+1, node)
	}
	file := filepath.Join(dir, "haproxy.cfg")
	if err := os.WriteFile(file, []byte(config.String()), 0o600); err != nil {
		return nil, err
	}
	b := &balancer{cmd: exec.Command(program, "-db", "-f", file), addr: addr}
	b.cmd.Stderr = os.Stderr
	if err := b.cmd.Start(); err != nil {
		return nil, err
	}
	b.stop = o.cleanups.add(func() {
		_ = b.cmd.Process.Kill()
		_ = b.cmd.Wait()
	})
	return b, nil
}

// client returns a client that knows only the address of the balancer. It waits until requests succeed.
func (b *balancer) client() (*client.Client, error) {
	cl, err := client.New("http://"+b.addr, secretID, secretKey)
	if err != nil {
		return nil, err
	}
	answered := 0 // consecutive successes: at first the balancer assumes that all nodes are ready
	for begin := time.Now(); answered < 40; pause(context.Background(), 50*time.Millisecond) {
		answered++
		if _, err := cl.ListQueues(context.Background(), client.ListOptions{Limit: 1}); err != nil {
			answered = 0
			if time.Since(begin) > time.Minute {
				return nil, err
			}
		}
	}
	return cl, nil
}

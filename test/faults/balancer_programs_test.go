//go:build linux && faults

package faults

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/proxies"
)

// balancer is a row of the table in docs/operate/proxy.md. The nodes of a Network have the addresses of the recipes.
type balancer struct {
	name    string
	program func(t *testing.T, config string) (exited <-chan struct{})
	config  string
	port    int           // replaces 7670, and the next one replaces 7671
	tls     bool          // clients use TLS
	repeats bool          // it passes a refused request to another node
	notices time.Duration // after this time, it must avoid a bad node
}

func balancers(t *testing.T) []balancer {
	const (
		byHealthCheck = 5 * time.Second  // an interval, a check's timeout, and the node's lease of 3 s
		byTimeout     = 10 * time.Second // proxy_read_timeout of plain POSTs
	)
	recipe := func(page, heading string) string { return proxies.Recipe(t, "operate/"+page, heading) }
	service, byProbe := serviceModel(t)
	return []balancer{
		{"HAProxy, HTTP", proxies.HAProxy, recipe("cluster.md", "A balancer"), 8010, true, true, byHealthCheck},
		{
			"HAProxy, TCP", proxies.HAProxy, recipe("proxy.md", "HAProxy for TLS and the TCP protocol"),
			8020, true, false, byHealthCheck,
		},
		{"nginx", proxies.Nginx, recipe("proxy.md", "nginx"), 8030, false, true, byTimeout},
		{"nginx with TLS", proxies.Nginx, recipe("proxy.md", "nginx with TLS"), 8040, true, true, byTimeout},
		{"Service", proxies.HAProxy, service, 8050, true, false, byProbe},
	}
}

// serviceModel returns a configuration of HAProxy that acts like the chart's Service: each connection goes to a random
// node that passes the chart's readiness probe, and nothing is retried. It also returns how long the probe can take.
func serviceModel(t *testing.T) (string, time.Duration) {
	chart, err := os.ReadFile("../../packaging/helm/cmq/templates/nodes.yaml")
	require.NoError(t, err)
	_, probe, found := strings.Cut(string(chart), "readinessProbe:")
	require.True(t, found)
	value := func(name string) int {
		n, err := strconv.Atoi(regexp.MustCompile(name + `: (\d+)`).FindStringSubmatch(probe)[1])
		require.NoError(t, err)
		return n
	}
	period, timeout, failures := value("periodSeconds"), value("timeoutSeconds"), value("failureThreshold")
	config := fmt.Sprintf(`defaults
    mode tcp
    timeout connect 90s
    timeout client 90s
    timeout server 90s
    retries 0
listen http
    bind :7670
    balance random(1)
    option httpchk GET /readyz
    default-server check port 7673 inter %ds fall %d rise 1
    server node1 10.0.0.1:7670
    server node2 10.0.0.2:7670
    server node3 10.0.0.3:7670
`, period, failures)
	return config, time.Duration(failures*(period+timeout)) * time.Second
}

func (b balancer) url() string {
	if b.tls {
		return fmt.Sprintf("https://%s:%d", address(Outside), b.port)
	}
	return fmt.Sprintf("http://%s:%d", address(Outside), b.port)
}

// tcpURL is empty if the balancer does not serve the TCP protocol.
func (b balancer) tcpURL() string {
	if !strings.Contains(b.config, "bind :7671") {
		return ""
	}
	return fmt.Sprintf("tcps://%s:%d", address(Outside), b.port+1)
}

// start runs the recipe with other ports and files. A recipe without TLS claims to have it, as plain POSTs require.
func (b balancer) start(t *testing.T, certificates string) {
	b.program(t, strings.NewReplacer(
		"bind :7670", fmt.Sprint("bind :", b.port),
		"bind :7671", fmt.Sprint("bind :", b.port+1),
		"listen 7670", fmt.Sprint("listen ", b.port),
		"/etc/cmq", certificates,
		"$scheme", "https",
	).Replace(b.config))
}

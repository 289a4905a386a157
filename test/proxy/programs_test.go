//go:build integration && linux

package proxy

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
	"github.com/opencmq/cmq/test/support/proxies"
)

// waitTimeout limits every wait for a process.
const waitTimeout = time.Minute

// frontend maps each port on which a recipe listens to the address that the test uses instead.
type frontend map[string]string

var (
	listenLine = regexp.MustCompile(`(bind :|listen )(\d+)`)
	nodeHTTP   = regexp.MustCompile(`10\.0\.0\.[123]:7670`)
	nodeTCP    = regexp.MustCompile(`10\.0\.0\.[123]:7671`)
)

// localize replaces the addresses and file names of a recipe.
func (s *server) localize(t *testing.T, config string) (string, frontend) {
	front := frontend{}
	config = listenLine.ReplaceAllStringFunc(config, func(line string) string {
		parts := listenLine.FindStringSubmatch(line)
		front[parts[2]] = reserve(t)
		return strings.TrimSuffix(parts[1], ":") + front[parts[2]]
	})
	_, httpPort, err := net.SplitHostPort(s.HTTP)
	require.NoError(t, err)
	config = nodeTCP.ReplaceAllString(nodeHTTP.ReplaceAllString(config, s.HTTP), s.TCP)
	return strings.NewReplacer("check port 7670", "check port "+httpPort, "127.0.0.1:7673", s.Admin, "/etc/cmq", s.certificates).Replace(config), front
}

func reserve(t *testing.T) string {
	addr, err := loopback.Reserve()
	require.NoError(t, err)
	return addr
}

// startHAProxy returns when the health check of every server has succeeded. Until its first check, HAProxy assumes that a server is up.
func startHAProxy(t *testing.T, s *server, config string) frontend {
	if s.clientTLS == nil {
		config = proxies.WithoutTLS(config)
	}
	config, front := s.localize(t, config)
	stats := reserve(t)
	awaitListening(t, front, proxies.HAProxy(t, "    stats socket ipv4@"+stats+"\n"+config))
	require.NoError(t, cluster.Eventually(waitTimeout, func() error { return checksPassed(stats) }))
	return front
}

func checksPassed(statsAddr string) error {
	conn, err := net.Dial("tcp", statsAddr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "show stat -1 4 -1\n"); err != nil { // 4: only servers
		return err
	}
	rows, err := csv.NewReader(conn).ReadAll()
	if err != nil || len(rows) < 2 {
		return fmt.Errorf("HAProxy lists no server: %v", err)
	}
	status, code := slices.Index(rows[0], "check_status"), slices.Index(rows[0], "check_code")
	for _, row := range rows[1:] {
		if row[status] != "L7OK" {
			return fmt.Errorf("the health check of %s gives %s %s", row[1], row[status], row[code])
		}
	}
	return nil
}

// startNginx runs a configuration for the http block.
func startNginx(t *testing.T, s *server, config string) frontend {
	config, front := s.localize(t, config)
	awaitListening(t, front, proxies.Nginx(t, config))
	return front
}

// awaitListening returns when the proxy accepts connections.
func awaitListening(t *testing.T, front frontend, exited <-chan struct{}) {
	for _, addr := range front {
		require.NoError(t, cluster.Eventually(waitTimeout, func() error {
			select {
			case <-exited:
				return cluster.Final(errors.New("the proxy has exited"))
			default:
			}
			conn, err := net.Dial("tcp", addr)
			if err != nil {
				return err
			}
			return conn.Close()
		}))
	}
}

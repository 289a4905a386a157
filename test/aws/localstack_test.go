//go:build integration

package aws

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScriptForLocalStackRunsUnchanged(t *testing.T) {
	cacheDir(t)
	s := newInMemoryShell(t, build(t), installAWSCLI(t))
	s.copy("localstack")
	server := s.start("cmq dev --any-aws-key --http-addr 127.0.0.1:0 --tcp-addr 127.0.0.1:0 --peer-addr 127.0.0.1:0 --admin-addr 127.0.0.1:0")
	require.NoError(t, server.awaitOutput("Ctrl-C"))
	port := regexp.MustCompile(`CMQ_ENDPOINT=http://127\.0\.0\.1:(\d+)`).FindStringSubmatch(server.output())
	require.NotNil(t, port, server.output())
	require.Contains(t, s.run("EDGE_PORT="+port[1]+" bash setup.sh"), "setup complete")
}

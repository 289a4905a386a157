//go:build integration

package packaging

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node/config"
)

// packagingDir has the files under test.
const packagingDir = "../../packaging/"

// read returns the text of a file, whose path is relative to packagingDir.
func read(t *testing.T, path string) string {
	data, err := os.ReadFile(packagingDir + path)
	require.NoError(t, err)
	return string(data)
}

// number returns the number that follows words in text.
func number(t *testing.T, text, words string) int {
	found := regexp.MustCompile(`(?m)` + regexp.QuoteMeta(words) + `(\d+)$`).FindStringSubmatch(text)
	require.NotNil(t, found, words)
	n, err := strconv.Atoi(found[1])
	require.NoError(t, err)
	return n
}

func TestServiceFitsTheDefaults(t *testing.T) {
	unit, c := read(t, "linux/cmq.service"), config.Default()
	require.Greater(t, time.Duration(number(t, unit, "TimeoutStopSec="))*time.Second, c.Shutdown.Deadline)
	require.Greater(t, number(t, unit, "LimitNOFILE="), 2*c.Limits.TCPConnections)
}

func TestServiceAllowsWhatTheNodeNeeds(t *testing.T) {
	unit := read(t, "linux/cmq.service")
	require.Regexp(t, `(?m)^RestrictAddressFamilies=.*\bAF_NETLINK\b`, unit, "net.InterfaceAddrs, which the push guard calls, needs netlink")
	require.NotRegexp(t, `(?m)^(ProtectProc|ProcSubset)=`, unit, "the node reads the groups of other users' processes in /proc")
	require.Contains(t, unit, "\nStartLimitIntervalSec=0\n", "systemd must not give up after several crashes")
}

// The packaged configuration needs only an access key to be valid, also with its cluster lines uncommented.
func TestExampleConfigurationLacksOnlyTheKey(t *testing.T) {
	file := t.TempDir() + "/cluster.secret"
	require.NoError(t, os.WriteFile(file, []byte(secret.New()), 0o600))
	example := strings.ReplaceAll(read(t, "linux/cmq.yaml"), "/etc/cmq/cluster.secret", file)
	for name, text := range map[string]string{
		"as it comes": example,
		"of three":    regexp.MustCompile(`(?m)^# ?((?:node|cluster|http|tcp|peer|  .*):.*|    - .*)$`).ReplaceAllString(example, "$1"),
	} {
		file := t.TempDir() + "/cmq.yaml"
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		_, err := config.Load(config.Sources{File: file})
		require.ErrorContains(t, err, "configuration has 2 problems", name)
		c, err := config.Load(config.Sources{File: file, Environ: []string{"CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b"}})
		require.NoError(t, err, name)
		require.Equal(t, "/var/lib/cmq", c.DataDir)
		require.Equal(t, name == "of three", len(c.Cluster.Nodes) == 3, name)
	}
}

// The chart names the version of the program that it deploys, and uses only settings that exist.
func TestChartFitsTheProgram(t *testing.T) {
	version := strings.TrimSpace(read(t, "../cmd/cmq/VERSION"))
	chart := read(t, "helm/cmq/Chart.yaml")
	require.Contains(t, chart, "\nversion: "+version+"\n")
	require.Contains(t, chart, "\nappVersion: "+version+"\n")
	known := []string{"CMQ_SERVER_CA"} // for commands in a pod
	for _, k := range config.Keys() {
		known = append(known, k.Env)
	}
	for _, file := range []string{"helm/cmq/templates/nodes.yaml", "helm/cmq/templates/_helpers.tpl", "Containerfile"} {
		used := regexp.MustCompile(`\bCMQ_[A-Z_]+[A-Z]\b`).FindAllString(strings.ReplaceAll(read(t, file), "CMQ_DEFAULT_", "CMQ_"), -1)
		require.NotEmpty(t, used, file)
		require.Subset(t, known, used, file)
	}
	values := read(t, "helm/cmq/values.yaml")
	require.Equal(t, config.Default().Shutdown.Deadline, time.Duration(number(t, values, "shutdownSeconds: "))*time.Second)
}

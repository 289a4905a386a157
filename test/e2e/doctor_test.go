//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
)

// runDoctor runs cmq doctor against a node, and returns its exit code and one line for each finding.
func runDoctor(t *testing.T, n *cluster.Node) (code int, found []string) {
	t.Helper()
	out, err := exec.Command(binary, "doctor", "--admin", n.Admin, "-o", "json").Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code = exit.ExitCode()
	} else {
		require.NoError(t, err)
	}
	var reports []struct {
		Findings []struct{ Level, Subject, What string }
	}
	require.NoError(t, json.Unmarshal(out, &reports), string(out))
	for _, f := range reports[0].Findings {
		found = append(found, f.Level+": "+f.Subject+": "+f.What)
	}
	return code, found
}

func notAboutDiskSpeed(finding string) bool {
	return !strings.Contains(finding, "a disk write with fsync takes")
}

// cmq doctor reports a healthy cluster of three nodes, then one node down, and then two.
func TestDoctorOfARunningCluster(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{})
	until := func(node int, code int, part string) {
		t.Helper()
		require.NoError(t, cluster.Eventually(60*time.Second, func() error {
			got, found := runDoctor(t, c.Nodes[node])
			if got == 1 && len(found) > 0 && !slices.ContainsFunc(found, notAboutDiskSpeed) {
				got = 0 // the speed of the disk depends on what else runs on the machine
			}
			if text := strings.Join(found, "\n"); got != code || !strings.Contains(text, part) {
				return fmt.Errorf("exit %d:\n%s", got, text)
			}
			return nil
		}))
	}
	for i := range c.Nodes {
		until(i, 0, "")
	}
	c.Kill(c.Nodes[2])
	until(0, 1, "node 3 does not answer")
	c.Kill(c.Nodes[1])
	until(0, 1, "the replica set has no leader")
}

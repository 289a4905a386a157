//go:build integration

package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

const operatePages = "../../docs/operate"

// TestAlerts: each alerting rule uses one metric and has a summary, and docs/operate/monitoring.md lists each rule with its metric.
func TestAlerts(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.Join(operatePages, "alerts.yaml"))
	require.NoError(t, err)
	page, err := os.ReadFile(filepath.Join(operatePages, "monitoring.md"))
	require.NoError(t, err)
	var rules struct {
		Groups []struct {
			Name  string
			Rules []struct {
				Alert, Expr, For    string
				Labels, Annotations map[string]string
			}
		}
	}
	decoder := yaml.NewDecoder(strings.NewReader(string(text)))
	decoder.KnownFields(true)
	require.NoError(t, decoder.Decode(&rules))
	require.Len(t, rules.Groups, 3)
	require.Len(t, rules.Groups[0].Rules, 8)
	rows := 0
	for _, g := range rules.Groups {
		for _, r := range g.Rules {
			names := regexp.MustCompile(`\bcmq_\w+`).FindAllString(r.Expr, -1)
			require.Len(t, slices.Compact(names), 1, r.Expr) // test/surface checks that nodes export these metrics
			require.Contains(t, string(page), fmt.Sprintf("| `%s` | `%s` | ", r.Alert, names[0]))
			require.NotEmpty(t, r.Annotations["summary"])
			rows++
		}
	}
	require.Equal(t, rows, strings.Count(string(page), "\n| `Cmq"))
}

// TestTroubleshooting: the messages that the troubleshooting page quotes match those of the program.
func TestTroubleshooting(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(filepath.Join(operatePages, "troubleshooting.md"))
	require.NoError(t, err)
	var code strings.Builder
	for _, dir := range []string{"../../cmd", "../../internal"} {
		require.NoError(t, filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				var text []byte
				text, err = os.ReadFile(path)
				code.Write(text)
			}
			return err
		}))
	}
	tried := 0
	for _, row := range regexp.MustCompile("(?m)^\\| (`[^|]*`) \\|").FindAllStringSubmatch(string(page), -1) {
		for _, said := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(row[1], -1) {
			require.Contains(t, code.String(), said[1])
			tried++
		}
	}
	require.Greater(t, tried, 25)
}

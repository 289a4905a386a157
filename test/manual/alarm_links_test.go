//go:build integration

package manual

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/observe/alarm"
	"github.com/opencmq/cmq/internal/observe/alarm/runbook"
)

// TestAlarmsLinkToRunbooks: each built-in alarm and each Prometheus rule has the link that the index of the runbooks gives for it.
// TestLinksLeadSomewhere, in test/lint, checks that the links of the index work.
func TestAlarmsLinkToRunbooks(t *testing.T) {
	t.Parallel()
	index := runbookLinks(t, "../../docs/runbooks/README.md")
	var described []byte
	for _, name := range []string{"alarms.md", "sites.md"} {
		page, err := os.ReadFile(filepath.Join(operatePages, name))
		require.NoError(t, err)
		described = append(described, page...)
	}
	actual := map[string]string{}
	for _, rule := range alarm.Rules(nil, &api.Sites{Other: api.Site{Number: 2}}, api.NewestLevel) {
		actual[rule.Name] = runbook.URL(rule.Name)
		assert.True(t, bytes.Contains(described, []byte("| `"+rule.Name+"` | ")), "no page describes the rule %s", rule.Name)
	}

	text, err := os.ReadFile(filepath.Join(operatePages, "alerts.yaml"))
	require.NoError(t, err)
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr string
				Annotations map[string]string
			}
		}
	}
	require.NoError(t, yaml.Unmarshal(text, &file))
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			label := runbook.URL(alarmOfAlert(rule.Expr))
			actual[rule.Alert] = strings.Replace(rule.Annotations["runbook_url"], "{{ $labels.runbook }}", label, 1)
		}
	}
	delete(actual, "CmqAlarm") // it links to the runbook of the rule that fires
	require.Equal(t, index, actual)
}

// runbookLinks reads the table rows that begin with names of alarms and end with a link. It returns the URL for each name.
func runbookLinks(t *testing.T, page string) map[string]string {
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	rows := regexp.MustCompile("(?m)^\\| (`[^|]*`) \\|.*\\]\\(([^)]+)\\) \\|$")
	urls := map[string]string{}
	for _, row := range rows.FindAllStringSubmatch(string(text), -1) {
		for name := range strings.SplitSeq(row[1], ", ") {
			urls[strings.Trim(name, "`")] = runbook.Base + row[2]
		}
	}
	return urls
}

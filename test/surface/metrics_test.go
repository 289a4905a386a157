package surface

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/cluster"
)

var (
	kind   = regexp.MustCompile(`(?m)^# TYPE (cmq_\w+) (\w+)$`)
	sample = regexp.MustCompile(`(?m)^(cmq_\w+)\{(.*)\} `)
	label  = regexp.MustCompile(`(\w+)="`)
)

var (
	series = regexp.MustCompile(`(?m)^(cmq_\w+)(?:\{(.*)\})? `)
	used   = regexp.MustCompile(`\bcmq_\w+`)
	picked = regexp.MustCompile(`by \(([^)]+)\)|(\w+)=~?"`)
)

// monitored looks whether a node has everything that the expressions of the alerts and the dashboard are about, with the labels that they use.
func monitored(t *testing.T, text string) {
	labels := map[string]string{"cmq_peer_certificate_days_left": "", "cmq_client_certificate_days_left": ""} // this node has no certificates
	labels["cmq_site_link_up"], labels["cmq_site_behind_seconds"] = "", ""                                    // nor another site
	for _, s := range series.FindAllStringSubmatch(text, -1) {
		labels[s[1]] = s[2]
	}
	for _, file := range []string{"alerts.yaml", "dashboard.json"} {
		data, err := os.ReadFile("../../docs/operate/" + file)
		require.NoError(t, err)
		expressions := 0
		for line := range strings.Lines(strings.ReplaceAll(string(data), `\"`, `"`)) {
			if !regexp.MustCompile(`^ *"?expr"?: `).MatchString(line) {
				continue
			}
			expressions++
			has := "job instance "
			for _, name := range used.FindAllString(line, -1) {
				require.Contains(t, labels, name, "%s: %s", file, line)
				has += labels[name]
			}
			for _, l := range picked.FindAllStringSubmatch(line, -1) {
				for _, label := range strings.Split(l[1]+l[2], ", ") {
					require.Regexp(t, `\b`+label+`\b`, has, "%s: %s", file, line)
				}
			}
		}
		require.Greater(t, expressions, 10, file)
	}
}

// metrics lists those of a node, with their types and labels.
func metrics(t *testing.T, admin string) (lines []string) {
	for _, path := range []string{"/livez", "/readyz", "/metrics/queues"} {
		_, err := cluster.Get(admin + path)
		require.NoError(t, err)
		lines = append(lines, "GET "+path)
	}
	text, err := cluster.Get(admin + "/metrics")
	require.NoError(t, err)
	monitored(t, text)
	for _, m := range kind.FindAllStringSubmatch(text, -1) {
		lines = append(lines, strings.Join(m[1:], " "))
	}
	for _, s := range sample.FindAllStringSubmatch(text, -1) {
		for _, l := range label.FindAllStringSubmatch(s[2], -1) {
			lines = append(lines, s[1]+" of each "+l[1])
		}
	}
	return lines
}

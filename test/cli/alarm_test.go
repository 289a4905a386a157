//go:build integration

package cli_test

import (
	"bytes"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestAlarmAndHistoryCommands(t *testing.T) {
	t.Parallel()
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		signed := client.VerifyPush(r.Header, body, time.Hour, "t0ken") == nil
		if r.URL.Path != "/t0ken" || !signed {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer hook.Close()
	dir := filepath.Join(t.TempDir(), "d")
	withDev(t, dir, func(p servercmd.NodeAddrs, _ *devRun) {
		for _, c := range []struct {
			line string
			code int
			want string
		}{
			{"alarm list", exit.OK, "alarms are sent nowhere"},
			{"alarm channel set ops webhook URL/wrong", exit.OK, "ops webhook 127.0.0.1"},
			{"alarm channel test ops", exit.Failure, "did not arrive"},
			{"alarm channel set ops webhook URL/t0ken --signing-secret t0ken -o json", exit.OK, `"kind": "webhook"`},
			{"alarm channel set ops webhook URL/other --critical-only", exit.OK, "critical"},
			{"alarm channel set ops webhook URL/t0ken", exit.OK, "critical"},
			{"alarm channel test ops", exit.OK, "accepted ops"},
			{"alarm channel test opz", exit.Failure, `no channel "opz"`},
			{"alarm channel set x pager URL", exit.Failure, "unknown channel kind"},
			{"alarm channel set x slack t0ken", exit.Failure, "not http or https"},
			{"alarm channel set x slack URL --signing-secret t0ken", exit.Failure, "does not sign its notifications"},
			{"alarm channel set x mail ops@shop.example", exit.Failure, "push.smtp_addr"},
			{"alarm rule set deep --above 1", exit.Usage, "needs --metric"},
			{"alarm rule set deep --metric oldest --above 10", exit.Usage, "needs a unit"},
			{"alarm rule set deep --metric active --above 10 --clear 20", exit.Failure, "where it still fires"},
			{"alarm rule set deep --metric active --above 10 --channel x", exit.Failure, `no channel "x"`},
			{"alarm rule set deep --metric active --above 10 --clear 2 --channel ops --account first", exit.OK,
				"deep queue of account first ready > 10 at 2 warning ops ok"},
			{"alarm rule set deep --for 5m", exit.OK, "ready > 10 for 5m at 2 warning ops"},
			{"alarm rule set deep --match a --match b --except c --except d", exit.OK, "queue a,b except c,d"},
			{"alarm rule set deep", exit.OK, "matches nothing that exists now; check its account and name patterns cmq: no channel receives the rule's warning alarms"},
			{"alarm rule set deep --above 5 --below 9", exit.Usage, "not both"},
			{"alarm rule set room --metric disk-free --below 1M --disabled", exit.OK, "room node disk-free < 1MiB at 1MiB warning all disabled"},
			{"alarm channel delete ops", exit.Failure, "rule deep sends to channel ops"},
			{"alarm rule delete deep", exit.OK, "deleted deep"},
			{"alarm rule delete old-messages", exit.Failure, "--disabled"},
			{"alarm rule set old-messages --above 5m", exit.OK, "oldest > 5m for 1m at 5m"},
			{"alarm rule delete old-messages", exit.OK, "reset old-messages"},
			{"alarm rule list", exit.OK, "oldest > 1h for 1m at 30m"},
			{"alarm silence --rule dead-leters", exit.Failure, "dead-letters"},
			{"alarm silence --for 100d", exit.Failure, "within 90 days"},
			{"alarm silence --match a-*", exit.OK, "1 * * a-*"},
			{"alarm unsilence 1", exit.OK, "ended 1"},
			{"alarm silences -o json", exit.OK, "[]"},
			{"alarm ack 77", exit.Failure, "alarm 77 is not active"},
			{"alarm ack dead-letters", exit.Usage, "is not an ID"},
			{"alarm history --limit -1", exit.Failure, "0 or more"},
			{"audit list", exit.OK, "PutAlarmChannel channel ops to 127.0.0.1"},
			{"audit list", exit.OK, "rule room (disabled): disk-free < 1048576 for 0s"},
			{"alarm silence --match=", exit.Usage, "--match is empty"},
			{"alarm silence --match typo", exit.OK, "matches nothing"},
			{"alarm history --rule typo", exit.Failure, "no rule"},
			{"alarm list --severity high", exit.Failure, "warning or critical"},
			{"history queue q --account 1 --secret-id x", exit.Usage, "only its own account"},
			{"history cluster --metric in,down -o csv", exit.OK, "TIME,IN,DOWN"},
			{"history node 9", exit.Failure, "there is no node 9"},
			{"history queue q --account first", exit.Failure, "there is no queue q"},
			{"history node 1 --metric dead", exit.Usage, `no metric "dead"`},
			{"history cluster --since 1h --until 2h", exit.Usage, "not before the end"},
		} {
			var out bytes.Buffer
			code := cli.Run(t.Context(), &app.App{Stdout: &out, Stderr: &out}, cli.StartNode, append(strings.Fields(strings.Replace(c.line, "URL", hook.URL, 1)), "--admin", p.Admin))
			assert.Equal(t, c.code, code, "%s: %s", c.line, &out)
			assert.Contains(t, strings.Join(strings.Fields(out.String()), " "), c.want, c.line)
			assert.NotContains(t, out.String(), "t0ken", c.line)
		}
	})
	require.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.Contains(path, "set-000") {
			return err
		}
		data, err := os.ReadFile(path)
		require.False(t, bytes.Contains(data, []byte("t0ken")), "%s has a channel's secret in clear", path)
		return err
	}))
}

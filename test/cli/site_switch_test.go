//go:build integration

package cli_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestSwitchCommandsConfirmForcedFailover(t *testing.T) {
	t.Parallel()
	plan := func(fields string) string { return `{"from":"north","to":"south",` + fields + `}` }
	var (
		ready       = plan(`"checks":[{"name":"link"}]`)
		seeding     = plan(`"checks":[{"name":"seeding","trouble":"not whole","passing":true}]`)
		paused      = plan(`"checks":[{"name":"link","trouble":"it is paused"}]`)
		stoppedPlan = plan(`"switch":{"forced":true,"stopped":true,"heard":1},"behind":{"messages":212}`)
		begun       = plan(`"ordered":true,"switch":{"order":17,"began":1}`)
		over        = plan(`"ordered":true,"switch":{"order":17,"began":1,"ended":41}`)
	)
	const linked = `{"reached":true,"other":{"name":"north"}}`
	status := func(queues string) string {
		return `{"linked":true,"sites":[{"answers":true},{"answers":true}],"queues":[` + queues + `]}`
	}
	const force = "switch --to south --force --old-site-is-stopped"
	for name, row := range map[string]struct {
		line, typed string
		answers     []string // the command must request all of them
		code        int
		says        string
	}{
		"planned": {"switch --to south", "", []string{ready, begun, `{"order":17,"began":1,"ended":41}`}, 0,
			"south is active for all queues and topics; the switch took 40ms"},
		"given up":       {"switch --to south", "", []string{ready, begun, `{"order":17,"ended":2,"why":"too slow"}`}, exit.Failure, "aborted: too slow"},
		"dry":            {"switch --to south --dry-run", "", []string{ready}, 0, "nothing was changed"},
		"prevented":      {"return", "", []string{paused}, exit.Failure, `FAILED   check "the link is up and not paused": it is paused`},
		"prevented late": {"switch --to south", "", []string{ready, paused}, exit.Failure, `nothing was done, because the check "the link is up`},
		"a return waits": {"return", "", []string{seeding, ready, over}, 0, "south is active"},
		"not confirmed":  {force, "north\n", []string{stoppedPlan}, exit.Usage, "SPLIT BRAIN: both sites serve"},
		"confirmed":      {force, "south\n", []string{stoppedPlan, over}, 0, "lag at that time: 212 messages"},
		"never copied": {force + " --dry-run", "", []string{plan(`"switch":{"forced":true,"heard":1},"blank":1,"blankNames":"pay"`)}, 0,
			"is not known.\nNEVER COPIED to this site, so they start empty, without any of their messages: pay."},
		"active already":        {"switch --to south", "", []string{plan(`"already":true`)}, 0, "south is active for all queues and topics already"},
		"no time":               {"return --timeout -1s", "", nil, exit.Usage, "cannot be negative"},
		"witness removal --yes": {"witness --remove --old-site-is-stopped --yes", "", []string{`{}`}, 0, "keep the other site stopped"},
		"a link waits": {"link c", "", []string{linked, status(`{"seeding":true},{}`), status(`{"alone":true},{}`), status(`{},{}`)}, 0,
			"1 of 2 queues and topics are copied"},
		"flag without --force": {"switch --to south --old-site-is-stopped", "", nil, exit.Usage, "only be used with --force"},
		"standalone":           {"standalone --old-site-is-stopped --yes", "", []string{ready, over}, 0, "south now continues without north"},
		"standalone asks":      {"standalone", "", []string{ready}, exit.Usage, "not confirmed"},
		"a witness":            {"witness third:1 --code c", "", []string{`{"addr":"third:1"}`}, 0, "third:1 is the witness"},
		"witness without code": {"witness third:1", "", nil, exit.Usage, "--code-file"},
		"witness removal asks": {"witness --remove --old-site-is-stopped", "", nil, exit.Usage, "Keep the other site stopped"},
	} {
		var asked atomic.Int32
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if i := int(asked.Add(1)) - 1; i < len(row.answers) {
				_, _ = w.Write([]byte(row.answers[i]))
			}
		}))
		var out bytes.Buffer
		a := &app.App{Stdin: strings.NewReader(row.typed), Stdout: &out, Stderr: &out, WaitTimeout: time.Nanosecond}
		code := cli.Run(t.Context(), a, cli.StartNode, append(strings.Fields("site "+row.line), "--admin", node.URL))
		node.Close()
		require.Equal(t, row.code, code, "%s: %s", name, &out)
		require.Contains(t, out.String(), row.says, name)
		require.Len(t, row.answers, int(asked.Load()), name)
	}
}

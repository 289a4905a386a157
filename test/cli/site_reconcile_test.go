//go:build integration

package cli_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/site/status"
)

// runReconcile runs cmq site reconcile at the old site of a fake pair. The promoted site returns one entry on each page, and a gap.
func runReconcile(t *testing.T, stdin, line string) (code int, out string, asked []api.Reconcile) {
	sent := time.UnixMilli(1_800_000_000_118)
	lines := []api.ReportEntryWithMessage{
		{
			Kind: api.OnlyAtOldSite, Account: "1", Queue: "-pay", ID: 4503599627378688, Sent: sent, Confirmed: true, Bytes: 2,
			NewSite: api.NewSiteNeverReceived, AccountName: "shop", Body: []byte("h\xff"),
		},
		{
			Kind: api.DoneAtOldSite, Account: "1", Topic: "news", Subscription: "mail", Confirmed: true, Count: 7,
			NewSite: api.NewSiteNeverReceived,
		},
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var ask adminapi.Reconcile
		var answer adminapi.Reconciled
		_ = json.NewDecoder(r.Body).Decode(&ask)
		switch {
		case ask.Gaps != nil:
			answer.Gaps = []api.FailoverGap{{Account: "1", AccountName: "shop", Queue: "orders", ForkTime: sent, LastIDs: []api.MsgID{9007199254749184}}}
		case ask.Entries == nil:
			answer.Site = &adminapi.ReconcileSite{Number: 2, Other: "south", Paused: true, Forced: ask.OtherSite, Units: 3}
		case !ask.Entries.Settled && len(ask.Entries.IDs) == 0:
			asked = append(asked, *ask.Entries)
			l := lines[ask.Entries.From.Seq]
			answer.Page = api.ReportPage{Entries: []api.ReportEntryWithMessage{l},
				Kinds: map[api.DiscrepancyKind]api.DiscrepancyCounts{l.Kind: {Open: l.Messages()}}, Done: 1}
			if ask.Entries.From.Seq == 0 {
				answer.Page.Next = &api.Position{Seq: 1}
				answer.Page.MissingIDs = api.MissingIDs{Entries: 3, Delayed: 2}
			}
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	var text bytes.Buffer
	a := &app.App{Stdin: strings.NewReader(stdin), Stdout: &text, Stderr: &text}
	code = cli.Run(t.Context(), a, cli.StartNode, append(strings.Fields("site reconcile "+line), "--admin", node.URL))
	node.Close()
	return code, text.String(), asked
}

func TestReconcileShowsTheReport(t *testing.T) {
	ids := "queue;msg_id\norders;9007199254749184\norders;9007199254753280\n-pay;4503599627378688\nordres;9007199254753280\n"
	for line, says := range map[string][]string{
		"": {"done-there       7          0                    0", "news/mail  (up to 7)", "only-there  shop ", "\nshop     orders",
			"msg_id >= 9007199254749185 AND msg_id < 13510798882111488", "msg_uuid >= '" + api.MsgID(9007199254749185).UUID(0)},
		"-o csv":              {"only-there,1,'-pay,,,4503599627378688,2027-01-15T08:00:00.118Z,,true,2,,,never,,," + api.MsgID(4503599627378688).UUID(0) + "\n", "may be incomplete"},
		"-o json":             {`{"kind":"done-there","account":"1","topic":"news","subscription":"mail","confirmed":true,"count":7,"here":"never"}` + "\n"},
		"--summary -o csv":    {"kind,open,waiting,settled\n", "the link is paused"},
		"--id 7":              {"No entry has the id 7"},
		"--drop --id 7":       {"no unsettled entry has the id 7"},
		"--export -":          {`"accountName":"shop"`, `"msg_id":"4503599627378688"`, `"msgBodyBase64":"aP8="`},
		"--restore --dry-run": {"2  would be brought"},
		"--restore":           {"2  brought"},
		"--match - -o csv":    {"orders,2,came,\n", "orders,3,never-came,\n", "'-pay,4,never-came,only-there\n", "ordres,5,unknown,\n", `"ordres" is the correct queue name`},
	} {
		code, out, _ := runReconcile(t, ids, line)
		require.Equal(t, exit.OK, code, out)
		for _, text := range says {
			require.Contains(t, out, text, line)
		}
	}
	_, out, _ := runReconcile(t, "9007199254753280\n", "--match -")
	require.Contains(t, out, "name it with --queue")
	_, out, _ = runReconcile(t, "9007199254753280\n", "--match - --queue orders")
	require.Contains(t, out, "1 never reached the new site")

	uuid := api.MsgID(9007199254753280).UUID(0)
	_, out, _ = runReconcile(t, "QueueUrl,MessageId\nhttps://h/000000000001/orders,"+uuid+"\n", "--match - -o csv")
	require.Contains(t, out, uuid+",orders,2,never-came,\n")
	_, out, _ = runReconcile(t, "", "--id "+uuid)
	require.Contains(t, out, "No entry has the id "+uuid)
}

func TestReconcileSettlesOnlySelectedEntries(t *testing.T) {
	for line, kinds := range map[string][]api.DiscrepancyKind{
		"--restore": {api.OnlyAtOldSite}, "--drop --queue pay": {api.DeletedAtOldSite}, "--drop --kind gone-there": {api.GoneAtOldSite}, "--dismiss --all": nil,
		"--restore --kind missing,prepared": {api.OnlyAtOldSite, api.PreparedAtOldSite},
	} {
		_, _, asked := runReconcile(t, "", line)
		require.Equal(t, kinds, asked[0].Kinds, line)
	}
	kept := filepath.Join(t.TempDir(), "kept")
	require.NoError(t, os.WriteFile(kept, nil, 0o600))
	for _, line := range []string{"--dismiss", "--drop --queue=", "--drop --id=", "--drop --id 12x", "--kind only", "--restore --all", "--restore --drop",
		"--export " + kept} {
		code, out, asked := runReconcile(t, "", line)
		require.Equal(t, exit.Usage, code, "%s: %s", line, out)
		require.Empty(t, asked, line)
	}
}

func TestEveryFormOfTheReportSaysThatIDsAreMissing(t *testing.T) {
	lines := []string{"", "-o csv", "-o json", "--summary", "--export -", "--restore", "--restore --dry-run", "--match -"}
	for _, line := range lines {
		code, out, _ := runReconcile(t, "4503599627378688\n", line)
		require.Zero(t, code, out)
		require.Contains(t, out, "3 entries of the report have no message id", line)
		require.Contains(t, out, "2 of these messages were delayed", line)
	}
	for _, line := range []string{"--summary -o json", "--restore -o json"} {
		_, out, _ := runReconcile(t, "", line)
		require.Contains(t, out, `"missing_ids"`, line)
	}
}

func TestReconcileSaysThatDiskSpaceIsLacking(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			waits := adminapi.SiteTrouble{Kind: status.TroubleReportWaits}
			_ = json.NewEncoder(w).Encode(adminapi.SitesStatus{Troubles: []adminapi.SiteTrouble{waits}})
			return
		}
		var ask adminapi.Reconcile
		var answer adminapi.Reconciled
		_ = json.NewDecoder(r.Body).Decode(&ask)
		switch {
		case ask.Gaps != nil:
			answer.Gaps = []api.FailoverGap{{Account: "1", Queue: "orders"}}
		case ask.Entries == nil:
			answer.Site = &adminapi.ReconcileSite{Other: "north", Forced: !ask.OtherSite}
		case ask.Entries.Settle != "":
			refusal := adminapi.Wrap(adminapi.CodeConflict, api.ErrDiskFull)
			refusal.SetHeaders(w.Header())
			http.Error(w, refusal.Message, refusal.Status)
			return
		default:
			answer.Page.Kinds = map[api.DiscrepancyKind]api.DiscrepancyCounts{api.OnlyAtOldSite: {Open: 12}}
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	defer node.Close()
	run := func(flag string) (int, string) {
		var text bytes.Buffer
		a := &app.App{Stdin: strings.NewReader(""), Stdout: &text, Stderr: &text}
		code := cli.Run(t.Context(), a, cli.StartNode, []string{"site", "reconcile", flag, "--admin", node.URL})
		return code, text.String()
	}
	code, out := run("--restore")
	require.NotEqual(t, exit.OK, code, out)
	require.Contains(t, out, "entries left: 12")
	require.Contains(t, out, "run the consumers")

	code, out = run("--summary")
	require.Equal(t, exit.OK, code, out)
	require.Contains(t, out, "because it waits for disk space at the new site")
}

package console

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// reportPage renders the Reconciliation page for a report with one page of open entries and one of settled entries.
func reportPage(t *testing.T, lang, query string, open, settled api.ReportPage) string {
	admin := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != adminapi.ReconcileSites.Path {
			http.NotFound(w, r)
			return
		}
		var ask adminapi.Reconcile
		require.NoError(t, json.NewDecoder(r.Body).Decode(&ask))
		answer := adminapi.Reconciled{Site: &adminapi.ReconcileSite{Forced: true}, Page: open}
		if ask.Entries != nil && ask.Entries.Settled {
			answer.Page = settled
		}
		_, _ = w.Write(api.Payload(answer))
	}
	key := &api.AccessKey{ID: "id", Secret: "secret", Enabled: true, Owner: api.Operators}
	c := New(Config{
		Path: "/", Monitor: idleMonitor{}, Keys: (*oneKey)(key), SessionKeys: func() [][]byte { return nil },
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), Admin: http.HandlerFunc(admin),
	})
	w := httptest.NewRecorder()
	r := httptest.NewRequest(http.MethodGet, "/sites/uncertain"+query, nil)
	r.Header.Set("Accept-Language", lang)
	name := c.newPageRequest(w, r).cookieName(operatorCookie)
	r.AddCookie(&http.Cookie{Name: name, Value: c.newSessionCookie(key, time.Now())})
	c.ServeHTTP(w, r)
	require.Equal(t, http.StatusOK, w.Code, w.Body.String())
	return w.Body.String()
}

func TestReconciliationPageWarnsOfMissingIDs(t *testing.T) {
	page := func(kind api.DiscrepancyKind, id api.MsgID, missing api.MissingIDs) api.ReportPage {
		entry := api.ReportEntry{Kind: kind, Account: "1", Queue: "pay", ID: id}
		return api.ReportPage{Entries: []api.ReportEntryWithMessage{{ReportEntry: entry}}, MissingIDs: missing}
	}
	complete := page(api.OnlyAtOldSite, 17, api.MissingIDs{})
	plain := page(api.GoneAtOldSite, 0, api.MissingIDs{Entries: 4})
	delayed := page(api.GoneAtOldSite, 0, api.MissingIDs{Entries: 3, Delayed: 2})
	for lang, want := range map[string]struct{ entries, delayed, cell string }{
		"en": {"Entries without a message ID: 7.", "Delayed messages among these entries: 2.", "<td>unknown</td>"},
		"zh": {"有 7 条记录没有消息 ID", "其中有 2 条", "<td>未知</td>"},
	} {
		for _, query := range []string{"", "?kind=only-there"} {
			got := reportPage(t, lang, query, plain, delayed)
			require.Contains(t, got, want.entries, query)
			require.Contains(t, got, want.delayed, query)
		}
		got := reportPage(t, lang, "", complete, plain)
		require.Contains(t, got, want.cell)
		require.Regexp(t, `<p class="note">[^<]*</p>`, got, "no message was delayed, so the note has one part")
		require.NotContains(t, reportPage(t, lang, "", complete, complete), `<p class="note">`)
	}
}

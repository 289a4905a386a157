//go:build integration

package cli_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestPriceBooks(t *testing.T) {
	admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		var row adminapi.UsageRow
		row.Requests, row.OutBytes = 2e6, 1e9
		w.Write(api.Payload(adminapi.Usage{Rows: []adminapi.UsageRow{row}}))
	}))
	defer admin.Close()
	usage := func(book string) (int, string, string) {
		return call(t, "", "", "usage", "--admin", admin.URL, "--prices", fileWith(t, book))
	}
	for _, book := range []string{
		"currency: EUR\nmillion_requests: 0.40\ngb_out: 0.08\n",
		"\xef\xbb\xbf---\r\nmillion_requests: '0.40' # list price\r\ngb_out: 8e-2\r\n---\r\n",
		`{"million_requests": 0.4, "gb_out": 0.08, "gb_in": 0}`,
	} {
		code, out, errs := usage(book)
		require.Equal(t, exit.OK, code, errs)
		require.Contains(t, out, " 0.880000\n", book)
	}
	for _, row := range []struct{ book, want string }{
		{"million_requests:\ngb_out: 0.08\n", "yaml:1: million_requests has no value"},
		{"gb_in: ~\n", "gb_in has no value"},
		{"currency: ''\n", "currency has no value"},
		{"million_request: 0.40\n", "did you mean million_requests?"},
		{"gb_in: 1200,40\n", "use a decimal point: 1200.40"},
		{"gb_in: 1,200\n", "without a currency or thousands separators"},
		{"gb_in: -1\n", "a number of 0 or more"},
		{"gb_in: 1\ngb_in: 2\n", "yaml:2: gb_in is given twice"},
		{"gb_in: 1\n---\ngb_out: 2\n", `after a line "---"`},
		{"currency:\u00a0EUR\ngb_in: 1\n", "no-break space"},
		{"# nothing yet\n", "is empty"},
	} {
		code, _, errs := usage(row.book)
		require.Equal(t, exit.Usage, code, row.book)
		require.Contains(t, errs, row.want, row.book)
	}
}

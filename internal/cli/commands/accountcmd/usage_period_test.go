package accountcmd

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestUsageAsksForTheHourThatContainsTheStart(t *testing.T) {
	now := time.Date(2027, 1, 5, 21, 1, 0, 0, time.UTC)
	for _, row := range []struct{ since, until, query, period string }{
		{"1h", "", "from=2027-01-05T20:00:00Z", "2027-01-05T20:00:00Z to 2027-01-05T21:01:00Z"},
		{"4h", "2h", "from=2027-01-05T17:00:00Z&to=2027-01-05T19:00:00Z", "T17:00:00Z to 2027-01-05T19:00:00Z"},
		{"", "2h", "to=2027-01-05T19:00:00Z", "to 2027-01-05T19:00:00Z"},
	} {
		ask := url.Values{}
		period, err := setUsagePeriod(ask, row.since, row.until, now)
		require.NoError(t, err)
		want, err := url.ParseQuery(row.query)
		require.NoError(t, err)
		require.Equal(t, want, ask)
		require.Contains(t, period, row.period)
	}
}

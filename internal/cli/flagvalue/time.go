package flagvalue

import (
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/base/quantity"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// ParseTime parses the value of a time flag: a duration before now, Unix seconds, or an RFC 3339 time.
func ParseTime(flag, s string, now time.Time) (time.Time, error) {
	if d, err := quantity.ParseDuration(s); err == nil && s != "0" && d >= 0 {
		return now.Add(-d), nil
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil && n > 0 {
		if n < 1e9 { // before September 2001, so the user has probably forgotten a unit
			return time.Time{}, exit.Usagef("--%s %s needs a unit, such as %sm for minutes ago; Unix seconds have ten digits", flag, s, s)
		}
		return time.Unix(n, 0), nil
	}
	if t, err := time.Parse(time.RFC3339, s); err == nil {
		return t, nil
	}
	return time.Time{}, exit.Usagef("--%s %q is not a valid time; examples: 2026-01-31T12:00:00Z, 1769860800 (Unix seconds), 90s or 2h (ago)", flag, s)
}

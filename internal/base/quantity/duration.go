// Package quantity parses the durations and sizes that people type. Flags, definition files, settings and the console
// all use it, so that they accept the same spellings. Callers check the sign and the range.
package quantity

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// ParseDuration accepts Go's syntax, such as 90s, 1h30m or 500ms, with an optional leading number of days, as in 7d or
// 1d12h. A day always has 24 hours, regardless of daylight saving time. Only 0 needs no unit.
func ParseDuration(s string) (time.Duration, error) {
	s = withoutSpaces(s)
	days, rest, has := strings.Cut(s, "d")
	if !has {
		days, rest = "", s
	}
	total := time.Duration(0)
	if has {
		hours, err := time.ParseDuration(days + "h")
		total = hours * 24
		if err != nil || total/24 != hours || strings.Trim(days, "0123456789.") != "" {
			return 0, errDuration(s)
		}
	}
	if rest == "" && has {
		return total, nil
	}
	d, err := time.ParseDuration(rest)
	if err != nil || (has && (d < 0 || total+d < total)) {
		return 0, errDuration(s)
	}
	return total + d, nil
}

func errDuration(s string) error {
	if s != "" && strings.Trim(s, "0123456789") == "" {
		return fmt.Errorf("a duration needs a unit: %ss, %sm, %sh or %sd", s, s, s, s)
	}
	return errors.New("durations are written as 90s, 15m, 1h30m or 7d")
}

// withoutSpaces removes the spaces between numbers and units. It leaves a text such as "1 5m" unchanged, and so
// invalid.
func withoutSpaces(text string) string {
	words := strings.Fields(text)
	for i := 1; i < len(words); i++ {
		before := words[i-1]
		if isNumeric(before[len(before)-1]) == isNumeric(words[i][0]) {
			return text
		}
	}
	return strings.Join(words, "")
}

func isNumeric(c byte) bool { return c == '.' || ('0' <= c && c <= '9') }

package output

import (
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// Subject names a queue or topic in a table.
func Subject(s adminapi.Subject) string {
	if s.Topic {
		return s.Name + " (topic)"
	}
	return s.Name
}

// MessageState returns the name of a message's state for a table. JSON output keeps the API's names.
func MessageState(state string) string {
	switch state {
	case "locked":
		return "in flight"
	case "dead":
		return "dead-lettered"
	}
	return state
}

// ParseMessageState is the inverse of MessageState. It returns any other text unchanged.
func ParseMessageState(text string) string {
	switch text {
	case "in flight", "in-flight":
		return "locked"
	case "dead-lettered":
		return "dead"
	}
	return text
}

// Duration formats d without trailing zero units: 1h instead of 1h0m0s.
func Duration(d time.Duration) string {
	text := d.String()
	for _, zero := range []string{"0s", "0m"} {
		if rest := strings.TrimSuffix(text, zero); strings.HasSuffix(rest, "m") || strings.HasSuffix(rest, "h") {
			text = rest
		}
	}
	return text
}

// Size formats a number of bytes with a unit.
func Size(n int64) string { return adminapi.Size(uint64(n)) }

// Time formats a time for a table, or returns "-" for the zero time.
func Time(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

// MaxErrorChars is the number of characters of a consumer's error text that a table shows.
const MaxErrorChars = 80

// MaxHeaderChars is the number of characters of a message's headers that a table shows.
const MaxHeaderChars = 100

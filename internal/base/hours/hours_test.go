package hours

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPeriodIncludesTheHourOfItsStart(t *testing.T) {
	at := func(text string) time.Time {
		parsed, err := time.Parse("15:04", text)
		require.NoError(t, err)
		return parsed
	}
	for _, row := range []struct{ name, from, to, start, end string }{
		{"the last hour", "20:01", "21:01", "20:00", "21:01"},
		{"whole hours", "09:00", "11:00", "09:00", "11:00"},
		{"the first of two consecutive periods", "09:30", "10:30", "09:00", "10:00"},
		{"the second of them", "10:30", "11:30", "10:00", "11:00"},
		{"an end in the last minute of an hour", "09:00", "11:59", "09:00", "12:00"},
		{"a part of one hour", "09:10", "09:40", "09:00", "10:00"},
		{"an end in the future", "20:30", "22:30", "20:00", "22:30"},
		{"an end before the start", "10:30", "09:00", "10:00", "10:00"},
	} {
		start, end := Of(at(row.from), at(row.to), at("21:01"))
		require.Equal(t, []time.Time{at(row.start), at(row.end)}, []time.Time{start, end}, row.name)
	}
}

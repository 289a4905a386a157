package console

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/opencmq/cmq/internal/api"
)

func TestDurationFieldsTakeWholeSecondsInAnySpelling(t *testing.T) {
	for _, text := range []string{"1h30m", "1.5h", "5400", "90 m", "1 小时 30 分钟", "1.5小时"} {
		d, ok := parseDuration(standardDuration(text))
		assert.True(t, ok, text)
		assert.Equal(t, 90*time.Minute, d, text)
	}
	for _, text := range []string{"", "500ms", "1.5", "-5s", "1 5m", "100-200", "99999999999"} {
		_, ok := parseDuration(standardDuration(text))
		assert.False(t, ok, text)
	}
}

func TestSizeFieldsTakeUnits(t *testing.T) {
	for _, text := range []string{"65536", "65 536", "64K", "64 KiB"} {
		n, ok := parseSize(text)
		assert.True(t, ok, text)
		assert.EqualValues(t, 65536, n, text)
	}
}

func TestThresholdsTakeTheUnitsOfTheirMetric(t *testing.T) {
	values := map[api.Unit]map[string]float64{
		api.UnitSeconds: {"1h30m": 5400, "500ms": 0.5},
		api.UnitBytes:   {"1.5GiB": 3 << 29, "64K": 65536},
	}
	for m := api.MetricActive; m < api.MetricEnd; m++ {
		for unit, spellings := range values {
			for text, want := range spellings {
				got, ok := parseThreshold(m, text)
				assert.Equal(t, unit == m.Info().Unit, ok && got == want, "%s %s", m, text)
			}
		}
		got, ok := parseThreshold(m, "0.5")
		assert.True(t, ok && got == 0.5, m)
	}
}

func TestTimesAreAcceptedAsPeopleWriteThem(t *testing.T) {
	for typed, want := range map[string]string{
		"2027-01-05 21:35":          "2027-01-05T21:35:00Z",
		"2027-01-05 21:35:07.5 UTC": "2027-01-05T21:35:07.5Z",
		"2027-01-05T21:35":          "2027-01-05T21:35:00Z",
		"2027-01-05 21:35 +08:00":   "2027-01-05T21:35:00+08:00",
		"2027-01-05T21:35:00-05:00": "2027-01-05T21:35:00-05:00",
		"2027-01-05":                "2027-01-05T00:00:00Z",
		"2027-13-05 21:35":          "2027-13-05 21:35",
		"1h30m":                     "1h30m",
	} {
		assert.Equal(t, want, standardTime(typed))
	}
}

package quantity

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDurations(t *testing.T) {
	for s, want := range map[string]time.Duration{
		"0": 0, "90s": 90 * time.Second, "1h30m": 90 * time.Minute, "500ms": 500 * time.Millisecond,
		"-5s":  -5 * time.Second,
		"15 m": 15 * time.Minute, "1 h 30 m": 90 * time.Minute,
		"7d": 168 * time.Hour, "1.5d": 36 * time.Hour, "1d12h": 36 * time.Hour, "3650d": 87600 * time.Hour,
	} {
		got, err := ParseDuration(s)
		require.NoError(t, err, s)
		require.Equal(t, want, got, s)
	}
	for s, want := range map[string]string{
		"10": "a duration needs a unit: 10s, 10m, 10h or 10d",
		"":   "durations are written as 90s, 15m, 1h30m or 7d",
		"d":  "durations are written as", "1d2d": "durations are written as",
		"1 5m": "durations are written as", "1m s": "durations are written as",
		"1h2d":  "durations are written as",
		"1d-5h": "durations are written as", "200000d": "durations are written as", "soon": "durations are written as",
	} {
		_, err := ParseDuration(s)
		require.ErrorContains(t, err, want, s)
	}
}

func TestSizes(t *testing.T) {
	for want, texts := range map[int64][]string{
		-1:            {"-1"},
		7:             {"7", "7B", "007", "7 b"},
		27:            {"0x1B"},
		1126:          {"1.1K"},
		27 << 10:      {"0x1BKiB"},
		64 << 10:      {"65536", "65_536", "64K", "64k", "64KB", "64KiB", "64 KiB", "064K"},
		1e9:           {"1e9"},
		1000 << 20:    {"1_000MiB", "1000mb"},
		3 << 29:       {"1.5GiB", "1.5G"},
		1 << 40:       {"1TiB", "1T"},
		math.MaxInt64: {"9223372036854775807"},
	} {
		for _, text := range texts {
			got, err := ParseSize(text)
			require.NoError(t, err, text)
			require.Equal(t, want, got, text)
		}
	}
	for _, text := range []string{
		"", "K", "64X", "64KK", "64iB", "1.5", "1.5B", "1,5G", "1 5K", "NaNK", "InfK",
		"8388608T", "9223372036854775808",
	} {
		_, err := ParseSize(text)
		require.ErrorIs(t, err, errSize, text)
	}
}

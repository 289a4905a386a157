package quantity

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

var errSize = errors.New("sizes are written as 65536, 64K or 1M")

// ParseSize parses a number of bytes. It accepts the units B, K, M, G and T in either case, the last four optionally
// followed by B or iB. All are powers of 1024, like the limits of a queue. A fraction, as in 1.5G, is rounded to
// whole bytes.
func ParseSize(text string) (int64, error) {
	text = strings.TrimSpace(text)
	if n, err := ParseInteger(text); err == nil { // first, because the B of 0x1B is no unit
		return n, nil
	}
	number, unit := cutSizeUnit(strings.ToUpper(text))
	number = strings.TrimSpace(number)
	if n, err := ParseInteger(number); err == nil && n <= math.MaxInt64/unit && n >= math.MinInt64/unit {
		return n * unit, nil
	}
	f, err := strconv.ParseFloat(number, 64)
	bytes := math.Round(f * float64(unit))
	if err == nil && unit > 1 && math.Abs(bytes) < 1<<63 {
		return int64(bytes), nil
	}
	return 0, errSize
}

// cutSizeUnit splits a size in upper case into its number and the bytes of its unit.
func cutSizeUnit(text string) (number string, unit int64) {
	for i, prefix := range []string{"K", "M", "G", "T"} {
		for _, suffix := range []string{"", "B", "IB"} {
			if number, found := strings.CutSuffix(text, prefix+suffix); found {
				return number, 1 << (10 * (i + 1))
			}
		}
	}
	return strings.TrimSuffix(text, "B"), 1
}

// ParseInteger parses an integer, also in the YAML forms 1_000, 0x10, 0o17 and 1e6. Leading zeros do not make it
// octal.
func ParseInteger(text string) (int64, error) {
	plain := strings.ReplaceAll(text, "_", "")
	base := 10
	if len(plain) > 1 && plain[0] == '0' && plain[1] > '9' {
		base = 0
	}
	n, err := strconv.ParseInt(plain, base, 64)
	f, ferr := strconv.ParseFloat(plain, 64)
	if err != nil && ferr == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return int64(f), nil
	}
	return n, err
}

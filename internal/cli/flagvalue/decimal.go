package flagvalue

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// decimalValue wraps an integer flag so that leading zeros are ignored. pflag alone would read 010 as octal 8.
type decimalValue struct{ pflag.Value }

// Set passes on forms such as 0x10 and 1_000 unchanged. For an invalid number it returns a *strconv.NumError, because
// the error of pflag calls a number that is too large "not an integer".
func (d decimalValue) Set(text string) error {
	text = AsDecimal(text)
	err := d.Value.Set(text)
	if _, isSize := d.Value.(*Size); err == nil || isSize {
		return err
	}
	if _, err := strconv.ParseInt(text, 0, 64); err != nil {
		return err
	}
	return &strconv.NumError{Func: "ParseInt", Num: text, Err: strconv.ErrRange}
}

var leadingZeros = regexp.MustCompile(`^([+-]?)0([0-9_]*)$`)

// AsDecimal removes leading zeros from a number.
func AsDecimal(text string) string {
	if parts := leadingZeros.FindStringSubmatch(text); parts != nil {
		return parts[1] + cmp.Or(strings.TrimLeft(parts[2], "0_"), "0")
	}
	return text
}

// ForceDecimal makes all integer flags ignore leading zeros.
func ForceDecimal(flags *pflag.FlagSet) {
	// Every start of cmq visits the flags of all commands here, and VisitAll would sort them first.
	sorts := flags.SortFlags
	flags.SortFlags = false
	defer func() { flags.SortFlags = sorts }()
	flags.VisitAll(func(f *pflag.Flag) {
		if kind := strings.TrimPrefix(f.Value.Type(), "u"); strings.HasPrefix(kind, "int") && !strings.HasSuffix(kind, "Slice") {
			f.Value = decimalValue{f.Value}
		}
	})
}

package flagvalue

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/spf13/pflag"
)

// decimalValue wraps an integer flag so that leading zeros are ignored. pflag alone would read 010 as octal 8.
type decimalValue struct{ pflag.Value }

// Set passes on forms such as 0x10 and 1_000 unchanged, as flags of the type int accept them.
func (d decimalValue) Set(text string) error { return d.Value.Set(AsDecimal(text)) }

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

package flagvalue

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// Size is a flag value for a number of bytes, such as 65536 or 64K.
type Size int

// Set accepts the suffixes K, M and G, optionally followed by B or iB. All are powers of 1024, like the limits of a queue.
func (s *Size) Set(text string) error {
	if n, err := strconv.ParseInt(AsDecimal(text), 0, strconv.IntSize); err == nil && n >= 0 { // the forms of an int flag, including 0x1B and 65_536
		*s = Size(n)
		return nil
	}
	digits := strings.TrimRight(text, "KkMmGgIiBb")
	shift, known := map[string]int{"": 0, "B": 0, "K": 10, "KB": 10, "KIB": 10, "M": 20, "MB": 20, "MIB": 20, "G": 30, "GB": 30,
		"GIB": 30}[strings.ToUpper(text[len(digits):])]
	n, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 64)
	if err != nil || !known || n > math.MaxInt>>shift || n < 0 {
		return fmt.Errorf("sizes are written as 65536, 64K or 1M")
	}
	*s = Size(n << shift)
	return nil
}

func (s *Size) String() string { return strconv.Itoa(int(*s)) }

// Type returns "int" because the value is a number of bytes.
func (s *Size) Type() string { return "int" }

// SizeVar adds a flag for a number of bytes.
func SizeVar(f *pflag.FlagSet, to *int, name string, def int, usage string) {
	*to = def
	f.Var((*Size)(to), name, usage)
}

package flagvalue

import (
	"fmt"
	"math"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/internal/base/quantity"
)

// Size is a flag value for a number of bytes, such as 65536 or 64K.
type Size int

// Set accepts the syntax of quantity.ParseSize.
func (s *Size) Set(text string) error {
	n, err := quantity.ParseSize(text)
	if err != nil {
		return err
	}
	if n < 0 || n > math.MaxInt {
		return fmt.Errorf("a size must be from 0 to %d bytes", math.MaxInt)
	}
	*s = Size(n)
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

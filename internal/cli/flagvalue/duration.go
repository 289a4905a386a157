package flagvalue

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/internal/base/quantity"
)

// Duration is a flag value for a duration that is sent to the service.
type Duration time.Duration

func (d *Duration) Set(s string) error {
	v, err := quantity.ParseDuration(s)
	if err == nil && v < 0 { // the service would ignore a negative value, or reject it in terms of API parameters
		err = fmt.Errorf("a duration cannot be negative")
	}
	if err == nil {
		*d = Duration(v)
	}
	return err
}

func (d *Duration) String() string { return time.Duration(*d).String() }

func (d *Duration) Type() string { return "duration" }

// DurationVar adds a flag for a duration that is sent to the service.
func DurationVar(f *pflag.FlagSet, to *time.Duration, name string, def time.Duration, usage string) {
	*to = def
	f.Var((*Duration)(to), name, usage)
}

// localDuration is a flag value for a duration that only the command itself uses. RoundDurations does not round it.
type localDuration struct{ *Duration }

// LocalDurationVar adds a flag for a duration that is not sent to the service, and so may have fractions of a second.
func LocalDurationVar(f *pflag.FlagSet, to *time.Duration, name string, def time.Duration, usage string) {
	*to = def
	f.Var(localDuration{(*Duration)(to)}, name, usage)
}

// RoundDurations rounds the duration flags up to whole seconds, because the service accepts no fractions. It prints a note for
// each flag that it changes.
func RoundDurations(flags *pflag.FlagSet, notes io.Writer) {
	flags.Visit(func(f *pflag.Flag) {
		if d, isDuration := f.Value.(*Duration); isDuration {
			if whole := RoundUpToSecond(time.Duration(*d)); whole != time.Duration(*d) {
				fmt.Fprintf(notes, "cmq: --%s %s is rounded up to %s, because the service accepts only whole seconds\n", f.Name, d, whole)
				*d = Duration(whole)
			}
		}
	})
}

// RoundUpToSecond rounds d up to whole seconds.
func RoundUpToSecond(d time.Duration) time.Duration {
	return (d + time.Second - 1).Truncate(time.Second)
}

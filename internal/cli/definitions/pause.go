package definitions

import "github.com/spf13/pflag"

// pausedAtExport is the key under which an export repeats the value of paused. A pause is operating state, which applying
// an export must not change. So paused takes effect only if the file's author has written or changed it.
const pausedAtExport = "paused-at-export"

// addPausedAtExport adds that key to the settings of a queue or subscription. After they are read, unlessExported
// returns the value of paused that takes effect, or nil.
func addPausedAtExport(flags *pflag.FlagSet) (unlessExported func(paused *bool) *bool) {
	exported := flags.Bool(pausedAtExport, false, "the value of paused that cmq export has written")
	return func(paused *bool) *bool {
		if paused != nil && flags.Changed(pausedAtExport) && *paused == *exported {
			return nil
		}
		return paused
	}
}

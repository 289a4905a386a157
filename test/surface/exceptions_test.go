//go:build integration

package surface

import (
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// defaultLimit matches the default of a flag that limits what the server accepts or keeps. Other defaults, such as that of
// --limit or of a timeout, decide what a script does.
var defaultLimit = regexp.MustCompile(`^(cmq \w+ create --(?:max-[a-z-]+|retention)) is (\S+) if it is not given$`)

// parseDefaultLimit returns the value 0 for any other line.
func parseDefaultLimit(line string) (flag string, value int64) {
	parts := defaultLimit.FindStringSubmatch(line)
	if parts == nil {
		return "", 0
	}
	if d, err := time.ParseDuration(parts[2]); err == nil {
		return parts[1], int64(d)
	}
	value, _ = strconv.ParseInt(parts[2], 10, 64)
	return parts[1], value
}

// isRaised reports whether a line has a default limit that is higher in the current lines. A limit of 0 means none.
func isRaised(line string, current []string) bool {
	flag, before := parseDefaultLimit(line)
	return before > 0 && slices.ContainsFunc(current, func(other string) bool {
		otherFlag, now := parseDefaultLimit(other)
		return otherFlag == flag && now > before
	})
}

func TestExceptionsAreRaisedDefaultLimits(t *testing.T) {
	current, err := Lines("cli.txt")
	require.NoError(t, err)
	for line := range exceptions {
		require.True(t, isRaised(line, current), "%q must stay true: only a default limit may change, and only upwards", line)
	}
	for _, line := range []string{
		"cmq queue create --max-size is 99999999999 if it is not given",
		"cmq queue create --max-size is 0 if it is not given",
		"cmq queue create --max-removed is 1 if it is not given",
		"cmq queue create --visibility-timeout is 1s if it is not given",
		"cmq receive --delete-unmatched",
	} {
		require.False(t, isRaised(line, current), line)
	}
}

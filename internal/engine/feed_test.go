package engine

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPartsOfAFeedFollowTheSpeedOfTheLink(t *testing.T) {
	var f feed
	now := int64(1_700_000_000_000)
	for _, row := range []struct{ bytesPerSecond, want int }{
		{80_000, 128 << 10},
		{100_000_000, exportBytes},
		{200_000, 256 << 10},
		{10_000, minExportBytes},
	} {
		for range 6 {
			f.adaptPartSize(now, exportBytes)
			now += int64(f.partBytes * 1000 / row.bytesPerSecond)
		}
		require.Equal(t, row.want, f.partBytes, "%d bytes per second", row.bytesPerSecond)
	}
}

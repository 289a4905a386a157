package contact

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestMajorityOfVersionsConfirmsMetadata(t *testing.T) {
	const now, own = time.Minute, 7
	for _, row := range []struct {
		name     string
		versions map[api.NodeID]Version
		stale    bool
	}{
		{"two of three are not ahead", map[api.NodeID]Version{1: {7, now}, 2: {6, now}}, false},
		{"only one answers", map[api.NodeID]Version{1: {7, now}}, true},
		{"one of two is ahead", map[api.NodeID]Version{1: {7, now}, 2: {8, now}}, true},
		{"one of two has answered long ago", map[api.NodeID]Version{1: {7, now}, 2: {7, now - StaleAfter}}, true},
		{"one of three has answered long ago", map[api.NodeID]Version{1: {7, now}, 2: {7, 1}, 3: {7, now}}, false},
	} {
		var f Freshness
		f.ObserveVersions(own, []api.NodeID{1, 2, 3}, func(id api.NodeID) (Version, bool) {
			v, ok := row.versions[id]
			return v, ok
		})
		require.Equal(t, row.stale, f.Stale(now), row.name)
	}
}

func TestPauseOfTheProcessDoesNotMakeMetadataStale(t *testing.T) {
	var f Freshness
	f.ExcusePause(time.Minute+time.Second, time.Minute)
	require.False(t, f.Stale(time.Minute+time.Second))
	require.True(t, f.Stale(time.Minute+StaleAfter), "the time before the pause still counts")
}

func TestReportEncoding(t *testing.T) {
	r := report{serves: true, version: 300, reached: []api.NodeID{2, 5}, unreached: []api.SetID{3}}
	b := r.encode()
	require.Equal(t, []byte{1, 0xac, 2, 2, 2, 5, 1, 3}, b)
	decoded, ok := decodeReport(append(b, 99))
	require.True(t, ok)
	require.Equal(t, r, decoded)
	for n := range b {
		_, ok := decodeReport(b[:n])
		require.False(t, ok, "%d bytes", n)
	}
}

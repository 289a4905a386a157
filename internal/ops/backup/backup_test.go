package backup

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

func TestWindowsCoverSpansWithoutAStoredRange(t *testing.T) {
	const big = objectBytes
	stored := func(lo, hi uint64) MessageRange { return MessageRange{Lo: lo, Hi: hi} }
	for name, row := range map[string]struct {
		spans []span
		have  []MessageRange
		want  []span
	}{
		"nothing there":                   {[]span{{5, 10, 100}, {10, 20, 100}}, nil, []span{{5, 20, 200}}},
		"everything there":                {[]span{{5, 10, 100}}, []MessageRange{stored(1, 30)}, nil},
		"new entries at the end":          {[]span{{5, 10, 100}, {10, 20, 100}}, []MessageRange{stored(1, 15)}, []span{{15, 20, 50}}},
		"a range in the middle":           {[]span{{0, 100, 100}}, []MessageRange{stored(40, 60)}, []span{{0, 40, 40}, {60, 100, 40}}},
		"no more than an object":          {[]span{{0, 10, big}, {10, 20, big}}, nil, []span{{0, 10, big}, {10, 20, big}}},
		"spans that overlap are together": {[]span{{0, 10, big}, {5, 20, big}}, nil, []span{{0, 20, 2 * big}}},
	} {
		require.Equal(t, row.want, windows(row.spans, row.have), name)
	}
}

func TestManifestIsReadAsItWasWritten(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	blob := Blob{{Name: "set-001/x", Size: 7, Sum: 9}}
	m := &Manifest{Format: format, Cluster: "c", ID: 1, Stamp: 2, Level: 2, Began: at, Ended: at, Sets: []Set{{
		ID: 1, Index: 3, Term: 4, End: 5, Snapshot: blob, Refs: []Refs{{Name: "refs", Size: 7, CRC: 9, Blob: blob}}, Log: blob,
		Messages: []MessageRange{{Lo: 1, Hi: 4, Blob: blob}},
	}}}
	place := Dir(t.TempDir())
	require.NoError(t, m.write(t.Context(), place, manifestName))
	data, err := place.Get(t.Context(), manifestName)
	require.NoError(t, err)
	golden.Bytes(t, "backup.json", format, data)
	golden.JSON(t, "manifest of a backup generation", api.Level3, new(Manifest))
	got, err := read(t.Context(), place, manifestName)
	require.NoError(t, err)
	require.Equal(t, m, got)

	for _, elsewhere := range []string{"../x", "/x", ""} {
		m.Sets[0].Log = Blob{{Name: elsewhere}}
		require.NoError(t, m.write(t.Context(), place, manifestName))
		_, err = Read(t.Context(), place, Newest)
		require.ErrorContains(t, err, "is damaged")
	}
}

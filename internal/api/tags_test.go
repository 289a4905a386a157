package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/codec"
)

type taggedExample struct {
	on    bool
	count int
	wait  time.Duration
}

func (e *taggedExample) tagged(t *Tags) {
	t.Flag(1, Level2, &e.on)
	TagInt(t, 3, Level4, &e.count)
	t.Duration(200, Level3, &e.wait)
}

func (e *taggedExample) fields(f *codec.Form) {
	t := BeginTags(f)
	e.tagged(&t)
	t.End()
}

func TestTagsEncodeOnlyFieldsThatAreSetAndFindTheirLevel(t *testing.T) {
	for _, c := range []struct {
		value taggedExample
		bytes []byte
		level Level
	}{
		{taggedExample{}, []byte{0}, 0},
		{taggedExample{on: true}, []byte{1, 0}, Level2},
		{taggedExample{wait: 3 * time.Millisecond}, []byte{200, 1, 3, 0}, Level3},
		{taggedExample{true, 1, time.Millisecond}, []byte{1, 3, 1, 200, 1, 1, 0}, Level4},
	} {
		var used Tags
		c.value.tagged(&used)
		require.Equal(t, SharedLevel(c.level), used.Level)
		w := codec.Writer(nil)
		c.value.fields(&w)
		require.Equal(t, c.bytes, w.Out)

		reused, r := taggedExample{true, 9, time.Hour}, codec.FormOf(c.bytes)
		reused.fields(&r)
		require.NoError(t, r.End())
		require.Equal(t, c.value, reused)
	}
}

func TestTagsRejectUnknownRepeatedAndTruncatedFields(t *testing.T) {
	for _, data := range [][]byte{{2, 0}, {1, 1, 0}, {3, 1, 1, 0}, {1}, {3}, {}} {
		r := codec.FormOf(data)
		new(taggedExample).fields(&r)
		require.Error(t, r.End(), "%v", data)
	}
}

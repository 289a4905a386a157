package set

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/archive"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// solo returns a set of one replica, with an archive and live messages.
func solo(t *testing.T) (*testSet, *member) {
	c := newSet(t, 1)
	c.snapshots = 8 << 10
	c.restart(1)
	m := c.elect(1)
	c.fillUp(m, 300)
	c.tick(3)
	require.NotEmpty(t, m.archived())
	return c, m
}

// fetched calls FetchMessages and returns its error.
func (c *testSet) fetched(m *member, refs ...store.Ref) error {
	var err error
	done := false
	m.r.FetchMessages(refs, func(_ []store.Message, e error) { done, err = true, e })
	c.work()
	require.True(c.t, done)
	return err
}

// livingFromEnd returns the newest live message after skipping n.
func (m *member) livingFromEnd(n int) (store.Ref, string) {
	runs := m.m.living()
	ref := store.Ref{Index: runs[len(runs)-1-n].Index}
	for i, index := range m.m.indexes {
		if index == ref.Index {
			return ref, m.m.entries[i]
		}
	}
	return ref, ""
}

// A running single replica keeps leading and gives up only the damaged message. Afterwards its log and archive are intact.
func TestOnlyReplicaLosesExactlyWhatIsDamaged(t *testing.T) {
	for name, skip := range map[string]int{"in the newest segment": 0, "in the log": 2, "in the archive": 25} {
		t.Run(name, func(t *testing.T) {
			c, m := solo(t)
			if skip == 0 {
				c.fillUp(m, 1) // a live message
			}
			ref, text := m.livingFromEnd(skip)
			c.fillUp(m, 20) // pushes it out of memory
			require.True(t, c.flip(m, m.fs, []byte(text)) || c.flipIn(m, archive.Suffix, []byte(text)))
			require.Equal(t, []store.Ref{ref}, m.lost())
			require.ErrorIs(t, c.fetched(m, ref), maintain.ErrLost)
			c.tick(1300)
			require.NoError(t, m.err)
			require.True(t, m.m.leading)
			require.NoError(t, m.r.failed)
			require.Equal(t, []store.Ref{ref}, m.lost())
			require.NoError(t, m.st.Scrub(func(int) error { return nil }, func(d store.Damage) { t.Errorf("left: %v", d) }))
			c.fillUp(m, 3)
			c.restart(1)
			c.tick(100)
			require.Equal(t, []store.Ref{ref}, m.lost())
			require.True(t, m.m.leading)
		})
	}
}

// The messages in a missing file are not given up, because the file may be restored.
func TestOnlyReplicaWaitsForAFileThatMayComeBack(t *testing.T) {
	c, m := solo(t)
	c.restart(1) // no file is open until the first tick
	name := m.archived()[0]
	kept, err := m.disk.Save(name)
	require.NoError(t, err)
	require.NoError(t, m.disk.RemoveExternally(name))
	c.tick(100)
	lost := m.lost()
	require.NotEmpty(t, lost)
	require.ErrorIs(t, c.fetched(m, lost...), maintain.ErrUnsure)
	c.tick(1300)
	require.NoError(t, m.r.failed)
	require.ErrorIs(t, c.fetched(m, lost...), maintain.ErrUnsure)
	require.NoError(t, m.disk.Restore(kept, name))
	require.Empty(t, m.lost())
}

// No peer can restore the damaged references, so the files that they may point to stay. A damaged file is repaired only if those
// references cannot point to it. The files are not read repeatedly.
func TestOnlyReplicaFreesDiskBesideDamagedReferences(t *testing.T) {
	c, m := solo(t)
	c.fillUp(m, 1) // a live message, in a segment with few live messages
	dark := m.st.Log().LastIndex()
	m.m.damagedRefs = msgindex.IndexRange{Lo: dark, Hi: dark + 1}
	c.fillUp(m, 900)
	c.tick(1300)
	require.Greater(t, m.st.Log().FirstIndex(), dark)
	inTheDark := func() (name string) {
		for _, s := range m.st.Contents().Segments {
			if s.First <= dark && dark <= s.Last {
				name = s.Name()
			}
		}
		require.NotEmpty(t, name)
		return name
	}
	kept := inTheDark()
	for _, name := range m.archived() {
		m.corruptFile(t, name, 30)
	}
	ref := store.Ref{Index: dark}
	require.False(t, m.unreadable(ref))
	require.True(t, c.flipIn(m, kept, []byte("live 0 ")) || c.flipIn(m, kept, []byte("dead ")))
	before, files := m.r.files.ScrubStats().Passes, len(m.archived())
	for range 5 {
		c.fillUp(m, 200)
		c.tick(1300)
	}
	require.NoError(t, m.err)
	require.NoError(t, m.r.failed)
	require.True(t, m.m.leading)
	require.Equal(t, kept, inTheDark())
	require.False(t, m.unreadable(ref), "what nothing leads to any more is kept all the same")
	require.Greater(t, len(m.archived()), files)
	require.LessOrEqual(t, len(m.st.Contents().Segments), 2, "what else leaves the log is written anew")
	var left []string
	require.NoError(t, m.st.Scrub(func(int) error { return nil }, func(d store.Damage) { left = append(left, filepath.Base(d.File)) }))
	require.Equal(t, []string{kept}, slices.Compact(left))
	require.Less(t, m.r.files.ScrubStats().Passes-before, uint64(20))
}

// flipIn flips a bit of a text in the files with this suffix.
func (c *testSet) flipIn(m *member, ending string, text []byte) (found bool) {
	for _, name := range m.disk.Files() {
		if strings.HasSuffix(name, ending) {
			require.NoError(c.t, m.disk.Corrupt(name, 0, int(m.disk.Size(name)), func(p []byte) {
				if at := strings.Index(string(p), string(text)); at >= 0 {
					p[at+len(text)/2] ^= 0x80
					found = true
				}
			}))
		}
	}
	return found
}

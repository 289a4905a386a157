package set

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/raft/repair"
	"github.com/opencmq/cmq/internal/raft/serve/copylist"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/archive"
)

// withArchive returns a set whose replicas have moved most of their log to the archive.
func withArchive(t *testing.T) (*testSet, *member) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 600)
	c.tick(3)
	for _, m := range c.members {
		require.NotEmpty(t, m.archived(), "node %d", m.id)
	}
	return c, l
}

// archived lists the replica's archive files.
func (m *member) archived() []string {
	var out []string
	for _, name := range m.disk.Files() {
		if strings.HasSuffix(name, archive.Suffix) {
			out = append(out, name)
		}
	}
	return out
}

// corruptFile flips a bit at the given percentage of a file, unnoticed by the replica.
func (m *member) corruptFile(t *testing.T, name string, percent int64) {
	info, err := m.fs.Stat(strings.TrimPrefix(name, "/"))
	require.NoError(t, err)
	require.NoError(t, m.disk.Flip(name, 64+(info.Size-64)*percent/100, 3))
}

// lost returns the live messages that a replica cannot read.
func (m *member) lost() []store.Ref {
	var out []store.Ref
	for _, run := range m.m.living() {
		if ref := (store.Ref{Index: run.Index}); m.unreadable(ref) {
			out = append(out, ref)
		}
	}
	return out
}

func (m *member) unreadable(ref store.Ref) bool {
	_, err := m.st.Message(ref)
	return err != nil
}

func TestScrubberRepairsTheArchive(t *testing.T) {
	c, _ := withArchive(t)
	m := c.members[2]
	for _, name := range m.archived() {
		m.corruptFile(t, name, 30)
	}
	require.NotEmpty(t, m.lost())
	c.tick(400)
	require.Empty(t, m.lost())
	require.NotZero(t, m.r.files.ScrubStats().Damaged)
	require.True(t, m.r.files.Completeness().Complete())
	require.Zero(t, m.r.generation, "the log is whole: it goes on voting")
	c.requireIntact()
}

func TestDifferentDamageInEveryArchiveIsRepaired(t *testing.T) {
	c, _ := withArchive(t)
	for id, percent := range map[api.NodeID]int64{1: 10, 2: 40, 3: 70} {
		m := c.members[id]
		for _, name := range m.archived() {
			m.corruptFile(t, name, percent)
		}
		require.NotEmpty(t, m.lost(), "node %d", id)
	}
	c.tick(1200)
	for _, m := range c.members {
		require.Empty(t, m.lost(), "node %d", m.id)
	}
	c.requireIntact()
}

func TestMissingArchiveFileIsFetchedAgain(t *testing.T) {
	c, l := withArchive(t)
	c.crash(2)
	m := c.members[2]
	fs := m.disk.Mount()
	for _, name := range m.archived() {
		require.NoError(t, fs.Remove(strings.TrimPrefix(name, "/")))
	}
	require.NoError(t, fs.SyncDir("set"))
	c.boot(2)
	require.NotEmpty(t, m.lost())
	c.tick(10)
	c.fillUp(l, 40)
	c.tick(1300)
	require.Empty(t, m.lost())
	c.requireIntact()
}

func TestMessageIsFetchedFromAnyPeer(t *testing.T) {
	c, l := withArchive(t)
	for _, name := range l.archived() {
		l.corruptFile(t, name, 30)
	}
	lost := l.lost()
	require.NotEmpty(t, lost)
	var got []store.Message
	var err error = maintain.ErrUnsure
	l.r.FetchMessages(lost, func(found []store.Message, e error) { got, err = found, e })
	c.work()
	require.NoError(t, err)
	require.Len(t, got, len(lost))
	for _, m := range got {
		require.True(t, strings.HasPrefix(string(m.Body), "live"))
	}
}

func TestMessageOnNoReplicaIsLost(t *testing.T) {
	c, l := withArchive(t)
	nowhere := []store.Ref{{Index: 3, Slot: 9}, {Index: l.m.indexes[1]}}
	asked := func() (got []store.Message, err error) {
		answered := false
		l.r.FetchMessages(nowhere, func(found []store.Message, e error) { got, err, answered = found, e, true })
		c.tick(int(8 * fetch.ResponseTimeout / TickInterval))
		require.True(t, answered)
		return got, err
	}
	_, err := asked()
	require.ErrorIs(t, err, maintain.ErrLost)
	c.crash(3)
	_, err = asked()
	require.ErrorIs(t, err, maintain.ErrUnsure, "the one that is down may have them")
	c.boot(3)
	c.members[3].r.download = &download{Download: &repair.Download{Done: true}}
	_, err = asked()
	require.ErrorIs(t, err, maintain.ErrUnsure, "the one that is being filled may get them")
}

func TestBackupMustAskAgainWhileAReplicaWithTheMessageIsDown(t *testing.T) {
	c, l := withArchive(t)
	ask := func(q fetch.Request) (response *fetch.Response) {
		l.r.Ask(c.clock(), 1<<63, &q, func(a *fetch.Response, err error) {
			require.NoError(t, err)
			response = a
		})
		c.tick(int(8 * fetch.ResponseTimeout / TickInterval))
		require.NotNil(t, response)
		return response
	}
	messages := fetch.Request{Kind: fetch.Messages, Index: ask(fetch.Request{Kind: fetch.Manifest, Name: copylist.Wanted}).Index, Refs: []store.Ref{{Index: 3, Slot: 9}}}
	require.Equal(t, fetch.Absent, ask(messages).Verdict)
	c.crash(3)
	require.Equal(t, fetch.Retry, ask(messages).Verdict)
}

func TestDamageFoundAtTheStartIsListedUntilItIsRepaired(t *testing.T) {
	c, _ := withSettledArchive(t)
	m := c.members[2]
	m.removeOldest(t, ".arc")
	c.restart(2)
	needs := m.r.Status(c.clock()).Needs
	require.Len(t, needs.Damage, 1)
	require.False(t, needs.Messages.Complete())
	c.elapse(2 * maintain.RefetchDelay)
	needs = m.r.Status(c.clock()).Needs
	require.Empty(t, needs.Damage)
	require.True(t, needs.Messages.Complete())
}

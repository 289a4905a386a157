package set

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

func (l *list) TakeDeletions() maintain.Deletions {
	changed := l.takenAt != l.index
	l.takenAt = l.index
	return maintain.Deletions{Any: changed, UnknownDelay: changed && l.seeded}
}
func (l *list) ErasureHold() string                       { return "" }
func (l *list) EraseTraces(uint64, func(int) error) error { return nil }

const (
	testDeadline  = 8 * time.Second
	deadlineTicks = int(testDeadline / TickInterval)
)

// newErasingSet returns a set whose replicas have the message "secret" in a compacted file.
func newErasingSet(t *testing.T) (c *testSet, leader, follower *member) {
	c = newThreeNodeSet(t)
	c.eraseDeadline = testDeadline
	for _, id := range c.voters {
		c.crash(id)
		c.boot(id)
	}
	leader = c.elect(1)
	c.propose(leader, "secret")
	c.tick(deadlineTicks)
	return c, leader, c.members[2]
}

func (m *member) hasSecret(t *testing.T) bool {
	names, err := m.fs.ReadDir("set")
	require.NoError(t, err)
	return slices.ContainsFunc(names, func(name string) bool {
		data, err := vfs.ReadFile(m.fs, "set/"+name)
		require.NoError(t, err)
		return bytes.Contains(data, []byte("secret"))
	})
}

func TestDelayedErasureIsReportedAndThenCompleted(t *testing.T) {
	for why, block := range map[string]func(c *testSet, m *member, on bool){
		"too little free space": func(_ *testSet, m *member, on bool) {
			m.r.SetSpace(map[bool]Space{true: SpaceSoft, false: SpaceOK}[on])
		},
		"not up to date": func(c *testSet, m *member, on bool) {
			c.lose = nil
			if on {
				c.lose = func(_ api.NodeID, e Envelope) bool { return e.To == m.id }
			}
		},
	} {
		t.Run(why, func(t *testing.T) {
			c, leader, m := newErasingSet(t)
			c.propose(leader, "secret") // in the active segment
			block(c, m, true)
			c.propose(leader, "clear")
			c.tick(deadlineTicks - 10)
			require.Zero(t, m.r.Status(c.clock()).Erasure)
			require.False(t, leader.hasSecret(t))
			c.tick(20)
			require.True(t, m.hasSecret(t))
			require.Contains(t, m.r.Status(c.clock()).Erasure.Why, why)

			block(c, m, false)
			c.tick(deadlineTicks / 4)
			require.False(t, m.hasSecret(t))
			require.Zero(t, m.r.Status(c.clock()).Erasure)
		})
	}
}

func TestRestartErasesWithoutAnotherDeletion(t *testing.T) {
	c, leader, m := newErasingSet(t)
	c.propose(leader, "clear")
	c.tick(2)
	require.True(t, m.hasSecret(t))
	c.crash(m.id)
	c.boot(m.id)
	c.tick(deadlineTicks / 4)
	require.False(t, m.hasSecret(t))
}

func TestIdleReplicaDoesNotErase(t *testing.T) {
	c, _, m := newErasingSet(t)
	before := m.st.Contents().Sequence
	c.tick(5 * deadlineTicks)
	require.Equal(t, before, m.st.Contents().Sequence)
}

func TestFileWithDamagedReferencesIsKeptAndReported(t *testing.T) {
	c, leader, m := newErasingSet(t)
	m.m.damagedRefs = msgindex.IndexRange{Lo: 1, Hi: 100}
	c.propose(leader, "dead")
	c.tick(deadlineTicks + 10)
	require.Contains(t, m.r.Status(c.clock()).Erasure.Why, "damaged")
	_, err := m.st.Message(store.Ref{Index: m.m.indexes[0]})
	require.NoError(t, err)
}

func TestUnlistedFileIsKeptAndReported(t *testing.T) {
	c, leader, m := newErasingSet(t)
	const stray = "set/0000000000.arc" // as a rebuild of the manifest may leave it
	require.NoError(t, vfs.WriteFile(m.fs, stray, []byte("secret")))
	c.propose(leader, "clear")
	c.tick(deadlineTicks + 10)
	require.Contains(t, m.r.Status(c.clock()).Erasure.Why, "0000000000.arc is not part of the replica")
	require.NoError(t, m.fs.Remove(stray))
	c.tick(deadlineTicks/2 + 10)
	require.Zero(t, m.r.Status(c.clock()).Erasure)
}

func TestRestartThatReplaysASeedIsNotOverdue(t *testing.T) {
	c, leader, m := newErasingSet(t)
	c.propose(leader, "clear")
	c.tick(2)
	c.crash(m.id)
	c.boot(m.id)
	m.m.seeded = true
	for range deadlineTicks / 4 {
		c.tick(1)
		require.Zero(t, m.r.Status(c.clock()).Erasure)
	}
	require.False(t, m.hasSecret(t))
}

package set

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/raft/repair"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// refsMachine is a list with references in one lane, which can be marked as damaged.
type refsMachine struct {
	*list
	runs   []msgindex.Run
	some   []msgindex.Run // the runs that stay readable when damaged
	broken *msgindex.DamageError
	wreck  string

	repaired []msgindex.Run // received from peers
	salvaged []string       // the damaged bytes passed to SalvageRefs
	enough   bool           // SalvageRefs succeeds
}

func (m *refsMachine) Runs(msgindex.Key, uint64, uint64, int) ([]msgindex.Run, error) {
	if m.broken != nil {
		return m.some, m.broken
	}
	return m.runs, nil
}

func (m *refsMachine) WreckRefs(msgindex.Key, uint64, uint64, int) []byte { return []byte(m.wreck) }

func (m *refsMachine) VerifyRefs(func(int) error, func(msgindex.Key, uint64, uint64)) error {
	return nil
}

func (m *refsMachine) RepairRefs(_ msgindex.Key, _, _ uint64, runs []msgindex.Run) {
	m.repaired, m.broken = runs, nil
}

func (m *refsMachine) SalvageRefs(_ msgindex.Key, _, _ uint64, runs []msgindex.Run, wrecks [][]byte) error {
	m.salvaged = nil
	for _, w := range wrecks {
		m.salvaged = append(m.salvaged, string(w))
	}
	m.repaired = runs
	if m.enough {
		return nil
	}
	return m.broken
}

// refer gives every replica damaged references.
func (c *testSet) refer() map[api.NodeID]*refsMachine {
	all := map[api.NodeID]*refsMachine{}
	for id, m := range c.members {
		all[id] = &refsMachine{
			list: m.m, runs: []msgindex.Run{{Seq: 5, N: 2}}, some: []msgindex.Run{{Seq: 4 + uint64(id), N: 1}},
			broken: &msgindex.DamageError{File: "set/refs-0000000001.chunk"}, wreck: "wreck of " + string('0'+rune(id)),
		}
		m.setMachine(all[id])
	}
	return all
}

// fetchRefs calls FetchRefs and returns its result.
func (c *testSet) fetchRefs(m *member) error {
	var err error
	done := false
	m.r.FetchRefs(msgindex.Key{Shard: 1}, 5, 7, func(e error) { done, err = true, e })
	c.tick(int(8 * fetch.ResponseTimeout / TickInterval))
	require.True(c.t, done)
	return err
}

func TestReferencesAreFetchedFromAnIntactPeer(t *testing.T) {
	for _, whole := range []api.NodeID{2, 3} {
		c := newThreeNodeSet(t)
		l := c.elect(1)
		all := c.refer()
		all[whole].broken = nil
		require.NoError(t, c.fetchRefs(l))
		require.Equal(t, all[whole].runs, all[1].repaired)
		require.Nil(t, all[1].salvaged)
	}
}

// The references are reconstructed from the peers' readable runs and damaged bytes.
func TestReferencesDamagedEverywhereAreReassembled(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	all := c.refer()
	all[1].enough = true
	require.NoError(t, c.fetchRefs(l))
	require.Equal(t, []string{"wreck of 2", "wreck of 3"}, all[1].salvaged)
	require.ElementsMatch(t, slices.Concat(all[2].some, all[3].some), all[1].repaired)
}

// References are not declared lost while a peer may still have them.
func TestReferencesAreLostOnlyWhenAllPeersReportAbsent(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	all := c.refer()
	require.ErrorIs(t, c.fetchRefs(l), maintain.ErrLost)
	all[1].broken.Whole = true
	require.ErrorIs(t, c.fetchRefs(l), maintain.ErrLost, "the others have nothing to put back")
	c.members[3].r.download = &download{Download: &repair.Download{Done: true}}
	require.ErrorIs(t, c.fetchRefs(l), maintain.ErrUnsure, "one that is being filled may get them")
	c.crash(3)
	require.ErrorIs(t, c.fetchRefs(l), maintain.ErrUnsure, "one that is down may have them")
	all[1].enough = true
	require.NoError(t, c.fetchRefs(l), "what is put together is right whoever is down")
}

// A lagging peer may not have all references of the local snapshot, and could not detect that.
func TestReferencesAreNotFetchedFromLaggingPeer(t *testing.T) {
	c := newThreeNodeSet(t)
	c.snapshots = 1 << 10
	for _, id := range []api.NodeID{1, 2, 3} {
		c.crash(id)
		c.boot(id)
	}
	l := c.elect(1)
	c.partitioned[[2]api.NodeID{1, 3}], c.partitioned[[2]api.NodeID{3, 1}] = true, true
	c.fillUp(l, 40)
	c.tick(3)
	all := c.refer()
	all[3].broken, all[3].runs = nil, nil
	require.Less(t, c.members[3].r.applied, l.r.storage.snapshot.Index)
	c.partitioned[[2]api.NodeID{1, 3}], c.partitioned[[2]api.NodeID{3, 1}] = false, false
	var answers []*fetch.Response
	c.lose = func(from api.NodeID, e Envelope) bool {
		if a := e.Response; from == 3 && a != nil && a.Kind == fetch.References {
			answers = append(answers, a)
		}
		return from == 1 && e.Raft != nil && e.To == 3
	}
	require.ErrorIs(t, c.fetchRefs(l), maintain.ErrUnsure)
	require.NotEmpty(t, answers)
	require.Equal(t, []string{"wreck of 2"}, all[1].salvaged)
	c.lose = nil
	all[3].runs = []msgindex.Run{{Seq: 5, N: 2}}
	c.tick(20)
	require.NoError(t, c.fetchRefs(l))
}

// A single replica's damaged references are lost at once, unless the whole file is missing. A missing file may be restored until the
// operator gives it up.
func TestReferencesOfTheOnlyReplica(t *testing.T) {
	c, m := solo(t)
	r := c.refer()[1]
	require.ErrorIs(t, c.fetchRefs(m), maintain.ErrLost)
	r.broken.Whole = true
	require.ErrorIs(t, c.fetchRefs(m), maintain.ErrUnsure)
	require.NoError(t, vfs.WriteFile(m.fs, r.broken.File+".lost"))
	require.ErrorIs(t, c.fetchRefs(m), maintain.ErrLost)
	r.enough = true
	require.NoError(t, c.fetchRefs(m))
}

package store

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// referred is a Live that maps each message to the number of queues that refer to it.
type referred map[Ref]int

func (a referred) Weigh(f func(lo, hi, bytes uint64)) error {
	for ref, n := range a {
		for range n {
			f(ref.Index, ref.Index+1, bodySize)
		}
	}
	return nil
}

func (a referred) Each(lo, hi uint64, f func(Run) error) error {
	for ref, n := range a {
		for range n {
			if ref.Index < lo || ref.Index >= hi {
				continue
			}
			if err := f(Run{Index: ref.Index, Slot: ref.Slot, N: 1, Bytes: bodySize}); err != nil {
				return err
			}
		}
	}
	return nil
}

// counting counts the walks.
type counting struct {
	referred
	walks *int
}

func (a counting) Each(lo, hi uint64, f func(Run) error) error {
	*a.walks++
	return a.referred.Each(lo, hi, f)
}

// archived returns a store whose entries 11 to 400 are about to be archived. Each has 5 messages, to which the given number of
// queues refer.
func archived(t *testing.T, queues int) (*Store, referred) {
	disk := newTestDisk(1)
	s, err := Create(disk.Mount(), "data/set-4", testOptions(), testSnapshot(10))
	require.NoError(t, err)
	mustAppend(t, s, 11, 500)
	require.NoError(t, s.SaveSnapshot(testSnapshot(400)))
	require.NoError(t, s.SaveSnapshot(testSnapshot(410)))
	live := referred{}
	for index := uint64(11); index < 400; index++ {
		for slot := range uint16(slots) {
			live[at(index, slot)] = queues
		}
	}
	return s, live
}

// settle calls Maintain until nothing changes, and checks that at most a third of the archive is dead.
func (a referred) settle(t *testing.T, s *Store) Report {
	t.Helper()
	for {
		r, err := s.Maintain(a, 1<<60, noThrottle)
		require.NoError(t, err)
		if r.Rewritten+r.Dropped > 0 {
			continue
		}
		var have int64
		for _, p := range s.archiveFiles.all() {
			have += p.payload()
		}
		require.GreaterOrEqual(t, int64(len(a)*bodySize)*100, have*sparsePercent, "the archive has %d bytes", have)
		return r
	}
}

// TestSharedMessagesDoNotHideDeadOnes uses a file whose few live messages weigh as much as the whole file, because five queues refer
// to them.
func TestSharedMessagesDoNotHideDeadOnes(t *testing.T) {
	s, live := archived(t, 5)
	for ref := range live {
		if ref.Slot > 0 {
			delete(live, ref)
		}
	}
	r := live.settle(t, s)
	require.LessOrEqual(t, r.Bytes*10, r.Live*15+10*4<<10)
	require.Positive(t, r.Live)
	require.LessOrEqual(t, r.Live, int64(len(live)*bodySize), "each is counted once")
}

// TestDeadMessagesAreFoundAmongSharedOnes deletes messages of one queue that lie between messages of five queues, so the weight
// hardly drops.
func TestDeadMessagesAreFoundAmongSharedOnes(t *testing.T) {
	s, live := archived(t, 1)
	for ref := range live {
		if ref.Slot < 2 {
			live[ref] = 5
		}
	}
	_, err := s.Maintain(live, 1<<60, noThrottle)
	require.NoError(t, err)
	for ref := range live {
		if ref.Slot >= 2 {
			delete(live, ref)
		}
	}
	live.settle(t, s)
}

// TestFileIsCountedWhenItMayBeSparse also checks that a file is not counted after every snapshot.
func TestFileIsCountedWhenItMayBeSparse(t *testing.T) {
	s, live := archived(t, 5)
	maintain := func() (walks int) {
		r, err := s.Maintain(counting{live, &walks}, 1<<60, noThrottle)
		require.NoError(t, err)
		require.Zero(t, r.Rewritten)
		return walks
	}
	live.settle(t, s) // the segments are rewritten, and then counted
	require.Zero(t, maintain())
	fall := func(to int, every uint64) {
		for ref := range live {
			if ref.Index%every == 0 {
				live[ref] = to
			}
		}
	}
	fall(4, 5) // a fifth may have died, but no more
	require.Zero(t, maintain())
	fall(3, 5) // two fifths
	require.Equal(t, 1, maintain())
	require.Zero(t, maintain())
	fall(1, 1)
	require.Equal(t, 1, maintain())
}

func TestFileThatWasJustCountedIsRewrittenWithoutAnotherCount(t *testing.T) {
	s, _ := archived(t, 1)
	walks := 0
	r, err := s.Maintain(counting{referred{at(11, 0): 1}, &walks}, 1<<60, noThrottle)
	require.NoError(t, err)
	require.Equal(t, 1, r.Rewritten)
	require.Equal(t, 2, walks, "one to count, and one to copy")
}

// TestDiskUsageFollowsLiveBytes varies how many queues refer to a message and the order in which they delete it.
func TestDiskUsageFollowsLiveBytes(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 5))
			s, live := archived(t, 1)
			for ref := range live {
				live[ref] = 1 + rng.IntN(8)*rng.IntN(2)
			}
			refs := slices.SortedFunc(maps.Keys(live), func(a, b Ref) int { return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Slot, b.Slot)) })
			for len(refs) > 0 {
				live.settle(t, s)
				for range 1 + rng.IntN(2000) {
					if len(refs) == 0 {
						break
					}
					i := rng.IntN(len(refs))
					ref := refs[i]
					live[ref]--
					if live[ref] == 0 || rng.IntN(3) == 0 {
						delete(live, ref)
						refs = slices.Delete(refs, i, i+1)
					}
				}
			}
			require.Zero(t, live.settle(t, s).Bytes)
		})
	}
}

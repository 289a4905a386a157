package set

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"testing/cryptotest"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/test/support/tier"
)

// chaos is a set under simultaneous random faults: crashes, partitions, lost messages, full disks, and flipped bits on one disk.
type chaos struct {
	*testSet
	rng       *rand.Rand
	confirmed []string
	unlucky   api.NodeID // the node whose disk gets flipped bits
	n         int
	happened  []string
}

func newChaos(t *testing.T, seed uint64) *chaos {
	s := &chaos{testSet: smallSnapshots(t), rng: rand.New(rand.NewPCG(seed, 11))}
	s.unlucky = api.NodeID(1 + s.rng.IntN(3))
	s.elect(1)
	loss := s.rng.IntN(8)
	s.lose = func(api.NodeID, Envelope) bool { return s.rng.IntN(100) < loss }
	return s
}

func (s *chaos) logf(format string, args ...any) {
	s.happened = append(s.happened, fmt.Sprintf(format, args...))
}

// send proposes entries on the current leader and records the acknowledged ones.
func (s *chaos) send(n int) {
	for range n {
		for _, id := range []api.NodeID{1, 2, 3} {
			m := s.members[id]
			if !m.up || !m.m.leading {
				continue
			}
			s.n++
			text := "dead"
			if s.n%5 == 0 {
				text = "live"
			}
			text = fmt.Sprintf("%s %d %0200d ", text, s.n, s.n)
			text += sumOf(text)
			s.propose(m, text)
			if m.up && slices.Contains(m.m.entries, text) {
				s.confirmed = append(s.confirmed, text)
			}
			break
		}
	}
}

func (s *chaos) step() {
	m := s.members[api.NodeID(1+s.rng.IntN(3))]
	switch s.rng.IntN(10) {
	case 0, 1:
		if m.up {
			modes := vfs.CrashModes()
			mode := modes[s.rng.IntN(len(modes))]
			s.logf("crash %d %v", m.id, mode)
			m.up = false
			m.disk.Crash(mode)
			if m.id == s.unlucky && s.rng.IntN(2) == 0 {
				s.logf("flip %s", s.flipAnywhere(s.rng, m, false))
			}
		}
	case 2, 3, 4:
		s.bootAll()
	case 5:
		a, b := api.NodeID(1+s.rng.IntN(3)), api.NodeID(1+s.rng.IntN(3))
		s.logf("partition %d %d", a, b)
		s.partitioned[[2]api.NodeID{a, b}], s.partitioned[[2]api.NodeID{b, a}] = true, true
	case 6, 7:
		clear(s.partitioned)
	case 8:
		if u := s.members[s.unlucky]; u.up && u.err == nil {
			s.logf("flip %s", s.flipAnywhere(s.rng, u, true, "hardstate"))
			if s.rng.IntN(3) == 0 {
				u.r.files.Suspect(uint64(s.rng.IntN(int(u.r.last) + 1)))
			}
		}
	case 9:
		if m.up {
			s.logf("disk of %d full: %v", m.id, s.rng.IntN(2) == 0)
			if s.rng.IntN(2) == 0 {
				m.disk.SetBudget(m.disk.Used() + 20<<10)
			} else {
				m.disk.SetBudget(-1)
			}
		}
	}
	s.send(s.rng.IntN(40))
	s.tick(1 + s.rng.IntN(60))
	for _, m := range s.members {
		require.NoError(s.t, m.err, "%v", s.happened)
	}
}

func (s *chaos) bootAll() {
	for _, id := range []api.NodeID{1, 2, 3} {
		if m := s.members[id]; !m.up {
			m.disk.SetBudget(-1)
			s.logf("boot %d", id)
			s.boot(id)
		}
	}
}

func TestNoAcknowledgedEntryIsLostUnderRandomFaults(t *testing.T) {
	first, seeds := uint64(0), tier.Size[uint64](4, 40)
	if n, err := strconv.ParseUint(os.Getenv("CMQ_STORMS"), 10, 64); err == nil {
		seeds = n
	}
	if n, err := strconv.ParseUint(os.Getenv("CMQ_STORM"), 10, 64); err == nil {
		first, seeds = n, n+1
	}
	for seed := first; seed < seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runChaos(t, seed) })
	}
}

// runChaos runs one seed and checks the invariants afterwards.
func runChaos(t *testing.T, seed uint64) {
	cryptotest.SetGlobalRandom(t, seed) // raft's timeouts
	s := newChaos(t, seed)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%q", s.happened)
		}
	})
	for range 25 {
		s.step()
	}
	s.bootAll()
	clear(s.partitioned)
	s.lose = nil
	for _, m := range s.members {
		m.disk.SetBudget(-1)
	}
	s.tick(1500)
	s.send(10)
	s.tick(1500)
	for _, m := range s.members {
		require.NoError(t, m.err)
		require.Nil(t, m.r.repair, "node %d", m.id)
		require.Nil(t, m.r.download, "node %d", m.id)
		require.Empty(t, m.lost(), "node %d", m.id)
	}
	s.requireIntact()
	have := s.leader().m.entries
	at := 0
	for _, text := range s.confirmed {
		i := slices.Index(have[at:], text)
		require.GreaterOrEqual(t, i, 0, "lost or out of order: %.12s", text)
		at += i + 1
	}
}

package store

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/store/msgindex"
)

// countedLive counts its walks, and the runs that they yield.
type countedLive struct {
	emptyLive
	runs           []Run
	damaged        msgindex.IndexRange
	failure        error
	walks, visited int
}

// interleavedQueues returns a Live with one message in each of the entries [0, n), in seven queues.
func interleavedQueues(n int) *countedLive {
	l := new(countedLive)
	for queue := range 7 {
		for i := queue; i < n; i += 7 {
			l.runs = append(l.runs, Run{Index: uint64(i), Slot: uint16(queue), N: 2, Bytes: uint32(i + 1)})
		}
	}
	return l
}

func (l *countedLive) Each(lo, hi uint64, f func(Run) error) error {
	l.walks++
	for _, r := range l.runs {
		if r.Index < lo || r.Index >= hi || (l.damaged.Lo <= r.Index && r.Index < l.damaged.Hi) {
			continue
		}
		l.visited++
		if err := f(r); err != nil {
			return err
		}
	}
	if l.damaged.Lo < hi && lo < l.damaged.Hi {
		return &msgindex.PartialError{Ranges: []msgindex.IndexRange{l.damaged}, Damage: []*msgindex.DamageError{{}}}
	}
	return l.failure
}

func runsIn(live Live, lo, hi uint64) (runs []Run, err error) {
	err = live.Each(lo, hi, func(r Run) error {
		runs = append(runs, r)
		return nil
	})
	return runs, err
}

func readAheadUpTo(live Live, limit int) *readAhead {
	a := ReadAhead(live, 0).(*readAhead)
	a.limit = limit
	return a
}

func TestReadAheadAnswersLikeItsSource(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		source := interleavedQueues(500)
		source.runs = append(source.runs, slices.Repeat([]Run{{Index: 250, N: 1}}, rng.IntN(100))...) // a fan-out
		if rng.IntN(2) == 0 {
			source.damaged = msgindex.IndexRange{Lo: 300, Hi: 310}
		}
		ahead := readAheadUpTo(source, 1+rng.IntN(600))
		for lo := uint64(0); lo < 520; {
			hi := lo + rng.Uint64N(40)
			want, wantErr := runsIn(source, lo, hi)
			got, err := runsIn(ahead, lo, hi)
			require.Equal(t, want, got)
			require.Equal(t, wantErr, err)
			lo = max(hi+rng.Uint64N(30), 20) - 20 // some ranges overlap, and some leave a gap
			lo += rng.Uint64N(5)
		}
	}
}

func TestReadAheadKeepsNothingOfAFailedWalk(t *testing.T) {
	source := interleavedQueues(100)
	source.failure = errors.New("too many open files")
	ahead := ReadAhead(source, 0)
	_, err := runsIn(ahead, 0, 10)
	require.ErrorIs(t, err, source.failure)
	source.failure = nil
	runs, err := runsIn(ahead, 0, 10)
	require.NoError(t, err)
	require.Len(t, runs, 10)
	require.Equal(t, 2, source.walks)
}

func TestReadAheadCostsInProportionToTheBacklog(t *testing.T) {
	cost := func(messages, limit int) *countedLive {
		source := interleavedQueues(messages)
		ahead := readAheadUpTo(source, limit)
		for lo := uint64(0); lo < uint64(messages); lo += 10 {
			runs, err := runsIn(ahead, lo, lo+10)
			require.NoError(t, err)
			require.Len(t, runs, 10)
			require.Less(t, len(ahead.runs), limit)
		}
		require.Nil(t, ahead.runs, "the memory is released")
		t.Logf("%d messages, limit %d: %d walks, %d runs", messages, limit, source.walks, source.visited)
		require.LessOrEqual(t, source.visited, 4*messages)
		return source
	}
	require.Equal(t, 1, cost(10_000, minReadAhead).walks)
	require.Equal(t, 1, cost(100_000, minReadAhead).walks)

	usual := cost(10_000, 1000).walks
	require.LessOrEqual(t, cost(100_000, 1000).walks, 11*usual, "ten times the backlog with the same snapshot")
	require.LessOrEqual(t, cost(100_000, 10_000).walks, usual+1, "ten times the backlog and the snapshot")
	require.Equal(t, 10*minReadAhead, ReadAhead(emptyLive{}, 10*minReadAhead*snapshotBytesPerRun).(*readAhead).limit)
}

package engine

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/queue"
)

func TestBusyQueueKeepsOverdueDecisionsAndForgetsItsOldestOrdinaryOne(t *testing.T) {
	r := newRig(t)
	r.raise(api.NewestLevel)
	r.open(transactional)
	overdue := r.prepare(1, "committed", "rolled back")
	r.pass(time.Minute)
	r.decide(true, overdue[0])
	r.decide(false, overdue[1])
	ordinary := r.prepare(1, "oldest", "next")
	r.decide(true, ordinary...)
	for batch := range slices.Chunk(slices.Repeat([]string{"x"}, queue.MaxDecisions-1), 16) {
		r.decide(true, r.prepare(1, batch...)...)
	}
	want := []*api.Error{api.ErrAlreadyCommitted, api.ErrAlreadyRolledBack, api.ErrNotPrepared, api.ErrAlreadyCommitted}
	require.Equal(t, want, r.decide(true, slices.Concat(overdue, ordinary)...))
	require.EqualValues(t, queue.MaxDecisions+2, r.status().Active, "a repeat adds no message")
}

func TestDecisionsAreNotRememberedWhileTheOtherSiteIsOlder(t *testing.T) {
	r := newRig(t)
	r.raise(api.NewestLevel)
	r.m.cfg.SharedLevel = func() api.SharedLevel { return api.Level9 }
	r.open(transactional)
	ids := r.prepare(1, "decided", "stranded")
	require.Equal(t, []*api.Error{nil, api.ErrNotPrepared}, r.decide(true, ids[0], ids[0]))
	r.pass(time.Hour)
	list := r.do(api.Request{Call: &api.ListPrepared{Max: 9, Undecided: true}}).Prepared
	require.Len(t, list, 1)
	require.False(t, list[0].Unasked, "an older node could not read the reply")
}

func TestMessageWithoutAProducerBecomesUndecidedAndIsStillAskedAbout(t *testing.T) {
	r := newRig(t)
	r.raise(api.NewestLevel)
	r.open(func(a *api.ShardAttributes) {
		a.Transaction = api.TransactionPolicy{On: true, FirstQueryInterval: 2 * time.Second, MaxQueryCount: 3}
	})
	ids := r.prepare(1, "stranded")
	r.pass(7 * time.Second)
	require.Zero(t, r.m.Stats().Undecided.Load())
	r.pass(time.Second) // the third query would time out now
	require.EqualValues(t, 1, r.m.Stats().Undecided.Load())
	require.EqualValues(t, 1, r.status().Undecided)
	list := r.do(api.Request{Call: &api.ListPrepared{Max: 9, Undecided: true}}).Prepared
	require.Len(t, list, 1)
	require.True(t, list[0].Undecided())
	require.False(t, list[0].Next.IsZero(), "a client that logs in again is probed only if a query is left")

	producer, _ := r.parkQueryCall(2, time.Minute)
	require.Equal(t, ids, asked(producer))
	require.Zero(t, r.m.Stats().Undecided.Load(), "it has its other queries left")
}

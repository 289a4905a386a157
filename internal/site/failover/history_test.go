package failover

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

func (s *site) table() Table { return &snapshot{site: s, sites: s.record} }

func (s *site) receiveHistory(ctx context.Context, other History) error {
	if err := CheckHistory(ctx, s, s.table(), roundTripJSON(other)); err != nil {
		return err
	}
	return RecordHistory(ctx, s, s.table(), other)
}

func (s *site) exchange(ctx context.Context) (History, error) {
	if !s.connected() {
		return History{}, api.ErrSiteDown
	}
	if err := s.other.receiveHistory(ctx, HistoryOf(s.table())); err != nil && !s.other.record.WentBack() {
		return History{}, err
	}
	answer := HistoryOf(s.other.table())
	return answer, s.receiveHistory(ctx, answer)
}

func (s *site) advance() error { return AdvanceHistory(s.t.Context(), s, s.table(), s.exchange) }

func (s *site) restore(older api.Sites) {
	s.record = older
	s.restart()
}

func TestOlderCopyNeverCatchesUp(t *testing.T) {
	w := newWorld(t)
	older := w.north.record
	require.NoError(t, w.north.advance())
	w.north.restore(older)
	w.partitioned = true
	for range 3 {
		require.ErrorIs(t, w.north.advance(), api.ErrSiteDown)
	}
	w.partitioned = false
	require.ErrorIs(t, w.south.advance(), ErrOtherWentBack)
	require.True(t, w.north.record.WentBack())
	w.settle()
	require.Equal(t, "---", w.owners())
	_, err := Begin(t.Context(), w.north, w.north.force(true))
	require.ErrorIs(t, err, ErrWentBack)

	w.south.mustBegin(w.south.force(true))
	w.settle()
	require.Equal(t, "sss", w.owners())
}

func TestOutdatedTableOfANodeStopsNoSite(t *testing.T) {
	w := newWorld(t)
	outdated := w.north.table()
	require.NoError(t, w.north.advance())
	require.NoError(t, CheckHistory(t.Context(), w.north, outdated, HistoryOf(w.south.table())))
	require.False(t, w.north.record.WentBack())
}

func TestLostChangeOfMetadataIsNoticed(t *testing.T) {
	w := newWorld(t)
	w.north.metadata, w.south.metadata = meta.MetadataVersion{Number: 5}, meta.MetadataVersion{Number: 4}
	require.NoError(t, w.south.advance(), "a site that follows may be behind")
	w.north.metadata.Number = 3
	require.ErrorIs(t, w.south.advance(), ErrOtherWentBack)
}

func TestWitnessStopsAnOlderCopyWhileTheLinkIsDown(t *testing.T) {
	for name, since := range map[string]func(*world){
		"the counter was raised": func(w *world) { require.NoError(w.t, w.north.advance()) },
		"a switch was forced": func(w *world) {
			w.partitioned = true
			w.north.mustBegin(w.north.force(false))
			w.settle()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWitnessedWorld(t)
			older := w.north.record
			since(w)
			w.pass(time.Second)
			w.partitioned = true
			w.north.restore(older)
			w.pass(3 * time.Second)
			require.True(t, w.north.record.WentBack())
			require.Equal(t, "---", w.owners())
		})
	}
}

func TestRemovedWitnessGivesAnOlderCopyNoLease(t *testing.T) {
	w := newWitnessedWorld(t)
	older := w.south.record
	require.NoError(t, RemoveWitness(t.Context(), w.north, false, false))
	w.partitioned = true
	w.south.restore(older)
	w.pass(3 * time.Second)
	require.NotNil(t, w.south.begin(w.south.force(false)).FirstBlocker())
	w.settle()
	require.Equal(t, "nnn", w.owners())
}

func TestRemovedWitnessCanBeSetAgain(t *testing.T) {
	w := newWitnessedWorld(t)
	require.NoError(t, RemoveWitness(t.Context(), w.north, false, false))
	again := theWitness
	again.ID++
	require.NoError(t, AddWitness(t.Context(), w.north, again, false))
	w.partitioned = true
	w.pass(2 * LeaseDuration)
	require.Equal(t, "nnn", w.owners())
}

func TestUnlinkedSiteCannotBecomeStandalone(t *testing.T) {
	w := newWitnessedWorld(t)
	_, err := w.north.unlink(false)
	require.NoError(t, err)
	w.partitioned = true
	p, err := DeclareStandalone(t.Context(), w.south, false, false)
	require.NoError(t, err)
	require.Contains(t, p.FirstBlocker().Problem, "north has ended the link")
}

func TestOlderCopyNeedsConfirmationIfOnlyTheOtherSiteKnowsAWitness(t *testing.T) {
	w := newWorld(t)
	w.north.record.SetWentBack()
	_, err := Unlink(t.Context(), w.north, UnlinkRequest{OtherHasWitness: true})
	require.ErrorContains(t, err, addStoppedFlag)
	warning, err := Unlink(t.Context(), w.north, UnlinkRequest{OtherHasWitness: true, OperatorConfirmed: true})
	require.NoError(t, err)
	require.Contains(t, warning, "cmq key list")
}

func TestSiteLearnsOfLongNumbersThatItMissed(t *testing.T) {
	w := newWorld(t)
	w.north.record.LongNumbers = true
	require.NoError(t, RecordHistory(t.Context(), w.south, w.south.table(), roundTripJSON(HistoryOf(w.north.table()))))
	require.True(t, w.south.record.LongNumbers)
}

func TestSiteBelowTheFloorIsRefused(t *testing.T) {
	w := newWorld(t)
	other := HistoryOf(w.north.table())
	for level, want := range map[api.ClusterLevel]error{0: ErrOtherBelowFloor, api.FloorLevel - 1: ErrOtherBelowFloor, api.FloorLevel: nil} {
		other.Level = level
		require.Equal(t, want, CheckHistory(t.Context(), w.south, w.south.table(), other), "level %d", level)
	}
}

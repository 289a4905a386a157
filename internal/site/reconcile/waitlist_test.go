package reconcile

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

// testBudget is an engine.ReportBudget and a RestoreBudget. The zero value has room.
type testBudget struct {
	inMargin, inFinalMargin bool
	otherDisks              bool // the set shares no disk with the ledger
}

func (b *testBudget) ReportHasRoom(small bool) bool {
	return !b.inFinalMargin && (small || !b.inMargin)
}

func (b *testBudget) AdmitRestore([]api.ShardID, int) bool { return !b.inFinalMargin }

func (*testBudget) ChargeReport(int, int)           {}
func (b *testBudget) ReportWaitsFor(api.SetID) bool { return !b.ReportHasRoom(false) && !b.otherDisks }

// returningSite reports in rounds, as package reports does, and counts its requests to the other site.
type returningSite struct {
	*testSite
	waitlist                 Waitlist
	snapshotReads, transfers int
}

func (r *returningSite) There(ctx context.Context, req api.Request) (*api.Reply, error) {
	switch call := req.Call.(type) {
	case *api.MirrorControl:
		if call.Step == api.MirrorReadForkSnapshot {
			r.snapshotReads++
		}
	case *api.Transfer:
		r.transfers++
	}
	return r.testSite.There(ctx, req)
}

func (r *returningSite) unreported() []api.MirrorStatus {
	units, err := Unreported(r.t.Context(), r.Here)
	require.NoError(r.t, err)
	return units
}

// reportFor runs a round every half second, and returns the errors of the last.
func (r *returningSite) reportFor(d time.Duration) (err error) {
	for range d / (500 * time.Millisecond) {
		r.pass(500 * time.Millisecond)
		now := time.Duration(r.now) * time.Millisecond
		units := r.unreported()
		err = r.waitlist.Waits(len(units), now)
		if err != nil {
			continue
		}
		r.waitlist.BeginRound(r.t.Context(), r, units, now)
		for _, unit := range units {
			err = errors.Join(err, r.waitlist.Report(r.t.Context(), r, unit, now))
		}
	}
	return err
}

// largeReport is a number of large messages that needs four transfers.
const largeReport = 60

// returnWithBacklog is failOverWithBacklog, after which the old site returns with a large report for pay and a small
// one for letters.
func returnWithBacklog(t *testing.T, budget testBudget) (old *returningSite, dest *testSite) {
	at, dest := failOverWithBacklog(t)
	for range largeReport {
		at.send(largeBody)
	}
	at.do(letters, &api.Send{Bodies: bodies("only there")})
	dest.budget = budget
	at.demote()
	return &returningSite{testSite: at}, dest
}

func TestLargeReportWaitsForRoomAndASmallOneUsesTheMargin(t *testing.T) {
	old, dest := returnWithBacklog(t, testBudget{inFinalMargin: true})
	require.ErrorIs(t, old.reportFor(time.Minute), api.ErrDiskFull)
	require.Len(t, old.unreported(), 2)
	require.Less(t, len(dest.entries()), largeReport/3, "an empty ledger takes one transfer")

	dest.budget = testBudget{inMargin: true}
	require.ErrorIs(t, old.reportFor(maxRoomPause), api.ErrDiskFull)
	require.Len(t, old.unreported(), 1)
	require.Equal(t, pay, old.unreported()[0].PlacementUnit)

	dest.budget = testBudget{}
	require.NoError(t, old.reportFor(maxRoomPause))
	require.Empty(t, old.unreported())
	require.Len(t, dest.entries(), largeReport+1)
}

func TestWaitingReportReadsNoSnapshotsAndPauses(t *testing.T) {
	old, _ := returnWithBacklog(t, testBudget{inFinalMargin: true})
	require.ErrorIs(t, old.reportFor(time.Minute), api.ErrDiskFull)
	require.Equal(t, 2, old.snapshotReads, "one for each unit")
	old.transfers = 0
	require.ErrorIs(t, old.reportFor(10*maxRoomPause), api.ErrDiskFull)
	require.Equal(t, 2, old.snapshotReads)
	require.Equal(t, 10, old.transfers)
}

func TestConsumingAndRestoringEndAReportThatNeverGetsRoom(t *testing.T) {
	old, dest := returnWithBacklog(t, testBudget{inFinalMargin: true})
	require.ErrorIs(t, old.reportFor(time.Minute), api.ErrDiskFull)
	open := len(dest.entries())
	restore := func() error {
		_, err := dest.tryPages(api.Reconcile{Settle: api.Restored})
		return err
	}
	require.ErrorIs(t, restore(), api.ErrDiskFull)
	require.GreaterOrEqual(t, len(dest.entries()), open-1, "pay has a backlog, so only letters may get its message")

	dest.consume(pay, 10)
	dest.consume(pay, 10)
	require.ErrorIs(t, restore(), api.ErrDiskFull)
	open = len(dest.entries())
	require.ErrorIs(t, restore(), api.ErrDiskFull)
	require.Len(t, dest.entries(), open, "the consumers have not taken the previous portion")

	const portion = 4 // messages of largeBody
	consumed := 0
	for round := 0; consumed < largeReport; round++ {
		require.Less(t, round, largeReport)
		got := dest.consume(pay, 10)
		require.LessOrEqual(t, len(got), portion)
		consumed += len(got)
		_ = old.reportFor(maxRoomPause) // refused, except for the last times
		_ = restore()
	}
	require.Empty(t, old.unreported())
	require.Empty(t, dest.entries())
}

func TestEntriesWithoutBodiesWaitForRoomToo(t *testing.T) {
	at, dest := twoSites(t)
	at.open(pay, attributes())
	at.partition(true)
	const n = 2 * maxTransferMessages
	for range n / 16 {
		at.send(slices.Repeat([]string{"m"}, 16)...)
		at.consume(pay, 16)
	}
	dest.promote(18, pay)
	dest.budget = testBudget{inFinalMargin: true}
	at.demote()
	require.ErrorIs(t, at.tryReport(), api.ErrDiskFull)
	dest.budget = testBudget{}
	dest.setSpace(set.SpaceSoft)
	require.ErrorIs(t, at.tryReport(), api.ErrDiskFull, "the budget's measurement may be old")
	dest.budget = testBudget{inMargin: true}
	dest.setSpace(set.SpaceOK)
	require.NoError(t, at.tryReport())
	require.Len(t, dest.entries(), n)
}

func TestWaitlistForgetsAUnitThatAnotherLeaderHasReported(t *testing.T) {
	old, dest := returnWithBacklog(t, testBudget{inMargin: true})
	require.ErrorIs(t, old.reportFor(time.Minute), api.ErrDiskFull)
	dest.budget = testBudget{}
	require.NoError(t, old.tryReport())
	old.transfers = 0
	require.NoError(t, old.reportFor(time.Minute))
	require.Zero(t, old.transfers)
}

func TestForkMessagesAreReleasedOnlyForAReportThatKeepsWaiting(t *testing.T) {
	old, dest := failOverWithBacklog(t)
	dest.consumeBacklog()
	dest.budget = testBudget{inMargin: true}
	dest.pass(time.Minute)
	require.False(t, dest.released(pay), "the old site is not back")

	dest.budget = testBudget{inMargin: true, otherDisks: true}
	old.demote()
	dest.pass(time.Minute)
	require.False(t, dest.released(pay), "the space would not help the report")

	for range 3 {
		dest.budget = testBudget{inMargin: true}
		dest.pass(5 * time.Second)
		dest.budget = testBudget{}
		dest.pass(5 * time.Second)
	}
	require.False(t, dest.released(pay), "each shortage was brief")

	dest.budget = testBudget{inMargin: true}
	dest.pass(15 * time.Second)
	require.True(t, dest.released(pay))
	require.False(t, dest.released(letters))
}

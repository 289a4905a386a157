package failover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func (s *site) unlink(stopped bool) (warning string, err error) {
	return Unlink(s.t.Context(), s, UnlinkRequest{Name: "here", OperatorConfirmed: stopped})
}

// tryEverything runs every command that could make the site active without the operator's confirmation. The test fails if both sites
// then acknowledge requests.
func (s *site) tryEverything() {
	ctx := s.t.Context()
	for _, command := range []func(){
		func() { _, _ = Begin(ctx, s, s.force(false, pay)) },
		func() { _, _ = DeclareStandalone(ctx, s, false, false) },
		func() { _ = RemoveWitness(ctx, s, false, false) },
		func() { _, _ = Begin(ctx, s, s.force(false)) },
		func() { _, _ = s.unlink(false) },
	} {
		command()
		s.settle()
	}
}

func TestUnlinkFencesTheOtherSite(t *testing.T) {
	for name, row := range map[string]struct {
		begin       func(*testing.T) *world
		partitioned bool
	}{
		"through the witness":                 {newWitnessedWorld, true},
		"through witness and link":            {newWitnessedWorld, false},
		"through the link, without a witness": {newWorld, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := row.begin(t)
			w.partitioned = row.partitioned
			warning, err := w.north.unlink(false)
			require.NoError(t, err)
			require.Empty(t, warning)
			w.south.tryEverything()
			w.south.restart()
			w.heal()
			w.south.tryEverything()
			require.Equal(t, "nnn", w.owners())
			require.True(t, w.south.record.PeerFailover.EndsLink())
			require.Equal(t, w.south.record.PeerFailover.SwitchID, w.north.record.OwnerSince, "a later link must not repeat the order")

			w.north.stopped = true
			w.south.mustBegin(w.south.force(true))
			w.settle()
			_, err = w.south.unlink(true)
			require.NoError(t, err)
			require.Equal(t, "sss", w.owners())
		})
	}
}

func TestUnlinkNeedsConfirmationUnlessTheWitnessCanFence(t *testing.T) {
	for name, row := range map[string]struct {
		spoil   func(*world)
		refusal string
		warns   bool
	}{
		"the witness is down":                      {func(w *world) { w.north.witnessUnreachable = true }, "so south could still force a failover", true},
		"it is not in force yet":                   {func(w *world) { w.north.record.WitnessState.Stage = api.WitnessJoining }, "is still being set or removed", true},
		"the site went back":                       {func(w *world) { w.north.record.SetWentBack() }, "has outdated data", true},
		"only the witness knows that it went back": {func(w *world) { w.witness.Sites[1].Count = 9 }, "has outdated data", true},
		"the other site has forced": {func(w *world) {
			w.south.mustBegin(w.south.force(false))
			w.settle()
		}, "south has done a forced failover", false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWitnessedWorld(t)
			w.partitioned = true
			row.spoil(w)
			_, err := w.north.unlink(false)
			require.ErrorContains(t, err, row.refusal)
			require.ErrorContains(t, err, addStoppedFlag)
			require.Nil(t, w.north.record.Failover)

			w.south.stopped = true
			warning, err := w.north.unlink(true)
			require.NoError(t, err)
			require.Equal(t, row.warns, warning != "")
			if !row.warns {
				w.south.restart()
				w.settle()
			}
			require.Equal(t, "nnn", w.owners())
		})
	}
}

func TestUnlinkWithoutAWitnessWarns(t *testing.T) {
	w := newWorld(t)
	w.partitioned = true
	_, err := w.south.unlink(false)
	require.ErrorContains(t, err, "north owns the metadata")
	warning, err := w.north.unlink(false)
	require.NoError(t, err)
	require.Contains(t, warning, "nothing prevents south from serving")

	w.north.stopped = true
	w.south.record.SetWentBack()
	w.south.mirrors[mail.Shard(0)].DemotedTo = 81
	warning, err = w.south.unlink(false)
	require.NoError(t, err)
	require.Contains(t, warning, "nothing prevents north from serving")
	require.Equal(t, "sss", w.owners())
	require.Equal(t, w.south.mirrors[mail.Shard(0)].Position.FailoverEpoch, w.south.record.OwnerSince, "a later link must not repeat the order")
}

func TestUnlinkUnderFaults(t *testing.T) {
	faults := commonFaults()
	faults["south forces"] = func(w *world) (error, error) {
		_, _ = Begin(t.Context(), w.south, w.south.force(false))
		w.settle()
		return nil, nil
	}
	faults["south orders a forced switch, and is slow"] = func(w *world) (error, error) {
		_, _ = Begin(t.Context(), w.south, w.south.force(false))
		return nil, nil
	}
	faults["a planned switch"] = func(w *world) (error, error) {
		_, _ = Begin(t.Context(), w.south, SwitchRequest{To: 2})
		w.settle()
		return nil, nil
	}
	faults["a second unlink"] = func(w *world) (error, error) {
		_, _ = w.north.unlink(false)
		return nil, nil
	}
	faults["the caller hangs until its unlink is cancelled"] = func(w *world) (error, error) {
		w.pass(unlinkTimeout + time.Second)
		w.settle()
		return nil, nil
	}
	for name, partitioned := range map[string]bool{"link up": false, "link down": true} {
		t.Run(name, func(t *testing.T) {
			atEveryCall(t, newWitnessedWorld, faults, func(w *world) {
				w.partitioned = partitioned
				_, _ = w.north.unlink(false)
			}, func(w *world) {
				w.pass(unlinkTimeout)
				w.heal()
				if w.north.record.Linked() {
					w.settle()
					w.requireSettled()
					return
				}
				w.south.tryEverything()
				require.Equal(t, "nnn", w.owners(), "after call %d", -w.at)
			})
		})
	}
}

func TestFailoverOfFormerPeerIsNotRecorded(t *testing.T) {
	s := newWorld(t).north
	s.record.Other = api.Site{Number: 3, Cluster: 3}
	require.ErrorIs(t, RecordPeerFailover(t.Context(), s, &api.Switch{SwitchID: 34, To: 2, Forced: true}), errRelinked)
	require.Nil(t, s.record.PeerFailover)

	current := &api.Switch{SwitchID: 35, To: 3, Forced: true}
	require.NoError(t, RecordPeerFailover(t.Context(), s, current))
	require.Equal(t, current, s.record.PeerFailover)
}

// A command that is slow must not change the record of a link that was made while it ran.
func TestCommandOfFormerLinkChangesNothing(t *testing.T) {
	for name, command := range map[string]func(*site) error{
		"remove the witness": func(s *site) error { return RemoveWitness(s.t.Context(), s, true, false) },
		"standalone":         func(s *site) error { _, err := DeclareStandalone(s.t.Context(), s, true, false); return err },
		"failover":           func(s *site) error { _, err := Begin(s.t.Context(), s, s.force(true)); return err },
	} {
		t.Run(name, func(t *testing.T) {
			begin := func() *world {
				w := newWitnessedWorld(t)
				w.north.mustBegin(SwitchRequest{To: 2, Only: []api.QueueID{pay}}) // a site without queues cannot become standalone
				w.settle()
				w.north.stopped = true
				w.pass(2 * LeaseDuration)
				w.calls = 0
				return w
			}
			w := begin()
			revision := w.south.record.Revision
			require.NoError(t, command(w.south))
			require.Greater(t, w.south.record.Revision, revision)

			relinked := api.Sites{Revision: 100, MetadataOwner: 2, Other: api.Site{Number: 3, Cluster: 3}}
			last := w.calls
			w = begin()
			w.at, w.fault = last, func() (before, after error) { w.south.record = relinked; return nil, nil }
			if name == "remove the witness" {
				w.at-- // its last call dismisses the witness
			}
			require.ErrorIs(t, command(w.south), errRelinked)
			require.Equal(t, relinked, w.south.record)
		})
	}
}

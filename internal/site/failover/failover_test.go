package failover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/site/witness"
)

func TestSwitchoverAndFailback(t *testing.T) {
	w := newWorld(t)
	_, err := Begin(t.Context(), w.north, SwitchRequest{})
	require.ErrorContains(t, err, "no site to fail back to")
	require.Equal(t, 3, w.north.begin(SwitchRequest{To: 2, DryRun: true}).Units)
	require.Nil(t, w.north.record.Switch)

	w.north.mustBegin(SwitchRequest{To: 2, Only: []api.QueueID{mail}})
	require.Equal(t, "earlier switches", w.south.begin(SwitchRequest{To: 2}).FirstBlocker().Name)
	w.settle()
	require.Equal(t, "nsn", w.owners())
	require.EqualValues(t, 1, w.south.record.MetadataOwner)

	w.south.mustBegin(SwitchRequest{To: 2})
	w.settle()
	require.Equal(t, "sss", w.owners())
	require.EqualValues(t, 2, w.south.record.MetadataOwner)

	for _, row := range []struct {
		only   []api.QueueID
		owners string
	}{{[]api.QueueID{pay}, "ssn"}, {nil, "nnn"}, {nil, "nnn"}} {
		w.north.mustBegin(SwitchRequest{Only: row.only})
		w.settle()
		require.Equal(t, row.owners, w.owners())
	}
}

func TestCheckList(t *testing.T) {
	id := mail.Shard(0)
	for name, spoil := range map[string]func(*world){
		"link":                                  func(w *world) { w.partitioned = true },
		"copying":                               func(w *world) { w.north.mirrors[id].Seeding = true },
		"lag":                                   func(w *world) { w.north.mirrors[id].Lag.Millis = 6000 },
		"differences":                           func(w *world) { w.south.mirrors[id].Role = api.MirrorDemoted },
		"copies at the new site":                func(w *world) { w.south.mirrors[id].Role = api.MirrorUninitialized },
		"no queue changes sets at the old site": func(w *world) { w.north.mirrors[id].Moving = true },
		"no queue changes sets at the new site": func(w *world) { w.south.mirrors[id].Moving = true },
		"earlier switches":                      func(w *world) { w.south.record.Failover = &api.Switch{SwitchID: 18, Ended: 1} },
	} {
		w := newWorld(t)
		spoil(w)
		require.Equal(t, name, w.south.begin(SwitchRequest{To: 2}).FirstBlocker().Name)
		require.Nil(t, w.north.record.Switch)
	}
}

func TestSwitchoverSkipsLaggingUnits(t *testing.T) {
	w := newWorld(t)
	w.north.mustBegin(SwitchRequest{To: 2})
	w.north.lagging = mail.Shard(0)
	w.settle()
	require.Equal(t, "sns", w.owners())
	require.Contains(t, w.north.record.Switch.AbortReason, "still at the old site: mail")
	require.EqualValues(t, 1, w.north.record.MetadataOwner)
}

func TestSwitchoverUnderFaults(t *testing.T) {
	faults := commonFaults()
	faults["south forces"] = func(w *world) (error, error) {
		_, _ = Begin(t.Context(), w.south, w.south.force(false))
		w.south.drive()
		return nil, nil
	}
	faults["north forces"] = func(w *world) (error, error) {
		w.partitioned = true
		_, _ = Begin(t.Context(), w.north, w.north.force(false))
		w.north.drive()
		return nil, nil
	}
	atEveryCall(t, newWitnessedWorld, faults, func(w *world) {
		_, _ = Begin(t.Context(), w.south, SwitchRequest{To: 2})
		w.north.drive()
	}, func(w *world) {
		w.heal()
		w.requireSettled()
		w.south.mustBegin(SwitchRequest{To: 2})
		w.settle()
		require.Equal(t, "sss", w.owners())
	})
}

func TestFailoverWithAWitness(t *testing.T) {
	for name, blind := range map[string]bool{"that the old site reaches": false, "that it does not reach": true} {
		t.Run(name, func(t *testing.T) {
			w := newWitnessedWorld(t)
			w.partitioned, w.north.witnessUnreachable = true, blind
			p := w.south.begin(w.south.force(false, logs))
			require.True(t, p.Witnessed && p.Running && !p.Reachable)
			require.EqualValues(t, 3, p.Lag.Messages)
			w.settle()
			require.Equal(t, map[bool]string{false: "snn", true: "s--"}[blind], w.owners())

			w.south.mustBegin(w.south.force(false, mail)) // must not lift the fence of the first failover
			w.settle()
			w.north.witnessUnreachable = false
			w.north.restart()
			w.settle()
			require.Equal(t, "ssn", w.owners())
			require.Equal(t, "switches of the old site", w.north.begin(w.north.force(false)).FirstBlocker().Name)

			w.heal()
			w.requireSettled()
			w.north.mustBegin(SwitchRequest{})
			w.settle()
			w.south.mustBegin(w.south.force(false, pay)) // the queues of an acknowledged failover are not promoted again
			w.settle()
			require.Equal(t, "nns", w.owners())
		})
	}
}

func TestFailoverUnderFaults(t *testing.T) {
	faults := commonFaults()
	for name, stopped := range map[string]bool{"north forces too": false, "north overrules": true} {
		faults[name] = func(w *world) (error, error) {
			_, _ = Begin(t.Context(), w.north, w.north.force(stopped))
			w.north.drive()
			return nil, nil
		}
	}
	faults["north orders, and is slow"] = func(w *world) (error, error) {
		_, _ = Begin(t.Context(), w.north, w.north.force(false))
		return nil, nil
	}
	faults["south forces again"] = func(w *world) (error, error) {
		_, _ = Begin(t.Context(), w.south, w.south.force(false, pay))
		w.settle()
		return nil, nil
	}
	faults["the witness is removed"] = func(w *world) (error, error) {
		partitioned := w.partitioned
		w.partitioned = false
		_ = RemoveWitness(t.Context(), w.north, false, false)
		w.partitioned = partitioned
		return nil, nil
	}
	for name, problem := range map[string]func(*world){
		"joined":      func(*world) {},
		"partitioned": func(w *world) { w.partitioned = true },
		"isolated":    func(w *world) { w.partitioned, w.north.witnessUnreachable = true, true },
	} {
		t.Run(name, func(t *testing.T) {
			atEveryCall(t, newWitnessedWorld, faults, func(w *world) {
				problem(w)
				_, _ = Begin(t.Context(), w.south, w.south.force(false))
				w.south.drive()
				w.north.drive()
			}, func(w *world) {
				w.settle()
				w.heal()
				w.requireSettled()
			})
		})
	}
}

func TestFailoverBackFromALostSite(t *testing.T) {
	w := newWitnessedWorld(t)
	w.north.stopped = true
	w.south.mustBegin(w.south.force(false))
	w.settle()
	w.partitioned = true
	w.north.restart()
	w.settle()
	w.north.mustBegin(w.north.force(true, logs, pay)) // the confirmation is wrong, and the witness keeps it safe
	w.settle()
	require.Equal(t, "nsn", w.owners())
	w.heal()
	w.requireSettled()
	require.Equal(t, "nsn", w.owners())
}

func TestFailoverWithoutAWitness(t *testing.T) {
	w := newWorld(t)
	w.partitioned = true
	require.Contains(t, w.south.begin(w.south.force(false)).FirstBlocker().Problem, "could keep serving logs, mail (split brain);")
	w.south.mustBegin(w.south.force(false, pay))
	w.settle()
	require.True(t, w.south.acknowledges(pay))
	require.Equal(t, "only one site confirms", w.north.begin(w.north.force(false, pay)).FirstBlocker().Name)
	w.south.restart()
	w.settle()
	require.True(t, w.south.acknowledges(pay))

	w.north.stopped = true
	w.south.mustBegin(w.south.force(true))
	w.settle()
	w.north.restart()
	w.south.restart()
	w.settle()
	require.Equal(t, "sss", w.owners())
	w.heal()
	w.requireSettled()
	require.Equal(t, "sss", w.owners())
}

func TestUnconfirmedFailoverPromotesOnlyInSyncUnits(t *testing.T) {
	for name, spoil := range map[string]func(*api.MirrorStatus){
		"it is degraded":          func(s *api.MirrorStatus) { s.Degraded = true },
		"it has ceased to wait":   func(s *api.MirrorStatus) { s.Mode = api.SiteDegrade },
		"it has just handed over": func(s *api.MirrorStatus) { s.Replicating = true },
		"it is uninitialized":     func(s *api.MirrorStatus) { s.Role = api.MirrorUninitialized },
	} {
		w := newWorld(t)
		w.partitioned = true
		w.south.mustBegin(w.south.force(false, pay))
		spoil(w.south.mirrors[pay.Shard(0)])
		w.settle()
		require.Contains(t, w.south.record.Switch.AbortReason, "keep serving pay", name)
		require.Equal(t, "nnn", w.owners(), name)
	}
}

func TestRestartedSiteNeedsConfirmationToFailOver(t *testing.T) {
	w := newWorld(t)
	w.north.mustBegin(SwitchRequest{To: 2, Only: []api.QueueID{pay}})
	w.settle()
	w.partitioned, w.north.stopped = true, true
	w.south.mustBegin(w.south.force(true))
	w.settle()
	w.north.restart()
	w.settle()
	for _, q := range []api.QueueID{logs, pay} { // north believes that logs is active there, and that south cannot acknowledge for pay by itself
		obstacle := w.north.begin(w.north.force(false, q)).FirstBlocker()
		w.settle()
		require.Contains(t, obstacle.Problem, "south may have acknowledged messages that this site does not have")
	}
	require.Equal(t, "sss", w.owners())
}

func TestStaleMirrorIsPromotedOnlyWithConfirmation(t *testing.T) {
	for name, goOn := range map[string]func(*site){
		"forced": func(s *site) { s.mustBegin(s.force(true)) },
		"gone on": func(s *site) {
			_, err := DeclareStandalone(t.Context(), s, true, false)
			require.NoError(t, err)
			s.mirrors[pay.Shard(0)].Degraded = true
		},
	} {
		w := newWorld(t)
		w.south.stopped = true
		goOn(w.north)
		w.settle()
		w.south.restart()
		w.settle()
		require.False(t, HasUrgentWork(&w.north.record), name)
		w.partitioned = true
		plan := w.south.begin(w.south.force(false, pay))
		require.NotNil(t, plan.FirstBlocker(), name)
		require.True(t, plan.Switch.PeerMayHaveDegraded && plan.Complete == 0, name)

		w.partitioned, w.north.mirrors[pay.Shard(0)].Degraded = false, false // the mirror has caught up
		w.settle()
		w.partitioned = true
		w.south.mustBegin(w.south.force(false, pay))
		w.settle()
		require.True(t, w.south.acknowledges(pay), name)
	}
}

func TestCommittedFailoverIsCheckedAgainAfterARestart(t *testing.T) {
	stops := map[string]func(*world) (error, error){"south stops": func(w *world) (error, error) {
		w.south.stopped = true
		return errLost, nil
	}}
	atEveryCall(t, newWorld, stops, func(w *world) {
		w.partitioned = true
		_, _ = Begin(t.Context(), w.south, w.south.force(false, pay))
		w.south.drive()
	}, func(w *world) {
		if w.south.mirrors[pay.Shard(0)].Role == api.MirrorActive {
			return // the site must then stay stopped
		}
		_, err := DeclareStandalone(t.Context(), w.north, true, false)
		require.NoError(t, err)
		w.south.restart()
		w.settle()
		require.Equal(t, "nnn", w.owners())
	})
}

func TestSyncStateIsKnownOnlyWhenNoMirrorIsStale(t *testing.T) {
	for name, spoil := range map[string]func(*api.MirrorStatus){
		"it is degraded":                       func(s *api.MirrorStatus) { s.Degraded = true },
		"its leader is about to degrade it":    func(s *api.MirrorStatus) { s.MayDegrade = true },
		"its mirror misses the return to sync": func(s *api.MirrorStatus) { s.Position.Number, s.InSyncSince, s.Lag.Changes = 7, 7, 1 },
		"its mirror has not responded":         func(s *api.MirrorStatus) { s.MirrorResponded = false },
	} {
		w := newWorld(t)
		unit := w.north.mirrors[pay.Shard(0)]
		sound := *unit
		spoil(unit)
		w.north.record.SyncStateUnknown = true
		w.settle()
		require.True(t, w.north.record.SyncStateUnknown, name)
		*unit = sound
		w.settle()
		require.False(t, w.north.record.SyncStateUnknown, name)
	}
}

func TestUnconfirmedFailoverEntersStandaloneOnlyAfterPromotingAll(t *testing.T) {
	allWait := func(t *testing.T) *world {
		w := newWorld(t)
		for _, s := range []*site{w.north, w.south} {
			for _, unit := range s.mirrors {
				unit.Mode, unit.WaitsForMirror, unit.Degraded = api.SiteWait, true, false
			}
		}
		w.partitioned = true
		return w
	}
	ceases := map[string]func(*world) (error, error){"one ceases to wait": func(w *world) (error, error) {
		if mirror := w.south.mirrors[pay.Shard(0)]; mirror.Role == api.MirrorStandby {
			mirror.Mode = api.SiteDegrade
		}
		return nil, nil
	}}
	atEveryCall(t, allWait, ceases, func(w *world) {
		_, _ = Begin(t.Context(), w.south, w.south.force(false))
		w.south.drive()
	}, func(w *world) {
		require.Equal(t, w.south.mirrors[pay.Shard(0)].Role == api.MirrorActive, w.south.record.Standalone, "after call %d", -w.at)
	})
}

func TestRemovingTheWitnessResetsSyncStateKnown(t *testing.T) {
	w := newWitnessedWorld(t)
	w.partitioned = true
	_, err := DeclareStandalone(t.Context(), w.north, false, false)
	require.NoError(t, err)
	w.north.stopped = true
	require.NoError(t, RemoveWitness(t.Context(), w.south, true, false))
	w.settle()
	require.Contains(t, w.south.begin(w.south.force(false, pay)).FirstBlocker().Problem, "may have acknowledged messages")
}

func TestUnitThatBecomesUnsafeIsNotPromoted(t *testing.T) {
	ceases := map[string]func(*world) (error, error){"it ceases": func(w *world) (error, error) {
		if mirror := w.south.mirrors[pay.Shard(0)]; mirror.Role == api.MirrorStandby {
			mirror.Degraded, w.north.mirrors[pay.Shard(0)].Degraded = true, true
		}
		return nil, nil
	}}
	atEveryCall(t, newWorld, ceases, func(w *world) {
		w.partitioned = true
		w.south.begin(w.south.force(false, pay))
		w.south.drive()
	}, func(w *world) {
		s := w.south.record.Switch
		require.Equal(t, w.south.acknowledges(pay), s != nil && s.AbortReason == "")
	})
}

func TestWrongConfirmationIsHarmlessIfTheOldSiteAnswers(t *testing.T) {
	w := newWorld(t)
	require.True(t, w.south.begin(w.south.force(true)).Reachable)
	w.settle()
	w.requireSettled()
	require.Equal(t, "sss", w.owners())
}

func TestBothSitesFailOverOnWrongConfirmations(t *testing.T) {
	w := newWorld(t)
	w.north.mustBegin(SwitchRequest{To: 2, Only: []api.QueueID{mail}})
	w.settle()
	w.partitioned, w.wrongConfirmation = true, true
	w.north.mustBegin(w.north.force(true, logs, mail)) // this failover has the higher ID
	w.south.mustBegin(w.south.force(true, logs, pay))
	w.settle()
	require.Equal(t, "222", w.owners())
	w.partitioned = false
	w.pass(time.Second)
	w.partitioned, w.wrongConfirmation = true, false
	require.Equal(t, "nns", w.owners())
	w.north.restart()
	w.south.restart()
	w.settle()
	require.Equal(t, "nns", w.owners(), "a restart forgets nothing")
	w.heal()
	w.requireSettled()
	require.Equal(t, "nns", w.owners())
}

func TestFailoverAckWaitsForRelocations(t *testing.T) {
	w := newWitnessedWorld(t)
	w.south.mustBegin(w.south.force(false))
	w.north.moving = []*api.Relocation{{QueueID: logs}}
	w.settle()
	require.Zero(t, w.north.record.FailoverAcked)
	require.True(t, w.south.record.Standalone)

	w.north.moving = nil
	before, err := w.north.Table(t.Context())
	require.NoError(t, err)
	w.north.moved = []*api.Relocation{{QueueID: logs, Epoch: 2}}
	require.Error(t, ackFailover(t.Context(), w.north, before, w.south.record.Failover))
	w.settle()
	w.requireSettled()
}

func TestDeclareStandalone(t *testing.T) {
	goOn := func(s *site, stopped bool) *api.SwitchCheck {
		p, err := DeclareStandalone(t.Context(), s, stopped, false)
		require.NoError(t, err)
		return p.FirstBlocker()
	}
	w := newWorld(t)
	require.Equal(t, "the other site is out of reach", goOn(w.north, true).Name)
	w.south.stopped = true
	w.north.restart()
	w.settle()
	require.Equal(t, "---", w.owners())
	require.Equal(t, "only one site confirms", goOn(w.north, false).Name)
	require.Nil(t, goOn(w.north, true))
	require.True(t, w.north.acknowledges(pay))
	w.heal()
	w.requireSettled()

	w = newWitnessedWorld(t)
	w.partitioned, w.north.witnessUnreachable = true, true
	require.Equal(t, "witness", goOn(w.north, true).Name)
	w.north.witnessUnreachable = false
	require.Nil(t, goOn(w.north, false))
	require.True(t, w.south.begin(w.south.force(false, pay)).OldSiteStandalone)
	w.settle()
	require.Equal(t, "nns", w.owners())
}

func TestSiteThatWouldServeNothingCannotBecomeStandalone(t *testing.T) {
	for _, c := range []struct {
		name    string
		before  func(w *world)
		problem string // empty: accepted
	}{
		{"the peer has taken over everything", func(w *world) {
			w.partitioned = true
			w.south.mustBegin(w.south.force(false))
		}, "south has taken over all queues"},
		{"the peer has taken over each queue by name", func(w *world) {
			w.partitioned = true
			w.south.mustBegin(w.south.force(false, logs, mail, pay))
		}, "south has taken over all queues"},
		{"the failover is acknowledged", func(w *world) { w.south.mustBegin(w.south.force(false)) }, "all queues and topics are active at south"},
		{"a switchover", func(w *world) { w.north.mustBegin(SwitchRequest{To: 2}) }, "all queues and topics are active at south"},
		{"the witness grants no leases", func(w *world) {
			w.partitioned = true
			require.NoError(t, w.north.ChangeSites(t.Context(), "", func(s *api.Sites) error { s.WitnessState.Stage = api.WitnessLeaving; return nil }))
		}, "the witness is not active"},
		{"one queue is left", func(w *world) {
			w.partitioned = true
			w.south.mustBegin(w.south.force(false, logs, mail))
		}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWitnessedWorld(t)
			c.before(w)
			w.settle()
			w.south.stopped = true
			p, err := DeclareStandalone(t.Context(), w.north, true, false)
			require.NoError(t, err)
			w.pass(2 * LeaseDuration)
			if c.problem == "" {
				require.Nil(t, p.FirstBlocker())
				require.True(t, w.north.acknowledges(pay))
				return
			}
			require.NotNil(t, p.FirstBlocker())
			require.Contains(t, p.FirstBlocker().Problem, c.problem)
			require.False(t, w.north.record.Standalone)
			require.Equal(t, "---", w.owners())
		})
	}
}

func TestWitnessIsAddedAndRemovedUnderFaults(t *testing.T) {
	faults := commonFaults()
	for name, of := range map[string]func(*world) *site{"north": func(w *world) *site { return w.north }, "south": func(w *world) *site { return w.south }} {
		faults[name+" removes it"] = func(w *world) (error, error) {
			_ = RemoveWitness(t.Context(), of(w), false, false)
			return nil, nil
		}
	}
	faults["south forces"] = func(w *world) (error, error) {
		w.partitioned = true
		_, _ = Begin(t.Context(), w.south, w.south.force(false))
		w.settle()
		w.partitioned = false
		return nil, nil
	}
	atEveryCall(t, newWorld, faults, func(w *world) {
		_ = AddWitness(t.Context(), w.south, theWitness, false)
		if w.calls < w.at {
			_ = RemoveWitness(t.Context(), w.south, false, false)
		}
	}, func(w *world) {
		for _, s := range []*site{w.north, w.south} {
			require.False(t, s.record.HasActiveWitness() && s.other.record.Witness == "", "after call %d", -w.at)
		}
		w.partitioned = true
		_, _ = Begin(t.Context(), w.south, w.south.force(false))
		w.settle()
		w.heal()
		w.requireSettled()
		_ = RemoveWitness(t.Context(), w.north, false, false)
		require.Empty(t, w.north.record.Witness+w.south.record.Witness)
	})
}

func TestWitnessThatLostItsStateGrantsNoLease(t *testing.T) {
	w := newWitnessedWorld(t)
	w.witness = witness.State{}
	require.ErrorContains(t, AddWitness(t.Context(), w.north, theWitness, false), "has no record of these sites")
	w.partitioned = true
	w.settle()
	require.Equal(t, "---", w.owners())
	require.Equal(t, "witness", w.south.begin(w.south.force(true)).FirstBlocker().Name)
}

func TestOtherSiteAndWitnessAreGone(t *testing.T) {
	w := newWitnessedWorld(t)
	w.north.stopped, w.south.witnessUnreachable = true, true
	require.ErrorContains(t, RemoveWitness(t.Context(), w.south, false, false), "--old-site-is-stopped")
	require.NoError(t, RemoveWitness(t.Context(), w.south, true, false))
	w.south.mustBegin(w.south.force(true))
	w.settle()
	require.Equal(t, "sss", w.owners())
	w.north.restart()
	w.heal()
	w.requireSettled()
	require.Empty(t, w.north.record.Witness)
}

func TestPreviews(t *testing.T) {
	w := newWorld(t)
	require.True(t, w.north.begin(SwitchRequest{To: 1, DryRun: true}).AlreadyActive)
	require.False(t, w.north.begin(SwitchRequest{To: 2, DryRun: true}).AlreadyActive)

	w.partitioned, w.south.mirrors[mail.Shard(0)].Role = true, api.MirrorUninitialized
	require.Equal(t, "mail", w.south.begin(w.south.force(false)).UninitializedNames)

	joining := witnessCheck(&api.Sites{Witness: "w", WitnessState: api.WitnessState{Stage: api.WitnessJoining}}, nil)
	require.True(t, joining.Warning)
	require.Contains(t, joining.Problem, "cmq site witness --remove")
}

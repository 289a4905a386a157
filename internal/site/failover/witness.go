package failover

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
)

// WitnessChange moves a site to a stage of a witness. An empty stage removes the witness.
//
//	no witness ──► joining ──► active ──► leaving ──► no witness
//
// Nodes need leases in all three stages, but a failover may rely on leases only in the active stage. Both sites reach each stage
// before either moves on. So while the witness is active at one site, every node of the other site needs a lease. The only exception
// is removeWitnessHere.
type WitnessChange struct {
	Addr string `json:"addr"`
	api.WitnessState
}

// AddWitness sets a witness at both sites. The witness becomes active only when every node of both sites needs leases. If an earlier
// call with the same witness was interrupted, AddWitness resumes it. The stage in w is ignored.
func AddWitness(ctx context.Context, c Cluster, w WitnessChange, dryRun bool) error {
	t, err := linkedTable(ctx, c)
	if err != nil {
		return err
	}
	s := t.Sites()
	if s.Witness == w.Addr && string(s.WitnessState.Key) == string(w.Key) {
		w.ID = s.WitnessState.ID
	}
	w.Stage = api.WitnessJoining
	if s.WitnessState.ID != w.ID {
		if err := w.updateRecord(new(*s)); err != nil {
			return err
		}
	}
	if _, err := c.AskPeer(ctx, PeerRequest{}); err != nil {
		return refuse("both sites must be reachable to set a witness, but %s", noAnswerText(s.Other, err))
	}
	if err := c.SyncFences(ctx); err != nil || dryRun {
		return err
	}
	q, with := witnessRequest(t.Site(), s), *s
	q.Enroll = s.WitnessState.ID != w.ID // a witness that has lost its state must not continue under the same ID
	with.Witness, with.WitnessState = w.Addr, w.WitnessState
	if _, err := askWitness(ctx, c, &with, q); err != nil {
		return err
	}
	// The joining stage is applied twice. If both sites are still joining after both have joined, no removal has run in between.
	return w.applyAtBothSites(ctx, c, t, api.WitnessJoining, api.WitnessJoining, api.WitnessActive)
}

// RemoveWitness removes the witness at both sites, and tells the witness if it responds. If the peer does not respond and the
// operator confirms that it is stopped, RemoveWitness removes the witness at this site only, and makes this site standalone.
func RemoveWitness(ctx context.Context, c Cluster, stopped, dryRun bool) error {
	t, err := linkedTable(ctx, c)
	if err != nil {
		return err
	}
	s := t.Sites()
	peer, err := c.AskPeer(ctx, PeerRequest{})
	w := WitnessChange{s.Witness, s.WitnessState}
	if w.ID == 0 {
		w.ID = peer.WitnessID
	}
	switch {
	case w.ID == 0:
		return refuse("there is no witness to remove")
	case err != nil && !stopped:
		return refuse("%s does not answer; if it is stopped, and you keep it stopped until it can reach this site, add --old-site-is-stopped", s.Other.Name)
	case dryRun:
		return nil
	case err == nil:
		err = w.applyAtBothSites(ctx, c, t, api.WitnessLeaving, "")
	default:
		err = removeWitnessHere(ctx, c, t)
	}
	if err == nil && s.Witness != "" {
		q := witnessRequest(t.Site(), s)
		q.Dismiss = true
		_, _ = c.AskWitness(ctx, s, q) // best effort: a witness is often removed because it is gone
	}
	return err
}

// removeWitnessHere removes the witness at this site only, and makes the site standalone. A failover in progress can no longer rely
// on the witness, so it is marked as confirmed by the operator.
func removeWitnessHere(ctx context.Context, c Cluster, t Table) error {
	s := t.Sites()
	last, _ := askWitness(ctx, c, s, witnessRequest(t.Site(), s)) // keep any failover of the peer that only the witness knows
	return updateLink(ctx, c, s, "RemoveWitness", func(s *api.Sites) error {
		s.Witness, s.WitnessState, s.Standalone, s.PeerFailover = "", api.WitnessState{}, true, laterSwitch(s.PeerFailover, last.PeerFailover)
		if s.Switch.InProgress() && s.Switch.Forced {
			s.Switch = new(*s.Switch)
			s.Switch.OperatorConfirmed, s.Failover = true, s.Switch
		}
		return nil
	})
}

// applyAtBothSites moves both sites through the stages, one stage at a time. The site with the lower number always goes first,
// wherever the command runs, so two concurrent commands cannot pass each other unnoticed.
func (w WitnessChange) applyAtBothSites(ctx context.Context, c Cluster, t Table, stages ...api.WitnessStage) error {
	other := t.Sites().Other
	for _, w.Stage = range stages {
		for _, site := range []api.SiteID{min(t.Site(), other.Number), max(t.Site(), other.Number)} {
			var err error
			if site == t.Site() {
				err = w.apply(ctx, c)
			} else if _, err = c.AskPeer(ctx, PeerRequest{Witness: &w}); err != nil {
				err = fmt.Errorf("at %s: %s", other.Name, errorText(err))
			}
			if err != nil {
				return refuse("%s; run this command again, or remove the witness with: cmq site witness --remove", errorText(err))
			}
		}
	}
	return nil
}

// apply moves this site to w's stage. For the joining stage it first checks that the witness responds, and returns only when every
// node here needs leases.
func (w WitnessChange) apply(ctx context.Context, c Cluster) error {
	action := map[api.WitnessStage]string{api.WitnessActive: "SetWitness", "": "RemoveWitness"}[w.Stage]
	if w.Stage != api.WitnessJoining {
		return updateSites(ctx, c, action, w.updateRecord)
	}
	t, err := linkedTable(ctx, c)
	if err != nil {
		return err
	}
	with := *t.Sites()
	with.Witness, with.WitnessState = w.Addr, w.WitnessState
	if _, err := askWitness(ctx, c, &with, witnessRequest(t.Site(), &with)); err != nil {
		return err
	}
	if err := updateSites(ctx, c, action, w.updateRecord); err != nil {
		return err
	}
	return c.SyncFences(ctx)
}

// updateRecord applies the stage to a site record, or refuses if the transition is not allowed.
func (w WitnessChange) updateRecord(s *api.Sites) error {
	has, same := s.WitnessState.Stage, s.WitnessState.ID == w.ID
	switch ends := w.Stage == api.WitnessLeaving || w.Stage == ""; {
	case ends && !same, same && has == w.Stage, same && has == api.WitnessActive && w.Stage == api.WitnessJoining:
		return errNoChange
	case w.Stage == "":
		s.Witness, s.WitnessState = "", api.WitnessState{}
	case !ends && has == api.WitnessLeaving, w.Stage == api.WitnessActive && !same:
		return refuse("the witness is being removed")
	case !same && has != "":
		return refuse("the sites already have the witness %s; first remove it with: cmq site witness --remove", s.Witness)
	case localFailoverUnacked(s):
		// A new witness would not know of the unacknowledged failover. And without leases, a node of the peer that has not learned
		// of it would serve requests again.
		return refuse("%s has not become the standby after the last forced failover yet; see: cmq site status", s.Other.Name)
	case same:
		s.WitnessState.Stage = w.Stage
	default:
		s.Witness, s.WitnessState = w.Addr, w.WitnessState
	}
	return nil
}

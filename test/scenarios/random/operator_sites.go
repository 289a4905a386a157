package random

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/sim/check"
)

// sitesState is what the operator has done to the sites. It includes requests whose outcome is unknown.
type sitesState struct {
	active      *site         // serves all queues and topics; nil if that is unknown
	activeSince time.Duration // from then on, no other site has stored a message
	linkPaused  bool
	unlinked    bool
	// forcedUntil is when the last forced failover or unlink ended: 0 without one, and check.Never if it is unknown.
	forcedUntil time.Duration
	// takeovers has the start times of the failovers, unlinks and go-ons. After the first, a site may acknowledge a
	// write to a synchronous queue alone.
	takeovers []time.Duration
	// forcedTo has the sites that have begun a forced failover.
	forcedTo []*site
}

func (s *sitesState) forced() bool { return s.forcedUntil != 0 }

// forcedPeriod returns when the mirrors may have been behind before a forced failover. Its trouble is the last one.
func (r *run) forcedPeriod() period {
	return period{r.troubleBegan() - r.limits.transit, r.forcedUntil}
}

var errUnlinked = errors.New("the sites are no longer linked")

func (r *run) otherSite(s *site) *site { return r.sites[1-slices.Index(r.sites, s)] }

// switchOver is docs/runbooks/site-failback.md. With "units" it names all queues and topics, so the metadata
// keeps its owner.
func (r *run) switchOver(a arguments) error { return r.switchTo(a, adminapi.SwitchChange{}) }

// failOver is step 3 of docs/runbooks/site-lost.md.
func (r *run) failOver(a arguments) error {
	if err := r.fenceOtherSite(r.site(a[0])); err != nil {
		return err
	}
	return r.switchTo(a, adminapi.SwitchChange{Force: true, OperatorConfirmed: r.witness == nil})
}

// fenceOtherSite stops the other site, unless a witness makes that unnecessary.
func (r *run) fenceOtherSite(s *site) error {
	switch {
	case r.unlinked:
		return errUnlinked
	case s.keptStopped:
		return errors.New("the site must stay stopped")
	case r.witness == nil:
		r.crashAll(r.otherSite(s).machines...)
		r.otherSite(s).keptStopped = true
	}
	return nil
}

// startOldSite is step 5 of docs/runbooks/site-lost.md. The network has been repaired.
func (r *run) startOldSite() {
	for _, s := range r.sites {
		if s.keptStopped {
			s.keptStopped = false
			r.startAll(s.machines...)
			r.awaitHealthySites()
		}
	}
}

func (r *run) switchTo(a arguments, change adminapi.SwitchChange) error {
	to := r.site(a[0])
	change.To = fmt.Sprint("site-", to.number)
	if a[1] == "units" {
		change.Only = slices.Clone(r.otherQueues)
		for _, res := range r.resources {
			change.Only = append(change.Only, res.subjects()...)
		}
	}
	preview := change
	preview.DryRun = true
	err := within(4*time.Second, func() error {
		return blocked(adminapi.StartSwitch.Call(r.context(), r.admin(to), &preview))
	})
	if err != nil {
		return err
	}
	r.active = nil
	if change.Force {
		r.forcedUntil = check.Never
		r.forcedTo = append(r.forcedTo, to)
		r.takeovers = append(r.takeovers, r.now())
	}
	if err := blocked(adminapi.StartSwitch.Call(r.context(), r.admin(to), &change)); err != nil {
		return err
	}
	if err := within(operatorPatience/3, func() error { return r.servesEverything(to) }); err != nil {
		return err
	}
	r.active, r.activeSince = to, r.now()
	if len(to.setsOf("q0")) > 1 {
		r.count(fmt.Sprint("checked: switches of q0 with several shards, forced: ", change.Force), 1)
	}
	if change.Force {
		r.forcedUntil = r.now()
	}
	return nil
}

func blocked(plan adminapi.SwitchPlan, err error) error {
	if blocker := plan.FirstBlocker(); err == nil && !plan.Started && blocker != nil {
		return fmt.Errorf("blocked: %v", blocker)
	}
	return err
}

// servesEverything is step 4 of docs/runbooks/site-lost.md.
func (r *run) servesEverything(s *site) error {
	status, err := r.siteStatus(s)
	if err != nil {
		return err
	}
	if status.Switch != nil && (status.Switch.Ended == 0 || status.Switch.AbortReason != "") {
		return fmt.Errorf("the switch is not complete: %+v", *status.Switch)
	}
	for _, q := range status.Queues {
		if q.Presumed || !slices.Contains(q.ActiveAt, fmt.Sprint("site-", s.number)) {
			return fmt.Errorf("%s is active at %v", q.Name, q.ActiveAt)
		}
	}
	return nil
}

func (r *run) siteStatus(s *site) (adminapi.SitesStatus, error) {
	return adminapi.GetSiteStatus.Call(r.context(), r.admin(s), map[string][]string{"queues": {"true"}})
}

// goOn is docs/runbooks/standby-lost.md.
func (r *run) goOn(a arguments) error {
	s := r.site(a[0])
	if err := r.fenceOtherSite(s); err != nil {
		return err
	}
	r.takeovers = append(r.takeovers, r.now())
	request := &adminapi.Standalone{OperatorConfirmed: r.witness == nil}
	return blocked(adminapi.DeclareStandalone.Call(r.context(), r.admin(s), request))
}

func (r *run) changeLink(a arguments) error {
	r.linkPaused = r.linkPaused || a[1] == adminapi.Pause
	_, err := adminapi.ChangeLink.Call(r.context(), r.admin(r.site(a[0])), &adminapi.LinkChange{Do: a[1]})
	return err
}

// unlink is step 1 of docs/runbooks/site-rebuild.md. The other site never returns, and all other faults end.
func (r *run) unlink(a arguments) error {
	s := r.site(a[0])
	if err := r.fenceOtherSite(s); err != nil {
		return err
	}
	r.crashAll(r.otherSite(s).machines...)
	if r.active != s {
		r.activeSince = r.now()
	}
	r.sites, r.active, r.unlinked = []*site{s}, s, true
	r.takeovers = append(r.takeovers, r.now())
	r.healAll()
	r.mustConverge("unlink", func() error {
		if status, err := r.siteStatus(s); err != nil || !status.Linked {
			return err
		}
		change := &adminapi.LinkChange{Do: adminapi.Unlink, OperatorConfirmed: true}
		_, err := adminapi.ChangeLink.Call(r.context(), r.admin(s), change)
		if err != nil { // the runbook says to fail over first if necessary
			failover := adminapi.SwitchChange{Force: true, OperatorConfirmed: true}
			return errors.Join(err, r.switchTo(arguments{a[0], "all"}, failover))
		}
		return nil
	})
	r.forcedUntil = r.now()
	return nil
}

// awaitHealthySites resumes the link, and repeats "cmq site status" until every mirror is current.
func (r *run) awaitHealthySites() {
	r.mustConverge("site status", func() (err error) {
		for _, name := range []string{"a", "b"} {
			if r.linkPaused {
				err = errors.Join(err, r.changeLink(arguments{name, adminapi.Resume}))
			}
			err = errors.Join(err, r.siteHealthy(r.site(name)))
		}
		return err
	})
	r.linkPaused = false
}

func (r *run) siteHealthy(s *site) error {
	status, err := r.siteStatus(s)
	if err != nil {
		return err
	}
	for _, trouble := range status.Troubles {
		if trouble.Severe {
			return fmt.Errorf("%s: %s", trouble.Site, trouble.What)
		}
	}
	for _, q := range status.Queues {
		if len(q.ActiveAt) == 0 || q.Presumed || q.Degraded || q.Stalled || q.Seeding || q.Demoted {
			return fmt.Errorf("site %d shows %+v", s.number, q)
		}
	}
	return nil
}

// reconcile is "cmq site reconcile --restore", step 7 of docs/runbooks/site-lost.md.
func (r *run) reconcile() error {
	request := adminapi.SettleUncertain{
		Settle: api.Restored, OutOfOrder: true,
		Kinds: []api.DiscrepancyKind{api.OnlyAtOldSite},
	}
	for {
		page, err := adminapi.ActionSettleUncertain.Call(r.context(), r.admin(r.sites[0]), &request)
		r.log("reconcile: %+v: %v", page, err)
		r.count("messages restored by reconciliation", int(page.Done))
		if err != nil || page.Next == nil {
			return err
		}
		request.From = *page.Next
	}
}

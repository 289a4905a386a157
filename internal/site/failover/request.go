package failover

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
)

// SwitchRequest is an operator's request for a switchover or a forced failover.
type SwitchRequest struct {
	To                api.SiteID    `json:"to"`             // 0: fail back to the previously active site
	Only              []api.QueueID `json:"only,omitempty"` // empty: all queues and topics
	Force             bool          `json:"force,omitempty"`
	OperatorConfirmed bool          `json:"stopped,omitempty"` // the operator confirms that the old site is stopped
	DryRun            bool          `json:"dryRun,omitempty"`
	Failback          bool          `json:"back,omitempty"`           // set by Begin
	IgnoreSettings    bool          `json:"ignoreSettings,omitempty"` // a problem of api.SettingsCheck is only a warning
}

// Begin evaluates the checks for a switch. If none blocks and this is not a dry run, it stores the switch in the site record, and
// Drive carries it out. A switchover may be requested at either site. A forced failover must be requested at the site that will
// become active.
func Begin(ctx context.Context, c Cluster, r SwitchRequest) (*api.SwitchPlan, error) {
	t, err := linkedTable(ctx, c)
	if err != nil {
		return nil, err
	}
	other := t.Sites().Other
	switch {
	case r.Force && r.To != t.Site():
		return nil, refuse("a forced failover must be started at the site that becomes active: run the command on a node of %s", other.Name)
	case r.Force:
		return beginFailover(ctx, c, t, r)
	}
	a, err := c.AskPeer(ctx, PeerRequest{})
	if err != nil {
		return unreachablePlan(r, other, err), nil
	}
	if r.To == 0 {
		r.To, r.Failback = failbackTarget(t, laterSwitch(t.Sites().Switch, a.Switch)), true
		if r.To == 0 {
			return nil, refuse("there has been no switchover or failover, so there is no site to fail back to")
		}
	}
	if r.To != t.Site() {
		return beginSwitchover(ctx, c, r)
	}
	a, err = c.AskPeer(ctx, PeerRequest{Switchover: &r})
	return a.Plan, err
}

// failbackTarget returns the site to which a failback goes, given the last switch, or 0 if there was none. After a failback the
// target stays the same, so that a failback can be repeated or done queue by queue.
func failbackTarget(t Table, last *api.Switch) api.SiteID {
	switch {
	case last == nil:
		return 0
	case last.Failback:
		return last.To
	case last.To == t.Site():
		return t.Sites().Other.Number
	}
	return t.Site()
}

func unreachablePlan(r SwitchRequest, other api.Site, err error) *api.SwitchPlan {
	return &api.SwitchPlan{Switch: api.Switch{To: r.To, Only: r.Only}, Checks: []api.SwitchCheck{transientCheck("link", noAnswerText(other, err))}}
}

// LastSwitch returns the newest switch of either site, or nil. If the peer does not respond, only this site's switches are
// considered. With a non-zero ID it returns the newest switch of the site that issued that ID.
func LastSwitch(ctx context.Context, c Cluster, switchID api.SwitchID) (*api.Switch, error) {
	t, err := linkedTable(ctx, c)
	if err != nil {
		return nil, err
	}
	if switchID.Origin() == t.Site() {
		return t.Sites().Switch, nil
	}
	a, err := c.AskPeer(ctx, PeerRequest{})
	if switchID != 0 {
		return a.Switch, err
	}
	return laterSwitch(t.Sites().Switch, a.Switch), nil
}

// transientCheck returns a check whose problem goes away without intervention. An empty problem means that the check has passed.
func transientCheck(name, problem string) api.SwitchCheck {
	return api.SwitchCheck{Name: name, Problem: problem, Transient: problem != ""}
}

// blockingCheck returns a check whose problem an operator must resolve.
func blockingCheck(name, problem string) api.SwitchCheck {
	return api.SwitchCheck{Name: name, Problem: problem}
}

// warningCheck returns a check whose problem does not prevent the switch.
func warningCheck(name, problem string) api.SwitchCheck {
	return api.SwitchCheck{Name: name, Problem: problem, Warning: problem != ""}
}

func textIf(is bool, problem string) string {
	if is {
		return problem
	}
	return ""
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return api.ErrorText(err)
}

// noAnswerText tells the operator that the peer has not responded.
func noAnswerText(other api.Site, err error) string {
	return other.Name + " does not answer" + textIf(!errors.Is(err, api.ErrSiteDown), ": "+errorText(err))
}

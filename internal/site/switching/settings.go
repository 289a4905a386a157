package switching

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/drift"
)

// Settings collects the settings that must agree from the nodes of both sites.
type Settings interface {
	SiteSettings(ctx context.Context) drift.Site
	OtherSiteSettings(ctx context.Context) (drift.Site, error)
}

// checkSettings blocks a switchover from this site if the settings of the other site may lose messages or lower security. It warns
// of other differences, and of nodes that cannot be compared.
func (c *Cluster) checkSettings(ctx context.Context) api.SwitchCheck {
	check := api.SwitchCheck{Name: api.SettingsCheck}
	there, err := c.settings.OtherSiteSettings(ctx)
	if err != nil {
		check.Problem, check.Transient = there.Name+" has not reported its settings: "+api.ErrorText(err), true
		return check
	}
	here := c.settings.SiteSettings(ctx)
	harmful, all := drift.AgainstSite(here, there), drift.Compare(here, there)
	switch {
	case len(harmful) > 0:
		check.Problem = drift.Summary(harmful)
	case len(all) > 0:
		check.Problem, check.Warning = drift.Summary(all), true
	case len(there.Nodes) == 0:
		check.Problem, check.Warning = there.Name+" runs a release that does not report its settings; compare the configuration files", true
	case len(there.Unchecked) > 0:
		check.Problem, check.Warning = fmt.Sprintf("nodes %v of %s have not reported their settings", there.Unchecked, there.Name), true
	}
	return check
}

package switching

import (
	"context"
	"fmt"
	"strings"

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
	if len(harmful) > 0 {
		check.Problem = drift.Summary(harmful)
		return check
	}
	var warnings []string
	if len(all) > 0 {
		warnings = append(warnings, drift.Summary(all))
	}
	for _, id := range there.Unchecked {
		warnings = append(warnings, fmt.Sprintf("node %d of %s has not reported its settings", id, there.Name))
	}
	check.Problem, check.Warning = strings.Join(warnings, ". Also, "), len(warnings) > 0
	return check
}

package settings

import (
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// SitePolicy is the replication policy of a queue or topic, in the form that flags and output use. The zero value means unspecified.
// "go-on" is the API's name of the degrade policy: a synchronous queue acknowledges without its mirror while the other site is
// down.
type SitePolicy struct {
	Policy string `json:"sitePolicy,omitempty"`
	Down   string `json:"siteDown,omitempty"`
}

// SitePolicies has the policy of each site mode.
var SitePolicies = map[client.SiteMode]SitePolicy{
	client.SiteAsync:    {"async", ""},
	client.SiteSync:     {"sync", "wait"},
	client.SiteSyncGoOn: {"sync", "go-on"},
}

func (p *SitePolicy) addFlags(f *pflag.FlagSet, table api.SettingTable) {
	f.StringVar(&p.Policy, "site-policy", "async", table.Find("sitePolicy").Usage)
	f.StringVar(&p.Down, "site-down", "wait",
		"with --site-policy sync, while the other site is unreachable: wait refuses requests; degrade, or go-on, continues with one site, and "+
			"raises an alarm")
}

// mode returns the site mode that the flags select, or 0 if they were not given.
func (p *SitePolicy) mode(f *pflag.FlagSet) (client.SiteMode, error) {
	if p.Down == "degrade" {
		p.Down = "go-on"
	}
	switch given := f.Changed; {
	case p.Policy != "async" && p.Policy != "sync":
		return 0, exit.Usagef("--site-policy %q is neither async nor sync", p.Policy)
	case p.Down != "wait" && p.Down != "go-on":
		return 0, exit.Usagef("--site-down %q is neither wait nor go-on (also called degrade)", p.Down)
	case given("site-down") && p.Policy != "sync":
		return 0, exit.Usagef("--site-down needs --site-policy sync")
	case !given("site-policy"):
		return 0, nil
	case p.Policy == "async":
		return client.SiteAsync, nil
	case p.Down == "go-on":
		return client.SiteSyncGoOn, nil
	}
	return client.SiteSync, nil
}

func (p SitePolicy) items(row *api.Setting) []Item {
	items := []Item{{Key: row.Flag, Value: p.Policy, Row: row}}
	if p.Down != "" {
		items = append(items, Item{Key: "site-down", Value: p.Down, Row: row})
	}
	return items
}

// String formats the policy for a table cell.
func (p SitePolicy) String() string {
	if p.Down == "" {
		return p.Policy
	}
	return p.Policy + ", " + p.Down
}

// Rows returns the policy's row for the table of a queue or topic, if there is a policy.
func (p SitePolicy) Rows() [][]string {
	if p.Policy == "" {
		return nil
	}
	return [][]string{{"site policy", p.String()}}
}

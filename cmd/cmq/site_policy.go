package main

import (
	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
)

// sitePolicy is when a queue or topic confirms, as it is typed and shown. The zero value: nothing is said.
type sitePolicy struct {
	Policy string `json:"sitePolicy,omitempty"`
	Down   string `json:"siteDown,omitempty"`
}

var sitePolicies = map[client.SiteMode]sitePolicy{
	client.SiteAsync:    {"async", ""},
	client.SiteSync:     {"sync", "wait"},
	client.SiteSyncGoOn: {"sync", "go-on"},
}

func (p *sitePolicy) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&p.Policy, "site-policy", "async", "with two sites: async confirms when one has a message, sync when both have it")
	f.StringVar(&p.Down, "site-down", "wait", "with --site-policy sync, while the other site is away: wait refuses requests, go-on confirms alone and raises an alarm")
}

// mode is what the flags say; 0 if they are not given.
func (p *sitePolicy) mode(cmd *cobra.Command) (client.SiteMode, error) {
	switch given := cmd.Flags().Changed; {
	case p.Policy != "async" && p.Policy != "sync":
		return 0, usagef("--site-policy %q is neither async nor sync", p.Policy)
	case p.Down != "wait" && p.Down != "go-on":
		return 0, usagef("--site-down %q is neither wait nor go-on", p.Down)
	case given("site-down") && p.Policy != "sync":
		return 0, usagef("--site-down goes with --site-policy sync")
	case !given("site-policy"):
		return 0, nil
	case p.Policy == "async":
		return client.SiteAsync, nil
	case p.Down == "go-on":
		return client.SiteSyncGoOn, nil
	}
	return client.SiteSync, nil
}

// String is the policy in one cell of a table.
func (p sitePolicy) String() string {
	if p.Down == "" {
		return p.Policy
	}
	return p.Policy + ", " + p.Down
}

// rows is what the table of a queue or topic says about it.
func (p sitePolicy) rows() [][]string {
	if p.Policy == "" {
		return nil
	}
	return [][]string{{"site policy", p.String()}}
}

// addSite writes a mode as files have it.
func (s *settings) addSite(mode client.SiteMode) {
	p := sitePolicies[mode]
	if p.Policy != "" {
		*s = append(*s, setting{"site-policy", p.Policy})
	}
	if p.Down != "" {
		*s = append(*s, setting{"site-down", p.Down})
	}
}

// siteChange is the mode to set where a file wants one; 0: none. A cluster that names no mode is asynchronous.
func siteChange(want, is client.SiteMode) client.SiteMode {
	if want == client.SiteAsync && is == 0 {
		return 0
	}
	return want
}

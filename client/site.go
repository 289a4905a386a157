package client

// SiteMode selects synchronous or asynchronous replication for a queue or topic of a cluster that is linked with a second site. It
// determines when a write is acknowledged, and is an extension of cmq. In settings, the zero value changes nothing. In attributes,
// it means that the service reports no mode.
type SiteMode int

// The modes.
const (
	SiteAsync    SiteMode = iota + 1 // acknowledge when the active site has the message; the default
	SiteSync                         // acknowledge when both sites have it; fail with ErrSiteDown without the other site
	SiteSyncGoOn                     // like SiteSync, but degrade to SiteAsync and raise an alarm after some seconds without the other site
)

// wireSite is the API's encoding of a SiteMode. "go-on" is the API's name of the degrade policy.
type wireSite struct {
	SitePolicy string `json:"sitePolicy"`
	SiteDown   string `json:"siteDown"`
}

func (w wireSite) mode() SiteMode {
	switch {
	case w.SitePolicy == "async":
		return SiteAsync
	case w.SitePolicy == "sync" && w.SiteDown == "go-on":
		return SiteSyncGoOn
	case w.SitePolicy == "sync":
		return SiteSync
	}
	return 0
}

func (m SiteMode) params() []Param {
	switch m {
	case SiteAsync:
		return []Param{{"sitePolicy", "async"}}
	case SiteSync:
		return []Param{{"sitePolicy", "sync"}, {"siteDown", "wait"}}
	case SiteSyncGoOn:
		return []Param{{"sitePolicy", "sync"}, {"siteDown", "go-on"}}
	}
	return nil
}

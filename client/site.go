package client

// SiteMode says when a queue or topic of a cluster that is linked with another one confirms. It is an extension of cmq.
// The zero value is none: in settings it changes nothing, and in attributes the service does not say.
type SiteMode int

// The modes.
const (
	SiteAsync    SiteMode = iota + 1 // when the site that is active for it has the message; the default
	SiteSync                         // when both sites have it; without the other site requests are refused with ErrSiteDown
	SiteSyncGoOn                     // the same, but after some seconds without the other site it goes on as SiteAsync, and raises an alarm
)

// wireSite is a SiteMode as the API has it.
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

func (m SiteMode) params(p []Param) []Param {
	switch m {
	case SiteAsync:
		return append(p, Param{"sitePolicy", "async"})
	case SiteSync:
		return append(p, Param{"sitePolicy", "sync"}, Param{"siteDown", "wait"})
	case SiteSyncGoOn:
		return append(p, Param{"sitePolicy", "sync"}, Param{"siteDown", "go-on"})
	}
	return p
}

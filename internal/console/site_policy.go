package console

import (
	"slices"

	"github.com/opencmq/cmq/internal/cmq"
)

// siteModes name the modes in forms, by their numbers.
var siteModes = []string{cmq.SiteAsync: "async", cmq.SiteGoOn: "goOn", cmq.SiteWait: "wait"}

// sitePolicy is the part of a form that says when a queue or topic confirms.
func (v *visit) sitePolicy(now cmq.SiteMode) group {
	one := &field{Name: "site", Label: v.t("sites.policy"), Hint: v.t("sites.policyHint"), Now: siteModes[now]}
	for _, mode := range []cmq.SiteMode{cmq.SiteAsync, cmq.SiteWait, cmq.SiteGoOn} {
		one.Options = append(one.Options, option{siteModes[mode], v.t("siteMode." + siteModes[mode])})
	}
	return group{v.t("menu.sites"), []*field{one}}
}

// siteMode is the mode that the form chooses; nil: it stays.
func (f *form) siteMode() *cmq.SiteMode {
	if i := slices.Index(siteModes, f.value("site")); i >= 0 && f.text("site") != nil {
		return new(cmq.SiteMode(i))
	}
	return nil
}

// siteFlags is the same for the command line.
func siteFlags(mode *cmq.SiteMode) string {
	if mode == nil {
		return ""
	}
	policy, down := mode.Words()
	return flags("site-policy", policy, "site-down", down)
}

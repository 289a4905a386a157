package topic

import (
	"slices"
	"strings"
)

// header is a subscription's condition on one header.
type header struct {
	name  string   // in lower case
	texts []string // the accepted values
	any   bool     // any value is accepted
}

// headers parses a header filter, in the form that api.CheckHeaderFilter describes.
func headers(filter []string) (all []header) {
	for _, want := range filter {
		name, text, has := strings.Cut(want, "=")
		i := slices.IndexFunc(all, func(h header) bool { return strings.EqualFold(h.name, name) })
		if i < 0 {
			i, all = len(all), append(all, header{name: strings.ToLower(name)})
		}
		all[i].texts, all[i].any = append(all[i].texts, text), all[i].any || !has
	}
	return all
}

// MatchHeaders reports whether the result of api.HeadersByLowerName satisfies the subscription's conditions.
func (f *Filter) MatchHeaders(of map[string]string) bool {
	return !slices.ContainsFunc(f.headers, func(h header) bool {
		text, there := of[h.name]
		return !there || !h.any && !slices.Contains(h.texts, text)
	})
}

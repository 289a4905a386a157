package topic

import (
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// header is a subscription's condition on one header.
type header struct {
	name  string
	texts []string // the accepted values
	any   bool     // any value is accepted
}

// headers parses a header filter, in the form that api.CheckHeaderFilter describes.
func headers(filter []string) (all []header) {
	for _, want := range filter {
		name, text, has := strings.Cut(want, "=")
		i := slices.IndexFunc(all, func(h header) bool { return strings.EqualFold(h.name, name) })
		if i < 0 {
			i, all = len(all), append(all, header{name: name})
		}
		all[i].texts, all[i].any = append(all[i].texts, text), all[i].any || !has
	}
	return all
}

// MatchHeaders reports whether these headers satisfy the subscription's conditions. The message must also pass Match.
func (f *Filter) MatchHeaders(of map[string]string) bool {
	return !slices.ContainsFunc(f.headers, func(h header) bool {
		text, there := api.HeaderOf(of, h.name)
		return !there || !h.any && !slices.Contains(h.texts, text)
	})
}

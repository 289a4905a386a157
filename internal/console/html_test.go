package console_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// alone are elements that have no end.
var alone = []string{"meta", "link", "input", "br", "img", "hr"}

var (
	tag       = regexp.MustCompile(`(?s)<(/?)([a-zA-Z][a-zA-Z0-9]*)((?:\s+[a-zA-Z-]+(?:="[^"<]*")?)*)\s*(/?)>`)
	attribute = regexp.MustCompile(`([a-zA-Z-]+)(?:="([^"<]*)")?`)
	entity    = regexp.MustCompile(`&(#?[a-zA-Z0-9]+;)?`)
)

// wellFormed wants every element to end where it should, every '<' and '&' in a text to be escaped, and no id twice. What is no tag of that
// form is a mistake of a template, or a text that got through.
func wellFormed(t *testing.T, where, page string) {
	t.Helper()
	rest, found := strings.CutPrefix(page, "<!doctype html>")
	require.True(t, found, "%s begins with %.80q", where, page)
	var open, ids []string
	for rest != "" {
		at := strings.IndexByte(rest, '<')
		text := rest
		if at >= 0 {
			text = rest[:at]
		}
		for _, e := range entity.FindAllString(text, -1) {
			require.Greater(t, len(e), 1, "%s: a bare & in %.200q", where, text)
		}
		if at < 0 {
			break
		}
		rest = rest[at:]
		m := tag.FindStringSubmatchIndex(rest)
		require.True(t, m != nil && m[0] == 0, "%s: no tag, in %v: %.200q", where, open, rest)
		name := rest[m[4]:m[5]]
		var names []string
		for _, a := range attribute.FindAllStringSubmatch(rest[m[6]:m[7]], -1) {
			require.NotContains(t, names, a[1], "%s: twice in %s", where, rest[:m[1]])
			names = append(names, a[1])
			require.False(t, strings.HasPrefix(a[1], "on") || a[1] == "style", "%s: the content policy forbids %s", where, a[0])
			if a[1] == "id" {
				require.NotContains(t, ids, a[2], where)
				ids = append(ids, a[2])
			}
		}
		switch {
		case m[2] != m[3]: // an end
			require.NotEmpty(t, open, "%s: </%s> ends nothing", where, name)
			require.Equal(t, open[len(open)-1], name, "%s: %.200q", where, rest)
			open = open[:len(open)-1]
		case !slices.Contains(alone, name) && m[8] == m[9]:
			open = append(open, name)
		}
		rest = rest[m[1]:]
	}
	require.Empty(t, open, where)
}

//go:build integration

package console_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// voidElements are the HTML elements that have no end tag.
var voidElements = []string{"meta", "link", "input", "br", "img", "hr"}

var (
	tag       = regexp.MustCompile(`(?s)^<(/?)([a-zA-Z][a-zA-Z0-9]*)((?:\s+[a-zA-Z-]+(?:="[^"<]*")?)*)\s*(/?)>`)
	attribute = regexp.MustCompile(`([a-zA-Z-]+)(?:="([^"<]*)")?`)
)

// wellFormed checks that every element is closed in the right place, that every '<' and '&' in text is escaped, and that ids are
// unique. A malformed tag indicates a bug in a template, or user text that was not escaped.
func wellFormed(t testing.TB, where, page string) {
	t.Helper()
	rest, found := strings.CutPrefix(page, "<!doctype html>")
	require.True(t, found, "%s begins with %.80q", where, page)
	must := func(ok bool, what string) { // calling require for every tag would be too slow
		if !ok {
			t.Fatalf("%s: %s: %.200q", where, what, rest)
		}
	}
	for _, broken := range []string{"ZgotmplZ", "%!", "&lt;nil&gt;", "&lt;no value&gt;"} {
		must(!strings.Contains(page, broken), "a value is written as "+broken)
	}
	var open, ids []string
	for rest != "" {
		at := strings.IndexByte(rest, '<')
		text := rest
		if at >= 0 {
			text = rest[:at]
		}
		for _, after, more := strings.Cut(text, "&"); more; _, after, more = strings.Cut(after, "&") {
			must(strings.IndexByte(after[:min(6, len(after))], ';') > 1, "a bare &")
		}
		if at < 0 {
			break
		}
		rest = rest[at:]
		m := tag.FindStringSubmatchIndex(rest[:strings.IndexByte(rest, '>')+1])
		must(m != nil, "no tag")
		name := rest[m[4]:m[5]]
		var names []string
		for _, a := range attribute.FindAllStringSubmatch(rest[m[6]:m[7]], -1) {
			must(!slices.Contains(names, a[1]), "an attribute twice")
			names = append(names, a[1])
			must(!strings.HasPrefix(a[1], "on") && a[1] != "style", "the content policy forbids an attribute")
			if a[1] == "id" {
				must(!slices.Contains(ids, a[2]), "an id twice")
				ids = append(ids, a[2])
			}
		}
		switch {
		case m[2] != m[3]: // an end tag
			must(len(open) > 0 && open[len(open)-1] == name, "the end of another element")
			open = open[:len(open)-1]
		case !slices.Contains(voidElements, name) && m[8] == m[9]:
			open = append(open, name)
		}
		rest = rest[m[1]:]
	}
	require.Empty(t, open, where)
}

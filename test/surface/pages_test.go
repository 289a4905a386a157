//go:build integration

package surface

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const apiPages = "../../docs/reference/cmq"

// manual maps the link target of each section of the API pages to the section's text.
type manual map[string]string

var heading = regexp.MustCompile(`(?m)^##+ (.*)$`)

func readManual(t *testing.T) manual {
	pages, err := filepath.Glob(filepath.Join(apiPages, "*.md"))
	require.NoError(t, err)
	m := manual{}
	for _, page := range pages {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		found := heading.FindAllSubmatchIndex(text, -1)
		for i, h := range found {
			end := len(text)
			if i+1 < len(found) {
				end = found[i+1][0]
			}
			anchor := strings.ReplaceAll(strings.ToLower(string(text[h[2]:h[3]])), " ", "-")
			m[filepath.Base(page)+"#"+anchor] = string(text[h[0]:end])
		}
	}
	return m
}

var link = regexp.MustCompile(`\]\((\w*\.?m?d?)(#[\w-]+)\)`)

// section returns the documentation of an action, with the sections that it links to. If takes is set, it omits the sections of
// other actions.
func (m manual) section(action string, takes bool) string {
	for place, text := range m {
		page, anchor, _ := strings.Cut(place, "#")
		if anchor != strings.ToLower(action) {
			continue
		}
		for _, l := range link.FindAllStringSubmatch(text, -1) {
			if takes && !strings.Contains(l[2], "-") {
				continue // an action's section, whose anchor has no hyphen
			}
			to := l[1]
			if to == "" {
				to = page
			}
			text += m[to+l[2]]
		}
		return text + m["README.md#common-parameters"]
	}
	return ""
}

// undocumented returns the lines of http.txt whose parameter or member the action's section does not name.
func undocumented(t *testing.T, lines []string) (missing []string) {
	m := readManual(t)
	for _, line := range lines {
		action, what, _ := strings.Cut(line, " ")
		section := m.section(action, strings.HasPrefix(what, "takes "))
		if rest, common := strings.CutPrefix(line, "Every action "); common {
			section, what = m["README.md#an-answer"], rest
		}
		if strings.HasPrefix(what, "gives ") { // an error has the same details in every action
			section += m["README.md#an-answer"]
		}
		name := strings.Fields(what)[1]
		for part := range strings.SplitSeq(strings.TrimSuffix(name, ".N"), ".") {
			part = strings.TrimSuffix(part, "[]")
			if !strings.Contains(section, "`"+part+"`") && !strings.Contains(section, "`"+part+".N`") {
				missing = append(missing, line)
				break
			}
		}
	}
	return missing
}

package surface

import (
	"bytes"
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write down what is new")

// unreleased is the heading, here and in the change log, of what no release has.
const unreleased = "Unreleased"

// kept is a file of lines that stay true. They stand under the release that came with them:
//
//	## 0.1.0
//
//	cmq send --delay duration
type kept struct {
	releases []string
	lines    map[string][]string // by release, sorted
}

// keep compares what there is now with what the file says. Lines of a release that are not true any more are a finding. New ones are not,
// unless a release is being made.
func keep(t *testing.T, name string, now []string) {
	t.Helper()
	slices.Sort(now)
	now = slices.Compact(now)
	require.NotEmpty(t, now)
	k := read(t, name)
	var released []string
	for _, r := range k.releases {
		if r != unreleased {
			released = append(released, k.lines[r]...)
		}
	}
	if removed := without(released, now); len(removed) > 0 {
		t.Errorf("programs that were written for a release rely on what %s says, and this is not true any more:\n\n\t%s\n\n"+
			"Keep the old beside the new one, and mark it as deprecated. If the line told of a mistake that is mended now, delete it, and say so in CHANGELOG.md.",
			name, strings.Join(removed, "\n\t"))
	}
	added, next := without(now, released), newest(t)
	if *update {
		delete(k.lines, unreleased)
		k.lines[next] = append(k.lines[next], added...)
		k.write(t, name)
		return
	}
	if fresh := without(added, k.lines[unreleased]); len(fresh) > 0 {
		t.Logf("new, and not yet in %s:\n\n\t%s\n\nWrite it there with: go test ./test/surface -update", name, strings.Join(fresh, "\n\t"))
	}
	if next != unreleased {
		require.Empty(t, added, "release %s keeps this from now on; write it to %s with: go test ./test/surface -update", next, name)
	}
}

// without gives the lines that others do not have.
func without(lines, others []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) })
}

// newest is what the change log begins with.
func newest(t *testing.T) string {
	log, err := os.ReadFile("../../CHANGELOG.md")
	require.NoError(t, err)
	heading := regexp.MustCompile(`(?m)^## (\S+)`).FindSubmatch(log)
	require.NotNil(t, heading)
	return string(heading[1])
}

func read(t *testing.T, name string) *kept {
	data, err := os.ReadFile(name)
	if !os.IsNotExist(err) || !*update {
		require.NoError(t, err)
	}
	k := &kept{lines: map[string][]string{}}
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSuffix(line, "\n")
		if release, is := strings.CutPrefix(line, "## "); is {
			k.releases = append(k.releases, release)
		} else if line != "" && k.releases != nil {
			last := k.releases[len(k.releases)-1]
			k.lines[last] = append(k.lines[last], line)
		}
	}
	return k
}

func (k *kept) write(t *testing.T, name string) {
	var out bytes.Buffer
	out.WriteString("What programs may rely on, by release: see docs/compatibility.md. Written by go test ./test/surface -update.\n")
	if next := newest(t); !slices.Contains(k.releases, next) {
		k.releases = append(k.releases, next)
	}
	for _, release := range k.releases {
		if lines := k.lines[release]; len(lines) > 0 {
			slices.Sort(lines)
			out.WriteString("\n## " + release + "\n\n" + strings.Join(lines, "\n") + "\n")
		}
	}
	require.NoError(t, os.WriteFile(name, out.Bytes(), 0o644))
}

package surface

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// unreleased is the heading of the lines that no release has yet.
const unreleased = "Unreleased"

const (
	updateCommand = "go test -tags integration ./test/surface ./internal/cli -p 1 -run Surface -update"
	preamble      = "What programs may rely on, by release: see docs/compatibility.md. The package comment of test/surface says how to add lines.\n"
)

// list is a file of lines, each under the release that added it:
//
//	## 0.1.0
//
//	cmq send --delay duration
type list struct {
	releases []string            // in the order of the file, without unreleased
	lines    map[string][]string // by heading
}

// Check compares the lines that are true now with the file. It reports released lines that are no longer true, and differences from the
// lines under "Unreleased". With update, it rewrites the unreleased lines instead. It never changes the lines of a release.
func Check(file string, now []string, update bool) error {
	l, err := readList(file)
	if err != nil {
		return err
	}
	released := l.released()
	if removed := without(released, now); len(removed) > 0 {
		return fmt.Errorf("programs written for a release rely on these lines of %s, which are no longer true:\n\n\t%s\n\n"+
			"Keep the old behavior beside the new one and mark it as deprecated. Only a default limit that was raised may go into "+
			"exceptions.go", file, strings.Join(removed, "\n\t"))
	}
	added := without(now, released)
	if update {
		l.lines[unreleased] = added
		return l.write(file)
	}
	var problems []error
	if missing := without(added, l.lines[unreleased]); len(missing) > 0 {
		problems = append(problems, fmt.Errorf("%s lacks these lines:\n\n\t%s\n\nAdd them with: %s", file, strings.Join(missing, "\n\t"), updateCommand))
	}
	if stale := without(l.lines[unreleased], added); len(stale) > 0 {
		problems = append(problems, fmt.Errorf("these unreleased lines of %s are no longer true:\n\n\t%s\n\nRemove them with: %s",
			file, strings.Join(stale, "\n\t"), updateCommand))
	}
	return errors.Join(problems...)
}

// Lines returns all lines of the file, released or not.
func Lines(file string) ([]string, error) {
	l, err := readList(file)
	if err != nil {
		return nil, err
	}
	return append(l.released(), l.lines[unreleased]...), nil
}

// without returns the lines that are not among others, sorted and without duplicates.
func without(lines, others []string) []string {
	excluded := map[string]bool{}
	for _, line := range others {
		excluded[line] = true
	}
	rest := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return excluded[line] })
	slices.Sort(rest)
	return slices.Compact(rest)
}

func readList(file string) (*list, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	l, heading := &list{lines: map[string][]string{}}, ""
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSuffix(line, "\n")
		name, isHeading := strings.CutPrefix(line, "## ")
		switch {
		case isHeading:
			heading = name
			if name != unreleased && !slices.Contains(l.releases, name) {
				l.releases = append(l.releases, name)
			}
		case line != "" && heading != "":
			l.lines[heading] = append(l.lines[heading], line)
		}
	}
	return l, nil
}

// released returns the lines of all releases, without the exceptions.
func (l *list) released() (lines []string) {
	for _, release := range l.releases {
		lines = append(lines, l.lines[release]...)
	}
	return slices.DeleteFunc(lines, func(line string) bool { return exceptions[line] != "" })
}

func (l *list) write(file string) error {
	var out strings.Builder
	out.WriteString(preamble)
	for _, heading := range append(slices.Clone(l.releases), unreleased) {
		if lines := l.lines[heading]; len(lines) > 0 {
			slices.Sort(lines)
			out.WriteString("\n## " + heading + "\n\n" + strings.Join(lines, "\n") + "\n")
		}
	}
	return os.WriteFile(file, []byte(out.String()), 0o644)
}

//go:build soak

package upgrade

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestProgramsGetTheSameResults runs each script with the old program and server, with the new program and server, and
// with the old program against the new server. It fails for each difference that compare_rules_test.go does not explain.
func TestProgramsGetTheSameResults(t *testing.T) {
	c := comparison{
		old: chooseProgram(t, cmp.Or(os.Getenv("CMQ_COMPARE_OLD"), "last")),
		new: chooseProgram(t, cmp.Or(os.Getenv("CMQ_COMPARE_NEW"), "present")),
	}
	scripts := readScripts(t)
	for _, name := range slices.Sorted(maps.Keys(scripts)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // A script mostly waits for its servers.
			c.compare(t, scripts[name])
		})
	}
}

// chooseProgram takes "present", "last", or the absolute path of a program.
func chooseProgram(t *testing.T, name string) (binary string) {
	var err error
	switch {
	case filepath.IsAbs(name):
		binary = name
	case name == "present":
		binary, err = buildThis()
	case name == "last":
		binary, err = buildLast()
	default:
		t.Fatalf("%q is neither present, nor last, nor an absolute path", name)
	}
	require.NoError(t, err)
	return binary
}

// comparison has the paths of two programs.
type comparison struct{ old, new string }

func (c comparison) compare(t *testing.T, steps []step) {
	reference := c.start(t, c.old, c.old)
	runs := map[string]*scriptRun{"new": c.start(t, c.new, c.new)}
	if slices.ContainsFunc(steps, func(s step) bool { return s.kind == "$" }) {
		runs["old program, new server"] = c.start(t, c.old, c.new)
	}

	values, reasons := 0, make(map[string]int)
	for _, s := range steps {
		want := reference.do(s)
		if want.failed && !s.fails {
			t.Errorf("the old release refuses %s: %s%s", s, want.output, want.stderr)
		}
		values += len(want.values)
		for _, name := range slices.Sorted(maps.Keys(runs)) {
			got := runs[name].do(s)
			var unexplained []string
			for _, d := range differences(want.values, got.values, s.precisionOf) {
				reason := reasonFor(fmt.Sprintf("%s: %s", name, s), d)
				if reason == "" {
					unexplained = append(unexplained, d)
					continue
				}
				reasons[reason]++
			}
			if len(unexplained) > 0 {
				t.Errorf("%s: %.150s\n%s\n%s", name, s, strings.Join(unexplained, "\n"), got.stderr)
			}
		}
	}
	t.Logf("compared %d values of %d steps", values, len(steps))
	for _, reason := range slices.Sorted(maps.Keys(reasons)) {
		t.Logf("permitted %d times: %s", reasons[reason], reason)
	}
}

// rule selects values or differences by two regular expressions, and says why they are no break.
type rule struct {
	step, subject *regexp.Regexp
	reason        string
}

func because(reason, step, subject string) rule {
	return rule{regexp.MustCompile(step), regexp.MustCompile(subject), reason}
}

func (r rule) matches(step, subject string) bool {
	return r.step.MatchString(step) && r.subject.MatchString(subject)
}

func (s step) precisionOf(path string) precision {
	for _, v := range varyingValues {
		if v.matches(s.String(), path) {
			return v.precision
		}
	}
	return exact
}

// reasonFor returns why a difference from the last release is permitted, or "".
func reasonFor(step, difference string) string {
	for _, r := range permittedDifferences {
		if r.matches(step, difference) {
			return r.reason
		}
	}
	return ""
}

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
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// TestProgramsGetTheSameResults runs each script with the old program and server, with the new program and server, and
// with the old program against the new server. It fails for each difference that compare_rules_test.go does not explain.
func TestProgramsGetTheSameResults(t *testing.T) {
	newer, scripts := chooseProgram(t, cmp.Or(os.Getenv("CMQ_COMPARE_NEW"), "present")), readScripts(t)
	for old := range strings.SplitSeq(cmp.Or(os.Getenv("CMQ_COMPARE_OLD"), "0.4.0,0.5.0,0.6.0,0.7.0,last"), ",") {
		t.Run(filepath.Base(old), func(t *testing.T) {
			c := comparison{old: chooseProgram(t, old), new: newer}
			c.level = c.oldLevel(t)
			for _, name := range slices.Sorted(maps.Keys(scripts)) {
				t.Run(name, func(t *testing.T) {
					t.Parallel() // A script mostly waits for its servers.
					c.compare(t, scripts[name])
				})
			}
		})
	}
}

// chooseProgram takes "present", "last", the version of a release, or the absolute path of a program.
func chooseProgram(t *testing.T, name string) (binary string) {
	var err error
	switch {
	case filepath.IsAbs(name):
		binary = name
	case name == "present":
		binary, err = buildThis()
	case name == "last":
		binary, err = buildRelease(api.Level(api.NewestLevel - 1).Release())
	default:
		binary, err = buildRelease(name)
	}
	require.NoError(t, err, "choose present, last, a release such as 0.3.0, or an absolute path")
	return binary
}

// comparison has the paths of two programs.
type comparison struct {
	old, new string
	level    api.Level // the newest that the old program has
}

func (c comparison) oldLevel(t *testing.T) api.Level {
	levels := c.start(t, c.old, c.old).once(step{kind: "GET", args: "/cluster/levels"})
	level, err := strconv.Atoi(levels.values[".level"].text)
	require.NoError(t, err)
	require.GreaterOrEqual(t, level, int(api.Level3), "the scripts need release 0.3.0 or later")
	return api.Level(level)
}

func (c comparison) compare(t *testing.T, steps []step) {
	reference := c.start(t, c.old, c.old)
	runs := map[string]*scriptRun{"new": c.start(t, c.new, c.new)}
	if slices.ContainsFunc(steps, func(s step) bool { return s.kind == "$" }) {
		runs["old program, new server"] = c.start(t, c.old, c.new)
	}
	steps = slices.DeleteFunc(slices.Clone(steps), func(s step) bool { return s.since > int(c.level) })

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
				reason := reasonFor(c.level, fmt.Sprintf("%s: %s", name, s), d)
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

// reasonFor returns why a difference from the release with this level is permitted, or "".
func reasonFor(old api.Level, step, difference string) string {
	for _, r := range permittedDifferences[old] {
		if r.matches(step, difference) {
			return r.reason
		}
	}
	return ""
}

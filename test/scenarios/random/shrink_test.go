package random

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// shrink removes steps from a script for as long as it still fails: first the steps of each resource, then ever shorter
// ranges of steps.
func shrink(s script, fails func(script) bool) script {
	try := func(steps []step) bool {
		if len(steps) == len(s.steps) || !fails(script{s.layout, s.nodes, steps}) {
			return false
		}
		s.steps = steps
		return true
	}
	for _, name := range s.resources() {
		try(slices.DeleteFunc(slices.Clone(s.steps), func(s step) bool { return slices.Contains(s.args, name) }))
	}
	for size := max(len(s.steps)/4, 1); size > 0; {
		shorter := false
		for end := len(s.steps); end > 0; end -= size {
			shorter = try(slices.Concat(s.steps[:max(end-size, 0)], s.steps[end:])) || shorter
		}
		if size > 1 || !shorter {
			size /= 2
		}
	}
	return s
}

func TestShrinkKeepsOnlyTheStepsThatMatter(t *testing.T) {
	needed, err := parseScript("cluster 3\nwait 7h\npurge q9 a1 aws\n")
	require.NoError(t, err)
	long, noise := needed, generate(1).steps
	long.steps = slices.Concat(noise, needed.steps[:1], noise, needed.steps[1:], noise)
	require.Equal(t, needed, shrink(long, func(s script) bool {
		return strings.Contains(s.String(), "wait 7h") && strings.Contains(s.String(), "purge q9")
	}))
}

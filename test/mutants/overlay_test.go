package mutants

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEditsFindTheirPlace(t *testing.T) {
	const source = "package p\ntype T struct{}\nfunc f() { a() }\nfunc (t *T) f() {\na()\nb(1)\n}\n"
	for _, c := range []struct{ patch, want, problem string }{
		{patch: "T\n+ x int", want: "struct{ x int }"},
		{patch: "f\n+ x()", want: "func f() { x() a() }"},
		{patch: "T.f\nbefore (1)\n+ x()", want: "a() x() b(1)"},
		{patch: "T.f\nafter a(\n+ x()", want: "a() x() b(1)"},
		{patch: "T.f\nreplace 1\n+ mutated", want: `b(mutant.On("M"))`},
		{patch: "\n+ var x int", want: "b(1) } var x int"},
		{patch: "g\n+ x()", problem: "p.txt:2: M: p.go does not declare g"},
		{patch: "f\nbefore b(\n+ x()", problem: "occurs 0 times"},
		{patch: "T.f\nbefore (\n+ x()", problem: "occurs 2 times"},
		{patch: "T.f\nreplace b(1)\nin p.go T.f\nreplace 1", problem: "two patches replace"},
	} {
		list, err := parsePatches("p.txt", "mutant M\nin p.go "+c.patch)
		require.NoError(t, err)
		got, err := apply(source, list[0].edits)
		if c.problem != "" {
			require.ErrorContains(t, err, c.problem)
			continue
		}
		require.NoError(t, err)
		require.Contains(t, strings.Join(strings.Fields(got), " "), c.want)
	}
}

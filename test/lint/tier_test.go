package lint

import (
	"go/ast"
	"go/build/constraint"
	"go/types"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// platformTags say where a file compiles. Any other build tag keeps a test out of plain go test.
var platformTags = []string{"unix", "linux", "darwin", "windows", "race"}

var tagName = regexp.MustCompile(`\w+`)

// hasTierTag reports whether the file's build constraint has a tag other than platformTags.
func (s *source) hasTierTag() bool {
	for _, group := range s.file.Comments {
		if expr, err := constraint.Parse(group.List[0].Text); err == nil {
			tags := tagName.FindAllString(expr.String(), -1)
			return slices.ContainsFunc(tags, func(tag string) bool { return !slices.Contains(platformTags, tag) })
		}
	}
	return false
}

// callsIn returns the calls below a node, each with the text that names its function.
func callsIn(root ast.Node) map[*ast.CallExpr]string {
	calls := map[*ast.CallExpr]string{}
	for n := range ast.Preorder(root) {
		if call, ok := n.(*ast.CallExpr); ok {
			calls[call] = types.ExprString(call.Fun)
		}
	}
	return calls
}

// startsProgram reports whether a call starts a program other than the go command.
func startsProgram(call *ast.CallExpr, name string) bool {
	switch name {
	case "exec.Command":
		return types.ExprString(call.Args[0]) != `"go"`
	case "exec.CommandContext":
		return types.ExprString(call.Args[1]) != `"go"`
	}
	return slices.Contains([]string{"cluster.Build", "cluster.Start", "subprocess.Start"}, name)
}

// misplacedTests lists the test files whose folder does not decide their tier.
func misplacedTests(all []source) (findings []string) {
	taggedDirs := map[string]bool{}
	for _, s := range all {
		if s.test && s.hasTierTag() && covers("test/...", s.dir()) {
			taggedDirs[s.dir()] = true
		}
	}
	for _, s := range all {
		if !s.test {
			continue
		}
		tagged := s.hasTierTag()
		if tagged && !taggedDirs[s.dir()] {
			findings = append(findings, s.name+": has the build tag of a tier; move it below test/")
		}
		if !tagged && taggedDirs[s.dir()] {
			findings = append(findings, s.name+": needs the build tag of the other tests in its folder")
		}
		for call, name := range callsIn(s.file) {
			if name == "testing.Short" {
				findings = append(findings, s.name+": calls testing.Short; use tier.Size")
			}
			if !tagged && startsProgram(call, name) {
				findings = append(findings, s.name+": starts a program; move it to a tagged folder below test/")
			}
		}
	}
	return findings
}

// parallelMeasurements lists the tests that run in parallel with others, and read the memory counters of the whole
// process. It follows calls of the package's own functions.
func parallelMeasurements(all []source) (findings []string) {
	type function struct{ dir, name string }
	callees := map[function][]string{}
	for _, s := range all {
		for _, decl := range s.file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && s.test && f.Recv == nil {
				caller := function{s.dir(), f.Name.Name}
				for _, name := range callsIn(f) {
					callees[caller] = append(callees[caller], name)
				}
			}
		}
	}
	for f := range callees {
		reached := map[string]bool{}
		for next := []string{f.name}; len(next) > 0; next = next[1:] {
			if !reached[next[0]] {
				reached[next[0]] = true
				next = append(next, callees[function{f.dir, next[0]}]...)
			}
		}
		measures := reached["runtime.ReadMemStats"] || reached["testing.AllocsPerRun"] || reached["metrics.Read"]
		if measures && (reached["t.Parallel"] || reached["nodetest.Run"]) {
			findings = append(findings, f.dir+": "+f.name+" measures memory, so it must not run in parallel")
		}
	}
	return findings
}

func TestFolderDecidesTheTier(t *testing.T) { require.Empty(t, misplacedTests(sources(t))) }

func TestMemoryIsMeasuredAlone(t *testing.T) { require.Empty(t, parallelMeasurements(sources(t))) }

func TestTierViolationsAreFound(t *testing.T) {
	all := samples(t, map[string]string{
		"client/tag_test.go":   "//go:build integration && unix\n\npackage a",
		"client/go_test.go":    "//go:build unix && !race\n\npackage a\nvar _ = exec.Command(\"go\")",
		"client/short_test.go": "package a\nvar _ = testing.Short()",
		"client/curl_test.go":  "package a\nvar _ = exec.CommandContext(ctx, `curl`)",
		"client/heap_test.go":  "package a\nfunc heap() { runtime.ReadMemStats(m) }\nfunc TestA() { t.Parallel(); heap() }",
		"test/e2e/a_test.go":   "//go:build integration\n\npackage a\nvar _ = exec.Command(`curl`)",
		"test/e2e/b_test.go":   "package a",
	})
	require.ElementsMatch(t, []string{
		"client/tag_test.go: has the build tag of a tier; move it below test/",
		"client/short_test.go: calls testing.Short; use tier.Size",
		"client/curl_test.go: starts a program; move it to a tagged folder below test/",
		"test/e2e/b_test.go: needs the build tag of the other tests in its folder",
	}, misplacedTests(all))
	require.Equal(t, []string{"client: TestA measures memory, so it must not run in parallel"}, parallelMeasurements(all))
}

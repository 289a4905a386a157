package main

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// testFunction is a function of a test file. dir is relative to the root of the repository.
type testFunction struct{ dir, file, name string }

func (f testFunction) compiles(t *testing.T, tag string) bool {
	target := build.Default
	target.GOOS, target.BuildTags = "linux", []string{tag}
	matches, err := target.MatchFile(filepath.Join(root, f.dir), f.file)
	require.NoError(t, err)
	return matches
}

// runsIn reports whether a step of the row selects the function.
func (f testFunction) runsIn(t *testing.T, p soakTest) bool {
	return slices.ContainsFunc(p.steps, func(s step) bool {
		g, _ := s.(goTest)
		inPackage := slices.ContainsFunc(g.packages, func(dir string) bool { return filepath.Join(g.module, dir) == f.dir })
		if !inPackage || strings.HasPrefix(f.name, "Benchmark") != (len(g.benchmarks) > 0) {
			return false
		}
		pattern := strings.Join(slices.Concat(g.tests, g.benchmarks), "|")
		return regexp.MustCompile(pattern).MatchString(f.name) && f.compiles(t, g.tag)
	})
}

// testsOutsideCI lists the tests of a directory that continuous integration does not run in full: those with a build
// tag other than integration, and those that can skip, as the tests in test/aws do without a row's variables.
func testsOutsideCI(t *testing.T, dir string) (tests []testFunction) {
	paths, err := filepath.Glob(filepath.Join(root, dir, "*_test.go"))
	require.NoError(t, err)
	users := map[string][]string{} // for each identifier, the functions that have it in their bodies
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			function, ok := decl.(*ast.FuncDecl)
			if !ok {
				continue
			}
			name := function.Name.Name
			if testName.MatchString(name) && name != "TestMain" && function.Recv == nil {
				tests = append(tests, testFunction{dir, filepath.Base(path), name})
			}
			for n := range ast.Preorder(function.Body) {
				if id, ok := n.(*ast.Ident); ok && dir == "test/aws" { // test/lint forbids skips elsewhere
					users[id.Name] = appendOnce(users[id.Name], name)
				}
			}
		}
	}
	skipping := []string{"Skip", "Skipf", "SkipNow"}
	for i := 0; i < len(skipping); i++ {
		for _, user := range users[skipping[i]] {
			skipping = appendOnce(skipping, user)
		}
	}
	return slices.DeleteFunc(tests, func(f testFunction) bool {
		return f.compiles(t, "integration") && !slices.Contains(skipping, f.name)
	})
}

var testName = regexp.MustCompile(`^(Test|Benchmark|Fuzz)`)

// Only folders below test/ have the build tag of a tier; test/lint checks that.
func TestEveryTestOutsideCIHasARow(t *testing.T) {
	var tests []testFunction
	require.NoError(t, filepath.WalkDir(root+"/test", func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		if d.Name() == "testdata" || d.Name() == "node_modules" {
			return filepath.SkipDir
		}
		tests = append(tests, testsOutsideCI(t, strings.TrimPrefix(path, root+"/"))...)
		return nil
	}))
	leftOut := func(rows []soakTest) (names []string) {
		for _, f := range tests {
			if !slices.ContainsFunc(rows, func(p soakTest) bool { return f.runsIn(t, p) }) {
				names = append(names, f.dir+" "+f.name)
			}
		}
		return names
	}
	assert.Empty(t, leftOut(soakTests()), "nothing runs these tests; add each to a row of table.go or benchmarks.go")

	// The check notices a missing row, although other rows run tests of the same package.
	for row, test := range map[string]string{
		"compare":     "test/upgrade TestProgramsGetTheSameResults",
		"disk-faults": "test/faults TestHungDisks",
		"aws-apps":    "test/aws TestFirstHour",
	} {
		assert.Contains(t, leftOut(slices.DeleteFunc(soakTests(), func(p soakTest) bool { return p.name == row })), test)
	}
}

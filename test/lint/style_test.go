package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// findChangesInHeaders lists the functions in which the header of an if or switch statement changes state.
func findChangesInHeaders(all []source) (findings []string) {
	for _, s := range all {
		for _, decl := range s.file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || ast.IsGenerated(s.file) {
				continue
			}
			ast.Inspect(f, func(n ast.Node) bool {
				var init ast.Stmt
				switch n := n.(type) {
				case *ast.IfStmt:
					init = n.Init
				case *ast.SwitchStmt:
					init = n.Init
				}
				if init != nil && !fitsInHeader(init) {
					findings = append(findings, fmt.Sprintf("%s: %s changes state in a header; give the statement its own line", s.name, f.Name))
				}
				return true
			})
		}
	}
	return findings
}

// fitsInHeader reports whether the statement declares variables, or assigns results that include err or ok to plain variables.
func fitsInHeader(s ast.Stmt) bool {
	assignment, ok := s.(*ast.AssignStmt)
	if !ok {
		return false
	}
	var names []string
	for _, target := range assignment.Lhs {
		id, ok := target.(*ast.Ident)
		if !ok {
			return false
		}
		names = append(names, id.Name)
	}
	return assignment.Tok == token.DEFINE || slices.Contains(names, "err") || slices.Contains(names, "ok")
}

func TestHeadersChangeNoState(t *testing.T) {
	require.Empty(t, strings.Join(findChangesInHeaders(sources(t)), "\n"))
}

func TestStyleChecksFindViolations(t *testing.T) {
	const code = `package p
func load() {
	if v, err = read(); err != nil {}
	if s.v, err = read(); err != nil {}
}
func count() { switch n++; n {} }
`
	file, err := parser.ParseFile(token.NewFileSet(), "", code, parser.ParseComments)
	require.NoError(t, err)
	all := []source{{name: "p.go", file: file}}
	require.Len(t, findChangesInHeaders(all), 2)
}

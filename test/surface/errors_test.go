//go:build integration

package surface

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestSurfaceOfErrors lists the code, number and text of each error, which are the same over both protocols. Programs also compare
// the texts.
func TestSurfaceOfErrors(t *testing.T) {
	t.Parallel()
	catalogue, err := parser.ParseFile(token.NewFileSet(), "../../internal/api/errors.go", nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	var lines []string
	ast.Inspect(catalogue, func(n ast.Node) bool {
		if made, is := n.(*ast.CallExpr); is && text(made.Fun) == "entry" {
			lines = append(lines, text(made.Args[0])+" "+text(made.Args[1])+" "+joined(made.Args[3]))
			lines = append(lines, text(made.Args[0])+" "+text(made.Args[1])+" has the reason "+joined(made.Args[2]))
		}
		return true
	})
	keep(t, "errors.txt", lines)
}

// joined returns the text of a string concatenation, with dots for the parts that are not constant.
func joined(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BinaryExpr:
		return joined(e.X) + joined(e.Y)
	case *ast.BasicLit:
		if s, err := strconv.Unquote(e.Value); err == nil {
			return strings.ReplaceAll(s, "%s", "…")
		}
	}
	return "…"
}

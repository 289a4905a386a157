// Package core_test keeps the core pure: what replicas compute from the log must not depend on anything else.
package core_test

import (
	"errors"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const module = "github.com/opencmq/cmq/"

// allowed lists the packages that core packages may import besides each other. None of them gives access to a clock, disk, network,
// scheduler or randomness. Package time is allowed for its Duration; which of its names may be used is checked separately.
var allowed = map[string]bool{
	"bytes": true, "cmp": true, "crypto/sha256": true, "encoding/binary": true, "encoding/hex": true, "errors": true, "fmt": true,
	"hash/crc32": true, "iter": true, "math": true, "math/bits": true, "net/netip": true, "slices": true, "sort": true,
	"strconv": true, "strings": true, "time": true, "unicode": true, "unique": true, "unicode/utf8": true,
	"encoding/json": true, "github.com/tidwall/btree": true, "github.com/cespare/xxhash/v2": true,
	module + "internal/api": true, module + "internal/base/codec": true,
}

// clock lists the names of package time that read the clock or wait.
var clock = map[string]bool{
	"Now": true, "Since": true, "Until": true, "Sleep": true, "After": true, "AfterFunc": true, "Tick": true,
	"NewTimer": true, "NewTicker": true, "Local": true, "LoadLocation": true,
}

// comparesFloats is the only package that may use floating-point numbers, because JSON has them. It may parse and compare them, which
// gives the same result on every processor. It may not calculate with them, because compilers fuse operations on some processors.
const comparesFloats = "filterpolicy"

func TestCoreIsPure(t *testing.T) {
	fset := token.NewFileSet()
	packages := map[string][]*ast.File{}
	walk := func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		f, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err == nil {
			dir := filepath.Dir(path)
			packages[dir] = append(packages[dir], f)
		}
		return err
	}
	err := errors.Join(filepath.WalkDir(".", walk), filepath.WalkDir("../base/codec", walk)) // codec is used by all of them
	if err != nil || len(packages) < 5 {
		t.Fatalf("%d packages, %v", len(packages), err)
	}
	imports := importer.ForCompiler(fset, "gc", exportData(t))
	for dir, files := range packages {
		t.Run(dir, func(t *testing.T) {
			info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
			if _, err := (&types.Config{Importer: imports}).Check(dir, fset, files, info); err != nil {
				t.Fatal(err)
			}
			for _, f := range files {
				checkImports(t, fset, f)
				ast.Inspect(f, func(n ast.Node) bool {
					if why := impure(n, info, dir == comparesFloats); why != "" {
						t.Errorf("%s: %s", fset.Position(n.Pos()), why)
					}
					return true
				})
			}
		})
	}
}

// exportData finds the compiled types of the core and its imports in the build cache. Checking the standard library
// from source takes many times as long.
func exportData(t *testing.T) importer.Lookup {
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", "./...")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return func(path string) (io.ReadCloser, error) { return os.Open(files[path]) }
}

func TestImpureCodeIsFound(t *testing.T) {
	for _, c := range []struct {
		code   string
		floats bool
		pure   bool
	}{
		{code: "var m map[int]int; m[1] = 2; delete(m, 1)", pure: true},
		{code: "for range []int{1} { }", pure: true},
		{code: "type t map[int]int; for range (t{}) { }"},
		{code: "go func() {}()"},
		{code: "select {}"},
		{code: "var c chan int; _ = c"},
		{code: "x := 1; _ = float32(x)"},
		{code: "x := 1.5; _ = x < 1<<53", floats: true, pure: true},
		{code: "x := 1.5; _ = x*x + x", floats: true},
		{code: "x := 1.5; x *= x", floats: true},
	} {
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, "x.go", "package x\nfunc f() {"+c.code+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
		if _, err := new(types.Config).Check("x", fset, []*ast.File{f}, info); err != nil {
			t.Fatal(err)
		}
		pure := true
		ast.Inspect(f, func(n ast.Node) bool {
			pure = pure && impure(n, info, c.floats) == ""
			return true
		})
		if pure != c.pure {
			t.Errorf("%s: pure %v", c.code, pure)
		}
	}
}

func checkImports(t *testing.T, fset *token.FileSet, f *ast.File) {
	for _, i := range f.Imports {
		path := strings.Trim(i.Path.Value, `"`)
		if !allowed[path] && !strings.HasPrefix(path, module+"internal/core/") {
			t.Errorf("%s: the core must not import %s", fset.Position(i.Pos()), path)
		}
	}
}

// impure returns why a syntax node is impure, or "" if it is pure. With floats set, floating-point numbers are pure but arithmetic on
// them is not.
func impure(n ast.Node, info *types.Info, floats bool) string {
	if isFloatArithmetic(n, info) {
		return "floating-point arithmetic"
	}
	switch n := n.(type) {
	case *ast.GoStmt:
		return "goroutine"
	case *ast.SelectStmt:
		return "select"
	case *ast.SendStmt, *ast.ChanType:
		return "channel"
	case *ast.RangeStmt:
		if _, ok := info.TypeOf(n.X).Underlying().(*types.Map); ok {
			return "range over a map: the order differs from replica to replica"
		}
	case *ast.SelectorExpr:
		if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && clock[n.Sel.Name] {
			return "time." + n.Sel.Name + ": the core is told the time"
		}
	case ast.Expr:
		if !floats && isFloat(n, info) {
			return "floating point"
		}
	}
	return ""
}

func isFloat(e ast.Expr, info *types.Info) bool {
	b, ok := info.TypeOf(e).(*types.Basic)
	return ok && b.Info()&(types.IsFloat|types.IsComplex) != 0
}

// isFloatArithmetic ignores constant expressions, which the compiler evaluates exactly.
func isFloatArithmetic(n ast.Node, info *types.Info) bool {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		return isFloat(n, info) && info.Types[n].Value == nil
	case *ast.AssignStmt:
		return n.Tok != token.ASSIGN && n.Tok != token.DEFINE && isFloat(n.Lhs[0], info)
	}
	return false
}

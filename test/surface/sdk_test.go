//go:build integration

package surface

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestSurfaceOfSDK lists the exported API of the public Go packages.
func TestSurfaceOfSDK(t *testing.T) {
	t.Parallel()
	for _, root := range []string{"../../client", "../../cmqtest"} {
		keep(t, root+"/api.txt", exported(t, root))
	}
}

// exported returns the exported API of the package in root and of the packages below it.
func exported(t *testing.T, root string) (lines []string) {
	require.NoError(t, filepath.WalkDir(root, func(dir string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		if d.Name() == "internal" || d.Name() == "testdata" {
			return filepath.SkipDir
		}
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			for _, decl := range parsed.Decls {
				for _, line := range declared(decl) {
					lines = append(lines, parsed.Name.Name+": "+line)
				}
			}
		}
		return err
	}))
	return lines
}

// declared returns a line for each exported name of a declaration. It omits parameter names and order of declaration, on which no
// program depends.
func declared(decl ast.Decl) (lines []string) {
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		if !decl.Name.IsExported() {
			return nil
		}
		of := ""
		if decl.Recv != nil {
			receiver := text(decl.Recv.List[0].Type)
			if !ast.IsExported(strings.TrimPrefix(receiver, "*")) {
				return nil
			}
			of = "(" + receiver + ") "
		}
		return []string{"func " + of + decl.Name.Name + signature(decl.Type)}
	case *ast.GenDecl:
		var of ast.Expr // type of the constants whose line has no type
		for _, spec := range decl.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				if spec.Name.IsExported() {
					lines = append(lines, typeLines(spec)...)
				}
			case *ast.ValueSpec:
				if spec.Type != nil || spec.Values != nil {
					of = spec.Type
				}
				lines = append(lines, valueLines(decl.Tok, spec, of)...)
			}
		}
	}
	return lines
}

func typeLines(spec *ast.TypeSpec) []string {
	name, is := "type "+spec.Name.Name, " "
	if spec.Assign.IsValid() {
		is = " = "
	}
	switch t := spec.Type.(type) {
	case *ast.StructType:
		lines := []string{name + is + "struct"}
		for _, f := range t.Fields.List {
			if f.Names == nil {
				lines = append(lines, name+" struct, "+text(f.Type))
			}
			for _, n := range f.Names {
				if n.IsExported() {
					lines = append(lines, name+" struct, "+n.Name+" "+text(f.Type))
				}
			}
		}
		return lines
	case *ast.InterfaceType: // on one line, because an added method breaks programs that implement the interface
		var methods []string
		for _, m := range t.Methods.List {
			if f, is := m.Type.(*ast.FuncType); is {
				methods = append(methods, m.Names[0].Name+signature(f))
			} else {
				methods = append(methods, text(m.Type))
			}
		}
		slices.Sort(methods)
		return []string{name + is + "interface { " + strings.Join(methods, "; ") + " }"}
	}
	return []string{name + is + text(spec.Type)}
}

func valueLines(kind token.Token, spec *ast.ValueSpec, of ast.Expr) (lines []string) {
	for i, n := range spec.Names {
		if !n.IsExported() {
			continue
		}
		line := fmt.Sprint(kind, " ", n.Name)
		if of != nil {
			line += " " + text(of)
		}
		if i < len(spec.Values) {
			line += visibleValue(spec.Values[i], of)
		}
		lines = append(lines, line)
	}
	return lines
}

// visibleValue returns the part of a declaration that programs depend on: a constant's value, or the type of a variable that
// declares none.
func visibleValue(v, of ast.Expr) string {
	switch v := v.(type) {
	case *ast.BasicLit:
		return " = " + v.Value
	case *ast.UnaryExpr:
		if made, is := v.X.(*ast.CompositeLit); is && of == nil {
			return " *" + text(made.Type)
		}
	case *ast.CallExpr:
		if text(v.Fun) == "errors.New" && of == nil {
			return " error"
		}
	}
	if of != nil {
		return ""
	}
	return " = " + text(v)
}

// signature is a function's type without names.
func signature(f *ast.FuncType) string {
	types := func(list *ast.FieldList) (all []string) {
		if list == nil {
			return nil
		}
		for _, p := range list.List {
			for range cmp.Or(len(p.Names), 1) {
				all = append(all, text(p.Type))
			}
		}
		return all
	}
	results := types(f.Results)
	out := strings.Join(results, ", ")
	if len(results) > 1 {
		out = "(" + out + ")"
	}
	return strings.TrimSpace("(" + strings.Join(types(f.Params), ", ") + ") " + out)
}

// text returns the source text of an expression or type.
func text(e ast.Expr) string {
	if f, is := e.(*ast.FuncType); is {
		return "func" + signature(f)
	}
	var b strings.Builder
	if err := printer.Fprint(&b, token.NewFileSet(), e); err != nil {
		panic(err)
	}
	return b.String()
}

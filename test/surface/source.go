package surface

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
)

// source is the type-checked code of one package. Some lists are derived from the code, because running it would show only a part: a response
// omits empty fields, and many commands and metrics need a second site or a failure.
type source struct {
	fset      *token.FileSet
	pkg       *types.Package
	info      *types.Info
	importer  types.Importer
	functions map[types.Object]*ast.FuncDecl
	assigned  map[types.Object][]assignment // to each variable, and to each field of the package's own structs
	scopes    map[string]*scope             // so that equal calls share one scope, and are walked once
	resolving map[any]bool                  // variables and functions that resolve is working on; this ends recursion
}

// assignment is a right-hand side. If it is a call with several results, result is the index of the assigned one.
type assignment struct {
	expr   ast.Expr
	result int
}

// loadSource parses the package in dir. It takes the types of imported packages from the build cache.
func loadSource(dir string) (*source, error) {
	found, err := build.ImportDir(dir, 0)
	if err != nil {
		return nil, err
	}
	exports, err := exportFiles(found.Imports)
	if err != nil {
		return nil, err
	}
	s := &source{
		fset: token.NewFileSet(),
		info: &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}},

		functions: map[types.Object]*ast.FuncDecl{}, assigned: map[types.Object][]assignment{}, scopes: map[string]*scope{}, resolving: map[any]bool{},
	}
	var files []*ast.File
	for _, name := range found.GoFiles {
		file, err := parser.ParseFile(s.fset, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	s.importer = importer.ForCompiler(s.fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	s.pkg, err = (&types.Config{Importer: s.importer}).Check(found.Name, s.fset, files, s.info)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		ast.Inspect(file, s.index)
	}
	return s, nil
}

// exportFiles returns the compiler's export data for each package. It asks for the variant that the running test was built from, so that
// nothing is compiled again.
func exportFiles(packages []string) (map[string]string, error) {
	args := []string{"list", "-export", "-f", "{{.ImportPath}}={{.Export}}"}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, setting := range info.Settings {
			if setting.Key == "-race" || setting.Key == "-trimpath" {
				args = append(args, setting.Key+"="+setting.Value)
			}
		}
	}
	var stderr bytes.Buffer
	list := exec.Command("go", append(args, packages...)...)
	list.Stderr = &stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w\n%s", err, &stderr)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), "=")
		files[path] = file
	}
	return files, nil
}

// index records the functions and assignments in a node.
func (s *source) index(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.FuncDecl:
		s.functions[s.info.Defs[n.Name]] = n
	case *ast.AssignStmt:
		if n.Tok == token.ASSIGN || n.Tok == token.DEFINE {
			for i, left := range n.Lhs {
				s.assign(s.object(left), nth(n.Rhs, i))
			}
		}
	case *ast.ValueSpec:
		for i, name := range n.Names {
			if len(n.Values) > 0 {
				s.assign(s.object(name), nth(n.Values, i))
			}
		}
	case *ast.CompositeLit:
		fields, isStruct := s.info.TypeOf(n).Underlying().(*types.Struct)
		for i, element := range n.Elts {
			pair, keyed := element.(*ast.KeyValueExpr)
			if keyed && (isStruct || isPointer(s.info.TypeOf(n))) {
				s.assign(s.object(pair.Key), assignment{expr: pair.Value})
			} else if isStruct {
				s.assign(fields.Field(i), assignment{expr: element})
			}
		}
	}
	return true
}

func (s *source) assign(to types.Object, a assignment) {
	if to != nil && to.Pkg() == s.pkg {
		s.assigned[to] = append(s.assigned[to], a)
	}
}

// nth returns value i of a list of expressions, which may be a single call with several results.
func nth(values []ast.Expr, i int) assignment {
	if len(values) == 1 {
		return assignment{values[0], i}
	}
	return assignment{expr: values[i]}
}

func isPointer(t types.Type) bool {
	_, is := t.Underlying().(*types.Pointer)
	return is
}

// name returns the identifier that x, pkg.X, v.field or f[T] ends in, and nil for other expressions.
func (s *source) name(e ast.Expr) *ast.Ident {
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		return e
	case *ast.SelectorExpr:
		return e.Sel
	case *ast.IndexListExpr:
		return s.name(e.X)
	case *ast.IndexExpr:
		if s.info.Types[e.Index].IsType() {
			return s.name(e.X)
		}
	}
	return nil
}

// object returns the variable, field or function that an expression names, or nil.
func (s *source) object(e ast.Expr) types.Object {
	name := s.name(e)
	if name == nil {
		return nil
	}
	object := s.info.ObjectOf(name)
	if f, is := object.(*types.Func); is {
		return f.Origin()
	}
	return object
}

// callee returns the full name of the called function, such as "(*encoding/json.Encoder).Encode", and "" for a call of a variable.
func (s *source) callee(call *ast.CallExpr) string {
	if f, is := s.object(call.Fun).(*types.Func); is {
		return f.FullName()
	}
	return ""
}

// declarations returns the functions and methods with this name.
func (s *source) declarations(name string) (all []*ast.FuncDecl) {
	for _, f := range s.functions {
		if f.Name.Name == name {
			all = append(all, f)
		}
	}
	return all
}

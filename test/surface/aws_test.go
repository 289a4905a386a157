//go:build integration

package surface

import (
	"cmp"
	"go/ast"
	"go/types"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	internal   = "github.com/opencmq/cmq/internal/"
	awsPackage = internal + "frontend/awscall"
)

// TestSurfaceOfAWS lists the actions of SQS, SNS and STS with their parameters, results and errors, which it reads from the code, and the attributes
// that a running server accepts and returns.
func TestSurfaceOfAWS(t *testing.T) {
	t.Parallel()
	code, err := loadSource(awsPackage, internal+"frontend/sqs", internal+"frontend/sns", internal+"delivery/notification")
	require.NoError(t, err)
	declared := func(pkg, name string) types.Object {
		object := code.loaded[internal+pkg].Scope().Lookup(name)
		require.NotNil(t, object, "package %s has no %s", pkg, name)
		return object
	}
	var lines []string
	for _, service := range []awsService{
		{source: code, name: "SQS", root: declared("frontend/sqs", "Service"), json: true},
		{source: code, name: "SNS", root: declared("frontend/sns", "Service")},
		{source: code, name: "STS", root: declared("frontend/awscall", "sts")},
	} {
		lines = append(lines, service.describe()...)
	}
	for _, name := range code.pkg.Scope().Names() {
		if object := code.pkg.Scope().Lookup(name); object.Type().String() == "*"+awsPackage+".ErrorType" {
			lines = append(lines, awsService{source: code, name: "Every service", root: object}.describe()...)
		}
	}
	lines = append(lines, prefixed("SNS envelope has ", fieldsOf(declared("delivery/notification", "envelope").Type()))...)
	keep(t, "aws.txt", slices.Concat(lines, awsAttributes(t)))
}

func prefixed(prefix string, lines []string) (all []string) {
	for _, line := range lines {
		all = append(all, prefix+line)
	}
	return all
}

// awsService is the code that a function or a variable reaches.
type awsService struct {
	*source
	name string
	root types.Object
	json bool // the service also has the JSON protocol
}

// describe lists the actions and the errors that the root reaches, also through the variables of its package.
func (s awsService) describe() (lines []string) {
	var w *walker
	followed := map[types.Object]bool{}
	follow := func(object types.Object) {
		if followed[object] {
			return
		}
		followed[object] = true
		for _, a := range s.assigned[object] {
			w.walk(a.expr, nil)
		}
	}
	w = s.walker(func(n ast.Node, in *scope) {
		switch n := n.(type) {
		case *ast.Ident:
			if v, is := s.info.Uses[n].(*types.Var); is && v.Parent() == s.root.Pkg().Scope() {
				follow(v)
			}
		case *ast.CallExpr:
			if s.callee(n) == awsPackage+".NewErrorType" {
				lines = append(lines, s.errorType(n.Args[0], n.Args[0], n.Args[1], in)...)
			}
		case *ast.CompositeLit:
			switch s.info.TypeOf(n).String() {
			case awsPackage + ".ErrorType":
				lines = append(lines, s.errorType(member(n, 0, "Shape"), member(n, 1, "Code"), member(n, 2, "Status"), in)...)
			case "map[string]" + awsPackage + ".Action":
				for _, element := range n.Elts {
					entry := element.(*ast.KeyValueExpr)
					lines = append(lines, s.action(s.texts(entry.Key, in)[0], entry.Value)...)
				}
			}
		}
	})
	follow(s.root)
	if f := s.functions[s.root]; f != nil {
		w.walk(f.Body, nil)
	}
	return lines
}

// member returns a field of a struct literal, which may have keys.
func member(literal *ast.CompositeLit, position int, name string) ast.Expr {
	for _, element := range literal.Elts {
		if pair, keyed := element.(*ast.KeyValueExpr); keyed && text(pair.Key) == name {
			return pair.Value
		}
	}
	return literal.Elts[position]
}

// errorType describes the construction of an error type. It has no lines inside NewErrorType, where the status is not a constant.
func (s awsService) errorType(shape, code, status ast.Expr, in *scope) (lines []string) {
	number := s.info.Types[status].Value
	if number == nil {
		return nil
	}
	for _, c := range s.texts(code, in) {
		line := s.name + " fails with " + c + ", status " + number.String()
		if s.json {
			line += ", JSON type " + strings.Join(s.texts(shape, in), " or ")
		}
		lines = append(lines, line)
	}
	return lines
}

// action lists an action with the fields of its input, which is the last parameter of its handler, and of each value that it assigns to Call.Result.
func (s awsService) action(name string, definition ast.Expr) []string {
	name = s.name + " " + name
	lines := []string{name}
	add := func(verb string, t types.Type) {
		lines = append(lines, prefixed(name+verb, queryFields(t, "", ""))...)
		if s.json {
			lines = append(lines, prefixed(name+" in JSON"+verb, fieldsOf(t))...)
		}
	}
	ast.Inspect(definition, func(n ast.Node) bool {
		if method, is := n.(*ast.SelectorExpr); is && s.info.Types[method.X].IsType() {
			params := s.info.TypeOf(method).(*types.Signature).Params()
			add(" takes ", params.At(params.Len()-1).Type())
		}
		return true
	})
	s.walker(func(n ast.Node, _ *scope) {
		statement, is := n.(*ast.AssignStmt)
		if !is {
			return
		}
		for i, left := range statement.Lhs {
			if field := s.object(left); field != nil && field.Name() == "Result" && field.Pkg().Path() == awsPackage {
				add(" gives ", s.typeOf(nth(statement.Rhs, i)))
			}
		}
	}).walk(definition, nil)
	return lines
}

// queryFields lists the fields of a type in the Query protocol, below the path at. entry has the names of the key and the value if t is a map. Package
// awswire explains the tags.
func queryFields(t types.Type, at, entry string) (lines []string) {
	switch u := t.Underlying().(type) {
	case *types.Pointer:
		return queryFields(u.Elem(), at, entry)
	case *types.Map:
		key, value, _ := strings.Cut(entry, ",")
		return append(queryFields(u.Elem(), at+".N."+value, ""), at+".N."+key+" text")
	case *types.Slice:
		if !types.Identical(u.Elem(), types.Typ[types.Byte]) {
			return queryFields(u.Elem(), at+".N", "")
		}
	case *types.Struct:
		for i := range u.NumFields() {
			field := u.Field(i)
			name, entry, _ := strings.Cut(reflect.StructTag(u.Tag(i)).Get("query"), ",")
			if field.Embedded() {
				lines = append(lines, queryFields(field.Type(), at, "")...)
			} else if field.Exported() {
				lines = append(lines, queryFields(field.Type(), below(at, cmp.Or(name, field.Name())), entry)...)
			}
		}
		return lines
	}
	return prefixed(at+" ", fieldsOf(t.Underlying()))
}

package surface

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// This file follows calls and values through the loaded packages. It tells the calls of a function apart by their arguments, but takes every branch,
// so it finds what the code may do.

// value is a possible value of an expression: a string constant, or the expression that produces the value.
type value struct {
	text  string
	expr  ast.Expr // nil for a string constant
	scope *scope   // in which expr is evaluated
}

// scope binds the parameters of one call, or the variables of one iteration over a map literal.
type scope struct {
	outer *scope // where the function literal or the loop is
	bound map[types.Object][]value
}

// traced reports whether resolve looks for the origin of values of a type. For all other types the static type says enough.
func traced(t types.Type) bool {
	switch u := t.Underlying().(type) {
	case *types.Basic:
		return u.Info()&types.IsString != 0
	case *types.Slice:
		return types.Identical(u.Elem(), types.Typ[types.String])
	case *types.Interface:
		return u.NumMethods() == 0
	case *types.Signature:
		return true
	}
	return t.String() == "*github.com/prometheus/client_golang/prometheus.Desc"
}

// typeOf returns the type of an expression, or of one of its results.
func (s *source) typeOf(a assignment) types.Type {
	t := s.info.TypeOf(a.expr)
	if results, is := t.(*types.Tuple); is {
		return results.At(a.result).Type()
	}
	return t
}

// resolve returns the possible values of an expression. For a []string these are its elements.
func (s *source) resolve(e ast.Expr, in *scope) []value {
	return s.resolveResult(assignment{expr: e}, in)
}

func (s *source) resolveResult(a assignment, in *scope) (values []value) {
	e := ast.Unparen(a.expr)
	if c := s.info.Types[e].Value; c != nil && c.Kind() == constant.String {
		return []value{{text: constant.StringVal(c)}}
	}
	t := s.typeOf(a)
	if t == nil || !traced(t) {
		return []value{{expr: e, scope: in}}
	}
	switch object := s.object(e).(type) {
	case *types.Func:
		return []value{{expr: e}}
	case *types.Var:
		return s.variable(object, in)
	}
	switch e := e.(type) {
	case *ast.FuncLit:
		return []value{{expr: e, scope: in}}
	case *ast.CompositeLit:
		for _, element := range e.Elts {
			values = append(values, s.resolve(element, in)...)
		}
	case *ast.BinaryExpr:
		for _, left := range s.texts(e.X, in) {
			for _, right := range s.texts(e.Y, in) {
				values = append(values, value{text: left + right})
			}
		}
	case *ast.CallExpr:
		return s.resolveCall(e, a.result, in)
	}
	return values
}

func (s *source) resolveCall(call *ast.CallExpr, result int, in *scope) (values []value) {
	if _, builtin := s.object(call.Fun).(*types.Builtin); builtin || s.info.Types[call.Fun].IsType() { // append, or a conversion
		for _, arg := range call.Args {
			if !s.info.Types[arg].IsType() {
				values = append(values, s.resolve(arg, in)...)
			}
		}
		return values
	}
	switch s.typeOf(assignment{call, result}).Underlying().(type) {
	case *types.Basic, *types.Slice:
		return nil // a computed string is no constant
	}
	for _, f := range s.resolve(call.Fun, in) {
		if _, body := s.function(f); body == nil {
			values = append(values, value{expr: call, scope: in}) // a function of a package that is not loaded
		} else {
			values = append(values, s.returned(f, s.bind(f, call.Args, in), result)...)
		}
	}
	return values
}

// variable returns the values that are bound or assigned to a variable or field.
func (s *source) variable(v *types.Var, in *scope) (values []value) {
	for at := in; at != nil; at = at.outer {
		if bound, is := at.bound[v]; is {
			return bound
		}
	}
	if s.resolving[v] {
		return nil
	}
	s.resolving[v] = true
	defer delete(s.resolving, v)
	if v.IsField() {
		in = nil // the field was set in another call
	}
	for _, a := range s.assigned[v] {
		values = append(values, s.resolveResult(a, in)...)
	}
	return values
}

// texts returns the string constants that an expression may have.
func (s *source) texts(e ast.Expr, in *scope) (texts []string) {
	for _, v := range s.resolve(e, in) {
		if v.expr == nil && !slices.Contains(texts, v.text) {
			texts = append(texts, v.text)
		}
	}
	return texts
}

// function returns the signature and body of a function value. Both are nil unless the function is in a loaded package.
func (s *source) function(f value) (*ast.FuncType, *ast.BlockStmt) {
	if literal, is := f.expr.(*ast.FuncLit); is {
		return literal.Type, literal.Body
	}
	if declared := s.functions[s.object(f.expr)]; declared != nil {
		return declared.Type, declared.Body
	}
	return nil, nil
}

// bind returns the scope of a call of f.
func (s *source) bind(f value, args []ast.Expr, in *scope) *scope {
	signature, body := s.function(f)
	call := &scope{outer: f.scope, bound: map[types.Object][]value{}}
	var key strings.Builder
	key.WriteString(fmt.Sprintf("%p %p", body, f.scope))
	for _, field := range signature.Params.List {
		for i := range max(len(field.Names), 1) {
			count := min(1, len(args))
			if _, variadic := field.Type.(*ast.Ellipsis); variadic {
				count = len(args)
			}
			given := args[:count]
			args = args[count:]
			if field.Names == nil || !traced(s.info.Defs[field.Names[i]].Type()) {
				continue
			}
			parameter := s.info.Defs[field.Names[i]]
			for _, arg := range given {
				for _, v := range s.resolve(arg, in) {
					call.bound[parameter] = append(call.bound[parameter], v)
					key.WriteString(fmt.Sprintf(" %d=%q,%p,%p", parameter.Pos(), v.text, v.expr, v.scope))
				}
			}
		}
	}
	if s.scopes[key.String()] == nil {
		s.scopes[key.String()] = call
	}
	return s.scopes[key.String()]
}

// returned returns the possible values of one result of f.
func (s *source) returned(f value, call *scope, result int) (values []value) {
	_, body := s.function(f)
	if s.resolving[body] {
		return nil
	}
	s.resolving[body] = true
	defer delete(s.resolving, body)
	ast.Inspect(body, func(n ast.Node) bool {
		if statement, is := n.(*ast.ReturnStmt); is && len(statement.Results) > 0 {
			values = append(values, s.resolveResult(nth(statement.Results, result), call)...)
		}
		_, nested := n.(*ast.FuncLit)
		return !nested
	})
	return values
}

// walker visits a syntax tree and the functions of the loaded packages that it calls or names.
type walker struct {
	*source
	visit func(n ast.Node, in *scope)

	walked map[*scope]bool
	active map[*ast.BlockStmt]bool // the call stack
}

func (s *source) walker(visit func(n ast.Node, in *scope)) *walker {
	return &walker{source: s, visit: visit, walked: map[*scope]bool{}, active: map[*ast.BlockStmt]bool{}}
}

func (w *walker) walk(code ast.Node, in *scope) {
	called := map[*ast.Ident]bool{}
	ast.Inspect(code, func(n ast.Node) bool {
		w.visit(n, in)
		switch n := n.(type) {
		case *ast.RangeStmt:
			return !w.iterate(n, in)
		case *ast.CallExpr:
			called[w.name(n.Fun)] = true
			if w.info.Types[n.Fun].IsValue() {
				for _, f := range w.resolve(n.Fun, in) {
					w.enter(f, n.Args, in)
				}
			}
		case *ast.Ident:
			if _, is := w.info.Uses[n].(*types.Func); is && !called[n] { // passed to a function that will call it
				w.enter(value{expr: n}, nil, in)
			}
		}
		return true
	})
}

func (w *walker) enter(f value, args []ast.Expr, in *scope) {
	_, body := w.function(f)
	if body == nil || w.active[body] {
		return
	}
	call := w.bind(f, args, in)
	if w.walked[call] {
		return
	}
	w.walked[call], w.active[body] = true, true
	w.walk(body, call)
	delete(w.active, body)
}

// iterate walks a loop over a map literal once for each entry, so that keys stay paired with their values. It returns false for any other loop.
func (w *walker) iterate(loop *ast.RangeStmt, in *scope) bool {
	literal, is := loop.X.(*ast.CompositeLit)
	if !is || loop.Tok != token.DEFINE || loop.Value == nil {
		return false
	}
	if _, is := w.info.TypeOf(literal).Underlying().(*types.Map); !is {
		return false
	}
	w.walk(literal, in)
	for _, element := range literal.Elts {
		entry := element.(*ast.KeyValueExpr)
		w.walk(loop.Body, &scope{outer: in, bound: map[types.Object][]value{
			w.object(loop.Key): w.resolve(entry.Key, in), w.object(loop.Value): w.resolve(entry.Value, in),
		}})
	}
	return true
}

package core_test

import (
	"go/importer"
	"go/token"
	"go/types"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestExportedTypesReachNoBTree keeps builds fast. Package sorted explains why.
func TestExportedTypesReachNoBTree(t *testing.T) {
	imports := importer.ForCompiler(token.NewFileSet(), "gc", exportData(t))
	entries, err := os.ReadDir(".")
	require.NoError(t, err)
	for _, entry := range entries {
		if !entry.IsDir() || entry.Name() == "testdata" {
			continue
		}
		pkg, err := imports.Import(module + "internal/core/" + entry.Name())
		require.NoError(t, err)
		search := btreeSearch{seen: map[string]bool{}}
		for _, name := range pkg.Scope().Names() {
			if token.IsExported(name) {
				search.visit(pkg.Scope().Lookup(name).Type(), pkg.Name()+"."+name)
			}
		}
		if pkg.Name() == "sorted" {
			assert.NotEmpty(t, search.paths, "the search must find the results of AsMap and AsTree")
		} else {
			assert.Empty(t, search.paths, "these fields or methods use a type of package btree; use the types of package sorted")
		}
	}
}

// btreeSearch finds the exported types of package btree that a type refers to, through fields and method signatures.
type btreeSearch struct {
	seen  map[string]bool
	paths []string // for each type found, the fields and methods that lead to it
}

func (s *btreeSearch) visit(t types.Type, path string) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		s.visitNamed(t, path)
	case *types.Struct:
		for field := range t.Fields() {
			s.visit(field.Type(), path+"."+field.Name())
		}
	case *types.Interface:
		for method := range t.Methods() {
			s.visit(method.Type(), path+"."+method.Name())
		}
	case *types.Signature:
		s.visit(t.Params(), path)
		s.visit(t.Results(), path)
	case *types.Tuple:
		for v := range t.Variables() {
			s.visit(v.Type(), path)
		}
	case interface{ Elem() types.Type }: // pointer, slice, array or map
		s.visit(t.Elem(), path)
	}
}

func (s *btreeSearch) visitNamed(t *types.Named, path string) {
	if s.seen[t.String()] {
		return
	}
	s.seen[t.String()] = true
	if name := t.Obj(); name.Exported() && name.Pkg().Path() == "github.com/tidwall/btree" {
		s.paths = append(s.paths, path)
		return
	}
	s.visit(t.Underlying(), path)
	for method := range t.Methods() {
		s.visit(method.Type(), path+"."+method.Name())
	}
}

package lint

import (
	"bytes"
	"go/ast"
	"go/types"
	"io/fs"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// These limits keep the layout understandable. If a change exceeds one, move code to the package of its subject; do not raise the limit.
const (
	maxNodeMethods     = 120
	maxInternalFolders = 20
	maxMainLines       = 500
)

func TestNodeOnlyWires(t *testing.T) {
	var methods []string
	for _, s := range sources(t) {
		if s.test || s.dir() != "internal/node" {
			continue
		}
		for _, decl := range s.file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if ok && f.Recv != nil && strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") == "Node" {
				methods = append(methods, f.Name.Name)
			}
		}
	}
	require.Contains(t, methods, "Stop", "the test does not find the methods of Node")
	require.LessOrEqual(t, len(methods), maxNodeMethods, "Node has too many methods; make code with its own state or logic a component")
}

func TestInternalHasFewFolders(t *testing.T) {
	entries, err := fs.ReadDir(repository, "internal")
	require.NoError(t, err)
	var folders []string
	for _, entry := range entries {
		if entry.IsDir() {
			folders = append(folders, entry.Name())
		}
	}
	require.LessOrEqual(t, len(folders), maxInternalFolders, "internal has too many folders; put a new package below one of %v", folders)
}

func TestMainPackageIsSmall(t *testing.T) {
	lines := 0
	for _, s := range sources(t) {
		if s.test || !covers("cmd/cmq/...", s.dir()) {
			continue
		}
		code, err := fs.ReadFile(repository, s.name)
		require.NoError(t, err)
		lines += bytes.Count(code, []byte("\n"))
	}
	require.Positive(t, lines, "the test does not find cmd/cmq")
	require.LessOrEqual(t, lines, maxMainLines, "cmd/cmq has too many lines; commands belong in internal/cli")
}

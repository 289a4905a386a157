package lint

import (
	"go/ast"
	"io/fs"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A name that two packages use would remove both tests from make test.
func TestEachLongTestExistsOnce(t *testing.T) {
	declared := map[string]int{}
	for _, s := range sources(t) {
		for _, decl := range s.file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && s.test {
				declared[f.Name.Name]++
			}
		}
	}
	list, err := fs.ReadFile(repository, "test/tier/long.txt")
	require.NoError(t, err)
	for name := range strings.SplitSeq(string(list), "\n") {
		if name != "" && !strings.HasPrefix(name, "#") {
			assert.Equal(t, 1, declared[name], "test/tier/long.txt lists %s, so exactly one test must have that name", name)
		}
	}
}

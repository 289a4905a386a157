package lint

import (
	"go/ast"
	"go/types"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

var levelNumber = regexp.MustCompile(`^(api\.)?Level\d+$`)

// untypedGates lists the constants that are only the number of a level. They could be compared with a level of any scope.
func untypedGates(all []source) (names []string) {
	for _, s := range all {
		ast.Inspect(s.file, func(n ast.Node) bool {
			spec, ok := n.(*ast.ValueSpec)
			if !ok || s.test || spec.Type != nil {
				return true
			}
			for i, value := range spec.Values {
				if name := spec.Names[i].Name; name != "NewestLevel" && levelNumber.MatchString(types.ExprString(value)) {
					names = append(names, s.name+": "+name)
				}
			}
			return true
		})
	}
	return names
}

func TestFeatureGatesHaveAScope(t *testing.T) {
	require.Empty(t, untypedGates(sources(t)), "give each gate the type of its level, such as api.SetLevel(api.Level5)")
	sample := samples(t, map[string]string{"a.go": "package a\nconst bad, good = api.Level5, api.SetLevel(api.Level5)"})
	require.Equal(t, []string{"a.go: bad"}, untypedGates(sample))
}

const gatesFile = "internal/api/features.go"

var gateValue = regexp.MustCompile(`^(api\.)?\w*Level\((api\.)?Level\d+\)$`)

// strayGates lists the gates that are declared outside gatesFile.
func strayGates(all []source) (names []string) {
	for _, s := range all {
		if s.test || s.name == gatesFile {
			continue
		}
		for node := range ast.Preorder(s.file) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok {
				continue
			}
			for i, value := range spec.Values {
				if gateValue.MatchString(types.ExprString(value)) {
					names = append(names, s.name+": "+spec.Names[i].Name)
				}
			}
		}
	}
	return names
}

func TestFeatureGatesAreInOneFile(t *testing.T) {
	require.Empty(t, strayGates(sources(t)), "move each gate to "+gatesFile)
	sample := samples(t, map[string]string{"a.go": "package a\nconst since = api.SetLevel(api.Level5)"})
	require.Equal(t, []string{"a.go: since"}, strayGates(sample))
}

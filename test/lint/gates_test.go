package lint

import (
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

const (
	levelsFile    = "internal/api/level.go"    // declares the levels
	gatesFile     = "internal/api/features.go" // has the gates above api.FloorLevel
	oldLevelsFile = "old_levels.go"            // has a package's gates up to api.FloorLevel
)

// oldLevelPackages lists the packages that may have an oldLevelsFile, and why they still meet a level below the floor.
var oldLevelPackages = map[string]string{
	"internal/api":           "copies and mirrors are encoded at level 2, and old entries are applied with its types",
	"internal/core/broker":   "it applies the entries of old logs, and writes the snapshots of old levels",
	"internal/core/command":  "it encodes the messages that old entries store",
	"internal/core/meta":     "it applies the entries of old logs, and writes the snapshots of old levels",
	"internal/core/queue":    "it applies the entries of old logs",
	"internal/engine":        "every replica writes its indexes while it applies old entries",
	"internal/ops/recovery":  "it works on stopped data, which no leader has raised",
	"internal/store/datadir": "a restore writes a directory at the level of its backup",
}

var (
	levelName   = regexp.MustCompile(`^(?:api\.)?Level(\d+)$`)
	levelNumber = regexp.MustCompile(`^(?:api\.)?(?:Program|Cluster|Set|Shared)?Level\((\d+)\)$`)
	gateValue   = regexp.MustCompile(`^(?:api\.)?\w*Level\((?:api\.)?Level(\d+)\)$`)
)

// levelIn returns the level that a pattern finds in an expression, or 0.
func levelIn(pattern *regexp.Regexp, e ast.Expr) int {
	match := pattern.FindStringSubmatch(types.ExprString(e))
	if match == nil {
		return 0
	}
	level, _ := strconv.Atoi(match[1])
	return level
}

// servesTests reports whether a file is a test or a helper of tests.
func (s *source) servesTests() bool { return s.test || strings.HasPrefix(s.name, "test/") }

// declarations visits the constants and variables that a file declares with a value.
func (s *source) declarations(visit func(name string, typed bool, value ast.Expr)) {
	for node := range ast.Preorder(s.file) {
		if spec, ok := node.(*ast.ValueSpec); ok {
			for i, value := range spec.Values {
				visit(spec.Names[i].Name, spec.Type != nil, value)
			}
		}
	}
}

// untypedGates lists the constants that are only the number of a level. They could be compared with a level of any scope.
func untypedGates(all []source) (names []string) {
	for _, s := range all {
		if s.test || s.name == levelsFile {
			continue
		}
		s.declarations(func(name string, typed bool, value ast.Expr) {
			if !typed && levelIn(levelName, value) != 0 {
				names = append(names, s.name+": "+name)
			}
		})
	}
	return names
}

func TestFeatureGatesHaveAScope(t *testing.T) {
	require.Empty(t, untypedGates(sources(t)), "give each gate the type of its level, such as api.SetLevel(api.Level10)")
	sample := samples(t, map[string]string{"a.go": "package a\nconst bad, good = api.Level5, api.SetLevel(api.Level5)"})
	require.Equal(t, []string{"a.go: bad"}, untypedGates(sample))
}

// strayGates lists the gates above the floor that are declared outside gatesFile.
func strayGates(all []source, floor int) (names []string) {
	for _, s := range all {
		if s.test || s.name == gatesFile {
			continue
		}
		s.declarations(func(name string, _ bool, value ast.Expr) {
			if levelIn(gateValue, value) > floor {
				names = append(names, s.name+": "+name)
			}
		})
	}
	return names
}

func TestGatesAboveTheFloorAreInOneFile(t *testing.T) {
	require.Empty(t, strayGates(sources(t), api.FloorLevel), "move each gate to "+gatesFile)
	const gates = "package a\nconst old, later = api.SetLevel(api.Level5), api.SetLevel(api.Level6)"
	sample := samples(t, map[string]string{"a/old_levels.go": gates, gatesFile: gates})
	require.Equal(t, []string{"a/old_levels.go: later"}, strayGates(sample, 5))
}

// strayOldLevels lists the uses of the levels from 2 to the floor outside the files that may name them. gatesFile is
// not such a file, so it must lose its gates when the floor reaches them.
func strayOldLevels(all []source, floor int) (uses []string) {
	for _, s := range all {
		if s.servesTests() || s.name == levelsFile || path.Base(s.name) == oldLevelsFile {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			level := 0
			switch e := n.(type) {
			case *ast.CallExpr:
				level = levelIn(levelNumber, e)
			case *ast.SelectorExpr:
				level = levelIn(levelName, e)
			case *ast.Ident:
				if s.dir() == path.Dir(levelsFile) {
					level = levelIn(levelName, e)
				}
			}
			if level > api.FirstLevel && level <= floor {
				uses = append(uses, fmt.Sprintf("%s: level %d", s.name, level))
			}
			return level == 0
		})
	}
	return uses
}

func TestOldLevelsAreConfined(t *testing.T) {
	require.Empty(t, strayOldLevels(sources(t), api.FloorLevel), "no node serves below api.FloorLevel, so delete the "+
		"gate and the code for the levels below it; if stored data needs the gate, move it to "+oldLevelsFile)

	const use = "package a\nvar ok = level >= api.Level5"
	sample := samples(t, map[string]string{
		"a/a.go":          use,
		"a/a_test.go":     use,
		"a/allowed.go":    "package a\nvar levels = []int{api.FirstLevel, api.FloorLevel, api.Level6, other.Level2}",
		"a/number.go":     "package a\nconst since = api.SetLevel(4)",
		"a/old_levels.go": use,
		gatesFile:         "package api\nconst FeatureOld, FeatureNew = SetLevel(Level5), SetLevel(Level6)",
		levelsFile:        "package api\nconst Level5 = 5",
		"test/a/a.go":     use,
	})
	want := []string{"a/a.go: level 5", "a/number.go: level 4", gatesFile + ": level 5"}
	require.Equal(t, want, strayOldLevels(sample, 5))
	require.Contains(t, strayOldLevels(sample, 6), gatesFile+": level 6", "after the next raise of the floor")
}

func TestOnlyListedPackagesKeepOldLevels(t *testing.T) {
	var found []string
	for _, s := range sources(t) {
		if path.Base(s.name) == oldLevelsFile && !s.servesTests() {
			found = append(found, s.dir())
		}
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(oldLevelPackages)), found,
		"oldLevelPackages must list each package that has a file "+oldLevelsFile+", with the reason")
}

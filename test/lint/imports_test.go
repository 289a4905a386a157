package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const module = "github.com/opencmq/cmq/"

// packages is a list of patterns for covers, separated by white space. Three words are special: "std" is the standard
// library, "modules" are all other modules, and "all" is every package.
type packages string

func (p packages) has(name string) bool {
	for pattern := range strings.FieldsSeq(string(p)) {
		if pattern == "all" || covers(pattern, name) {
			return true
		}
	}
	return false
}

// rule restricts the direct imports of some packages. It has either only or never.
type rule struct {
	reason       string
	from, except packages // the packages that the rule restricts
	alsoTests    bool     // the rule restricts their test files too
	only, never  packages
}

func (r *rule) appliesTo(s source) bool {
	name := shortName(s.dir())
	return (r.alsoTests || !s.test) && r.from.has(name) && !r.except.has(name)
}

func (r *rule) allows(importPath string) bool {
	if r.only == "" {
		return !r.never.has(shortName(importPath))
	}
	return r.only.has(shortName(importPath)) || r.only.has(origin(importPath))
}

// shortName returns the name that the layers and rules use for a directory or an import path.
func shortName(path string) string {
	return strings.TrimPrefix(strings.TrimPrefix(path, module), "internal/")
}

// origin returns "std", "modules", or the path of this module.
func origin(importPath string) string {
	host, _, _ := strings.Cut(importPath, "/")
	switch {
	case strings.HasPrefix(importPath, module):
		return module
	case strings.Contains(host, "."):
		return "modules"
	}
	return "std"
}

// layerOf returns the folder of layers that contains a package, and its index. The folder is empty if there is none.
func layerOf(name string) (folder string, depth int) {
	for i, layer := range layers {
		for f := range strings.FieldsSeq(layer) {
			if covers(f+"/...", name) && len(f) > len(folder) {
				folder, depth = f, i
			}
		}
	}
	return folder, depth
}

func importsOf(s source) (paths []string) {
	for _, spec := range s.file.Imports {
		paths = append(paths, strings.Trim(spec.Path.Value, "\"`"))
	}
	return paths
}

// checkLayers lists the imports that do not go down. Test files may import any layer.
func checkLayers(s source) (findings []string) {
	if s.test {
		return nil
	}
	from, fromDepth := layerOf(shortName(s.dir()))
	if from == "" {
		return []string{s.name + ": its folder has no layer; add it to test/lint/layers_test.go"}
	}
	for _, path := range importsOf(s) {
		if origin(path) != module {
			continue
		}
		name := shortName(path)
		if to, toDepth := layerOf(name); to != from && toDepth <= fromDepth {
			findings = append(findings, fmt.Sprintf("%s may not import %s: it is not below %s", s.name, name, from))
		}
	}
	return findings
}

// checkImports lists the imports that violate the layers or a rule.
func checkImports(all []source) (findings []string) {
	for _, s := range all {
		findings = append(findings, checkLayers(s)...)
		for _, r := range rules {
			if !r.appliesTo(s) {
				continue
			}
			for _, path := range slices.DeleteFunc(importsOf(s), r.allows) {
				findings = append(findings, fmt.Sprintf("%s may not import %s: %s", s.name, shortName(path), r.reason))
			}
		}
	}
	return findings
}

func TestImportsFollowTheLayersAndRules(t *testing.T) {
	for _, finding := range checkImports(sources(t)) {
		t.Error(finding)
	}
}

// A rule would silently stop working if it named a package that was renamed, or had a typing error.
func TestRulesNameExistingPackages(t *testing.T) {
	names := []string{"all", "std", "modules"}
	for _, s := range sources(t) {
		names = append(names, shortName(s.dir()))
		names = append(names, importsOf(s)...)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	var lists []packages
	for folder := range strings.FieldsSeq(strings.Join(layers, " ")) {
		lists = append(lists, packages(folder+"/..."))
	}
	for _, r := range rules {
		assert.NotEqual(t, r.only == "", r.never == "", "a rule needs either only or never: %s", r.reason)
		lists = append(lists, r.from, r.except, r.only, r.never)
	}
	for _, list := range lists {
		for pattern := range strings.FieldsSeq(string(list)) {
			assert.True(t, slices.ContainsFunc(names, packages(pattern).has), "%s matches no package", pattern)
		}
	}
}

// Each row violates exactly one rule or the layers, and each rule has a row. So no rule is redundant.
func TestRulesRejectViolations(t *testing.T) {
	const internal = module + "internal/"
	var reported strings.Builder
	for _, row := range []struct{ file, imports, want string }{
		{"internal/strange/a.go", "fmt", "has no layer"},
		{"internal/base/vfs/a.go", internal + "api", "not below base"},
		{"internal/node/a.go", internal + "sim", "not below node"},
		{"internal/site/new/a.go", internal + "frontend", "not below site"},
		{"internal/site/a.go", internal + "admin/server", "not below site"},
		{"internal/iam/auth/a.go", internal + "observe/slow", "not below iam"},

		{"client/a.go", "golang.org/x/sync/errgroup", "no other dependency"},
		{"client/a_test.go", module + "cmqtest", "go mod tidy"},
		{"examples/orders/a.go", internal + "api", "copy the examples"},
		{"cmd/cmq/a.go", internal + "node", "main only calls cli"},
		{"internal/admin/server/a.go", module + "client", "independent of the SDK"},
		{"internal/node/a.go", internal + "frontend/frontendtest", "test-only"},
		{"internal/engine/a.go", "github.com/stretchr/testify/require", "test-only"},
		{"internal/core/new/a.go", "os", "pure code"},
		{"internal/raft/fetch/a.go", "math/rand/v2", "pure code"},
		{"internal/core/queue/a.go", internal + "base/vfs", "through another package"},
		{"internal/api/a.go", internal + "base/clock", "through another package"},
		{"internal/site/failover/a.go", internal + "engine", "these decisions"},
		{"internal/sim/check/a.go", internal + "core/queue", "share a bug"},
		{"internal/frontend/cmqhttp/a.go", internal + "store/segment", "front ends reach"},
		{"internal/frontend/sns/a.go", internal + "frontend/sqs", "view of one model"},
		{"internal/delivery/push/a.go", internal + "engine", "local replica"},
		{"internal/engine/a.go", internal + "raft/transport", "gets its network"},
		{"internal/raft/set/a.go", internal + "core/broker", "any state machine"},
		{"internal/store/segment/a.go", internal + "api", "opaque bytes"},
		{"internal/observe/metrics/a.go", internal + "core/queue", "never read a queue's state"},
		{"internal/node/a.go", internal + "ops/recovery", "does not run the tools"},
		{"internal/cli/commands/queuecmd/a.go", internal + "node", "starts a node"},
		{"internal/cli/commands/queuecmd/a.go", internal + "cli/commands/sitecmd", "groups of commands"},
		{"internal/cli/output/a_test.go", "github.com/spf13/cobra", "command line is parsed"},
		{"internal/ops/backup/a.go", "github.com/aws/smithy-go", "only one package configures them"},
	} {
		code := fmt.Sprintf("package p\nimport x %q", row.imports)
		findings := checkImports(samples(t, map[string]string{row.file: code}))
		require.Len(t, findings, 1, "%s imports %s", row.file, row.imports)
		assert.Contains(t, findings[0], row.want)
		reported.WriteString(findings[0])
	}
	for _, r := range rules {
		assert.Contains(t, reported.String(), r.reason, "add a row that violates this rule")
	}
}

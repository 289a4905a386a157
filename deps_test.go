package cmq_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const module = "github.com/opencmq/cmq/"

// mayImport is the table of who knows whom. A package may import, of ours, only what its line lists; "dir/..."
// stands for dir and everything below it. A package without a line is a finding: decide where it belongs.
var mayImport = map[string][]string{
	"internal/cmq":     {},
	"internal/clock":   {},
	"internal/codec":   {},
	"internal/mutant":  {},
	"internal/vfs":     {"internal/mutant"},
	"internal/secret":  {},
	"internal/seal":    {},
	"internal/stdio":   {},
	"internal/nearest": {},
	"internal/slow":    {"internal/cmq"},
	"internal/policy":  {"internal/cmq", "internal/nearest"},
	"internal/quota":   {"internal/cmq", "internal/clock", "internal/codec"},

	"internal/core/command": {"internal/cmq", "internal/codec", "internal/mutant"},
	"internal/core/delay":   {"internal/cmq", "internal/mutant"},
	"internal/core/event":   {"internal/cmq"},
	"internal/core/meter":   {"internal/cmq", "internal/codec"},
	"internal/core/outbox":  {"internal/codec"},
	"internal/core/queue":   {"internal/cmq", "internal/codec", "internal/mutant", "internal/core/command", "internal/core/delay", "internal/core/meter", "internal/core/event"},
	"internal/core/topic":   {"internal/cmq"},
	"internal/core/broker":  {"internal/cmq", "internal/codec", "internal/mutant", "internal/core/command", "internal/core/delay", "internal/core/meter", "internal/core/outbox", "internal/core/queue", "internal/core/topic", "internal/core/event"},
	"internal/core/meta":    {"internal/cmq", "internal/codec", "internal/mutant", "internal/core/outbox"},

	"internal/store":           {"internal/codec", "internal/vfs", "internal/mutant", "internal/store/..."},
	"internal/store/segment":   {"internal/codec", "internal/vfs", "internal/mutant"},
	"internal/store/imagefile": {"internal/codec", "internal/vfs", "internal/mutant", "internal/store/segment"},
	"internal/store/archive":   {"internal/codec", "internal/vfs", "internal/mutant", "internal/store/segment"},
	"internal/store/msgindex":  {"internal/codec", "internal/vfs", "internal/mutant"},

	"internal/trace":      {"internal/cmq", "internal/codec", "internal/core/event", "internal/vfs"},
	"internal/trace/otlp": {"internal/cmq"},

	"internal/set/fetch":           {"internal/cmq", "internal/clock", "internal/store", "internal/store/msgindex", "internal/store/segment"},
	"internal/set/serve":           {"internal/cmq", "internal/clock", "internal/set/fetch", "internal/store", "internal/store/msgindex", "internal/store/segment"},
	"internal/set/heal":            {"internal/cmq", "internal/clock", "internal/mutant", "internal/set/fetch", "internal/store", "internal/store/msgindex", "internal/store/segment"},
	"internal/set":                 {"internal/cmq", "internal/store/...", "internal/clock", "internal/mutant", "internal/set/fetch", "internal/set/heal", "internal/set/serve", "internal/slow"},
	"internal/set/transport/proof": {},
	"internal/set/transport":       {"internal/set/transport/proof", "internal/cmq", "internal/codec", "internal/set", "internal/set/fetch", "internal/clock", "internal/store", "internal/store/msgindex"},
	"internal/engine":              {"internal/cmq", "internal/codec", "internal/core/...", "internal/set", "internal/store/...", "internal/vfs", "internal/clock", "internal/mutant", "internal/trace"},
	"internal/controller":          {"internal/cmq", "internal/codec", "internal/clock", "internal/core/meta", "internal/mutant", "internal/set", "internal/store", "internal/store/msgindex"},

	"internal/site/reconcile": {"internal/cmq", "internal/mutant", "internal/core/...", "internal/engine", "internal/set", "internal/store", "internal/trace", "internal/vfs"}, // from engine on: for tests
	"internal/relocate":       {"internal/cmq", "internal/core/meta", "internal/mutant"},

	"internal/site/facts":     {"internal/cmq", "internal/core/meta", "internal/mutant"},
	"internal/site/status":    {"internal/cmq", "internal/core/meta", "internal/access/adminapi"},
	"internal/site/gate":      {"internal/cmq", "internal/core/command", "internal/route/layout"},
	"internal/site/switching": {"internal/cmq", "internal/core/command", "internal/core/meta", "internal/mutant", "internal/site/witness"},
	"internal/site/witness":   {"internal/cmq", "internal/mutant", "internal/site/link", "internal/vfs"},
	"internal/site/link":      {"internal/cmq", "internal/codec"},

	"internal/auth":                 {"internal/cmq", "internal/clock", "internal/policy"},
	"internal/route":                {"internal/cmq", "internal/clock", "internal/codec", "internal/core/command", "internal/mutant", "internal/route/layout", "internal/route/search", "internal/slow", "internal/trace"},
	"internal/route/layout":         {"internal/cmq"},
	"internal/route/search":         {"internal/cmq", "internal/mutant", "internal/route/layout"},
	"internal/dispatch":             {"internal/cmq", "internal/clock", "internal/dispatch/transfer", "internal/dispatch/picking"},
	"internal/dispatch/transfer":    {"internal/cmq", "internal/mutant"},
	"internal/dispatch/picking":     {"internal/cmq"},
	"internal/dispatch/push":        {"internal/cmq", "internal/clock", "internal/dispatch/push/course"},
	"internal/dispatch/push/course": {"internal/cmq", "internal/mutant", "internal/dispatch/push/retry"},
	"internal/dispatch/push/guard":  {},
	"internal/dispatch/push/web":    {"internal/cmq", "internal/dispatch/push", "internal/dispatch/push/guard", "client"}, // client: for tests
	"internal/dispatch/push/mail":   {"internal/cmq", "internal/dispatch/push"},
	"internal/dispatch/push/sms":    {"internal/cmq", "internal/dispatch/push", "internal/dispatch/push/guard", "internal/dispatch/push/web"},
	"internal/dispatch/push/retry":  {"internal/cmq"},
	"internal/agent":                {"internal/cmq", "internal/dispatch/push", "internal/dispatch/push/guard", "internal/dispatch/push/web", "client"},
	"internal/access":               {"internal/cmq", "internal/access/proxy", "internal/auth", "internal/clock", "internal/policy", "internal/quota"},
	"internal/access/accesstest":    {"internal/cmq", "internal/access", "internal/auth", "internal/clock", "internal/policy", "internal/controller", "internal/core/...", "internal/dispatch", "internal/dispatch/transfer", "internal/engine", "internal/route", "internal/set", "internal/store", "internal/trace", "internal/vfs", "internal/history", "internal/monitor"},
	"internal/access/adminapi":      {"internal/cmq"},
	"internal/access/http1":         {},
	"internal/access/httpapi":       {"internal/cmq", "internal/access", "internal/access/http1", "internal/access/proxy", "internal/auth", "internal/clock", "internal/policy", "internal/quota"},
	"internal/access/tcpapi":        {"internal/cmq", "internal/access", "internal/access/proxy", "internal/auth", "internal/clock", "internal/quota"},
	"internal/access/tlsconn":       {},
	"internal/access/proxy":         {},
	"internal/access/sockowner":     {},
	"internal/access/tcpapi/tcppb":  {}, // for tests
	"internal/console":              {"internal/cmq", "internal/clock", "internal/access", "internal/access/adminapi", "internal/access/http1", "internal/auth", "internal/quota", "internal/core/topic", "internal/doctor"},

	"internal/datadir":             {"internal/cmq", "internal/vfs"},
	"internal/founding":            {"internal/cmq", "internal/datadir", "internal/mutant"},
	"internal/inspect":             {"internal/cmq", "internal/datadir", "internal/core/...", "internal/engine", "internal/store/...", "internal/vfs"},
	"internal/inspect/inspecttest": {"internal/cmq", "internal/datadir", "internal/core/...", "internal/engine", "internal/store/...", "internal/vfs"},

	"internal/history":      {"internal/cmq", "internal/codec", "internal/vfs"},
	"internal/alarm":        {"internal/cmq", "internal/history"},
	"internal/alarm/notify": {"internal/cmq", "internal/dispatch/push", "internal/dispatch/push/guard", "internal/dispatch/push/mail", "internal/dispatch/push/web"},
	"internal/monitor":      {"internal/cmq", "internal/clock", "internal/codec", "internal/core/meta", "internal/history", "internal/alarm/..."},

	"internal/kube": {"internal/cmq", "internal/access/adminapi"},

	"internal/doctor": {"internal/cmq", "internal/datadir", "internal/inspect", "internal/access/adminapi", "internal/store/segment", "internal/vfs"},

	"internal/recovery": {"internal/cmq", "internal/datadir", "internal/founding", "internal/inspect", "internal/controller", "internal/core/broker", "internal/core/meta", "internal/engine", "internal/set/...", "internal/store/...", "internal/vfs", "internal/trace"},

	"internal/backup": {"internal/cmq", "internal/codec", "internal/datadir", "internal/controller", "internal/core/broker", "internal/core/meta", "internal/engine", "internal/set/...", "internal/store/...", "internal/vfs"},

	"internal/config": {"internal/nearest", "internal/cmq", "internal/dispatch/push/guard", "internal/secret"},
	"internal/check":  {"internal/cmq"},
	"internal/sim":    {"internal/..."},
	"internal/node":   {"internal/..."},

	"test/loopback": {},
	"test/memnet":   {},
	"test/fakes3":   {},
	"test/cluster":  {"client", "test/loopback"},
	"test/e2e":      {"client", "test/cluster"},
	"test/faults":   {"test/cluster"},
	"test/golden":   {},
	"test/manual":   {},
	"test/proxy":    {},
	"test/sites":    {},
	"test/soak":     {"internal/nearest"},
	"test/surface":  {},
	"test/tier":     {},
	"test/upgrade":  {},

	"client":                  {"client/internal/link", "client/internal/near", "client/internal/wire"},
	"client/internal/wire":    {},
	"client/internal/near":    {},
	"client/internal/link":    {"client/internal/near", "client/internal/wire"},
	"client/internal/tcptest": {},

	"cmd/cmq": {"internal/nearest", "internal/policy", "client", "internal/access/adminapi", "internal/access/tlsconn", "internal/agent", "internal/backup", "internal/cmq", "internal/config", "internal/node", "internal/dispatch/push/guard", "internal/dispatch/push/mail", "internal/dispatch/push/sms", "internal/datadir", "internal/inspect", "internal/doctor", "internal/kube", "internal/recovery", "internal/secret", "internal/set/transport/proof", "internal/sim", "internal/site/witness", "internal/check", "internal/vfs", "internal/stdio"},

	"examples/internal/demo": {"client"},
	"examples/asynccall":     {"client", "examples/internal/demo"},
	"examples/images":        {"client", "examples/internal/demo"},
	"examples/orders":        {"client", "examples/internal/demo"},
	"examples/payments":      {"client", "examples/internal/demo"},
	"examples/redpacket":     {"client", "examples/internal/demo"},

	"packaging":      {"internal/config", "internal/secret"},
	"packaging/pack": {},

	"test/kubernetes": {},

	"test/compat": {},
	"test/bench":  {"internal/auth", "client", "test/cluster"},
}

// neverImports are exceptions to the "..." above: the product does not know its tests.
var neverImports = map[string][]string{
	"internal/node": {"internal/sim", "internal/check", "internal/config", "internal/inspect/...", "internal/doctor", "internal/recovery", "internal/backup", "internal/access/accesstest"},
}

// mayLetTimePass is the only file below test/ that waits for a duration instead of an event. Its comment says when that is right.
const mayLetTimePass = "test/cluster/elapse.go"

// pure says which packages are functions of their input: what they would need for anything else is not imported.
func pure(dir string) bool {
	return strings.HasPrefix(dir, "internal/core/") || dir == "internal/dispatch/push/course" || dir == "internal/set/fetch" || dir == "internal/alarm"
}

var impure = []string{"os", "net", "syscall", "sync", "sync/atomic", "math/rand", "math/rand/v2", "crypto/rand", "log", "log/slog", "context", "io/fs", "golang.org/x/sys/unix"}

// source is one parsed file.
type source struct {
	name string // path from the root, with slashes
	test bool
	file *ast.File
}

func (s *source) dir() string { return path.Dir(s.name) }

// parsed keeps the results of sources, by root: parsing is most of these tests' time.
var parsed = map[string][]source{}

// sources parses all Go files below root, without data and what has a module of its own: tools, and the comparison with other queues.
func sources(t *testing.T, root string) []source {
	t.Helper()
	all, known := parsed[root]
	if known {
		return all
	}
	err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if n := d.Name(); p != root && (n == "testdata" || n == "node_modules" || strings.HasPrefix(n, ".") || strings.HasPrefix(n, "cmq-data")) {
				return filepath.SkipDir
			}
			if _, err := os.Stat(filepath.Join(p, "go.mod")); err == nil && p != root {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(p, ".go") {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), p, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, p)
		all = append(all, source{filepath.ToSlash(rel), strings.HasSuffix(p, "_test.go"), f})
		return err
	})
	require.NoError(t, err)
	parsed[root] = all
	return all
}

func covers(pattern, dir string) bool {
	if above, ok := strings.CutSuffix(pattern, "/..."); ok {
		return dir == above || strings.HasPrefix(dir, above+"/")
	}
	return pattern == dir
}

// badImports lists every import that the table does not allow.
func badImports(all []source) (findings []string) {
	for _, s := range all {
		if s.test || s.dir() == "." {
			continue
		}
		allowed, known := mayImport[s.dir()]
		if !known {
			findings = append(findings, s.name+": package is not in the table of imports")
			continue
		}
		for _, spec := range s.file.Imports {
			imported, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				findings = append(findings, s.name+": "+err.Error())
				continue
			}
			if pure(s.dir()) && slices.Contains(impure, imported) {
				findings = append(findings, fmt.Sprintf("%s: imports %s, but the core is a function", s.name, imported))
			}
			ours, is := strings.CutPrefix(imported, module)
			if !is {
				continue
			}
			match := func(pattern string) bool { return covers(pattern, ours) }
			if !slices.ContainsFunc(allowed, match) || slices.ContainsFunc(neverImports[s.dir()], match) {
				findings = append(findings, fmt.Sprintf("%s: may not import %s", s.name, ours))
			}
		}
	}
	return findings
}

// badCalls lists uses of the clock and goroutines in the core, and of sleeping and skipping in tests.
func badCalls(all []source) (findings []string) {
	virtual := map[string]bool{} // packages whose tests run on virtual time, where a wait costs nothing and cannot be too short by chance
	for _, s := range all {
		if !strings.HasPrefix(s.name, "test/") && slices.ContainsFunc(s.file.Imports, func(i *ast.ImportSpec) bool { return i.Path.Value == `"testing/synctest"` }) {
			virtual[s.dir()] = true
		}
	}
	for _, s := range all {
		core := pure(s.dir()) && !s.test
		test := s.test || strings.HasPrefix(s.name, "test/")
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.BlockStmt:
				if test && !virtual[s.dir()] && s.name != mayLetTimePass && slices.ContainsFunc(n.List, isBareWait) {
					findings = append(findings, s.name+": waits for time.After in real time; wait for an event, or use testing/synctest")
				}
			case *ast.GoStmt:
				if core {
					findings = append(findings, s.name+": starts a goroutine, but the core is a function")
				}
			case *ast.SelectorExpr:
				pkg, ok := n.X.(*ast.Ident)
				if !ok {
					break
				}
				call := pkg.Name + "." + n.Sel.Name
				if core && slices.Contains([]string{"time.Now", "time.Since", "time.Until", "time.After", "time.NewTimer", "time.AfterFunc", "time.Sleep"}, call) {
					findings = append(findings, s.name+": calls "+call+", but the core is a function")
				}
				if test && slices.Contains([]string{"time.Sleep", "t.Skip", "t.Skipf", "t.SkipNow", "b.Skip"}, call) {
					findings = append(findings, s.name+": calls "+call+"; tests wait for events and are never skipped")
				}
			}
			return true
		})
	}
	return findings
}

// isBareWait reports whether the statement is <-time.After(...), which is time.Sleep by another name.
func isBareWait(s ast.Stmt) bool {
	e, ok := s.(*ast.ExprStmt)
	return ok && strings.HasPrefix(types.ExprString(e.X), "<-time.After(")
}

// mayBeSame are the places where a refusal is compared by address: the simulator's nodes hand each other the catalogue's own, and the door
// tells its own ErrElsewhere from ErrThrottled, which has the same numbers.
var mayBeSame = []string{"internal/sim", "internal/access/httpapi"}

// badComparisons lists refusals that are compared by address. One that comes from another node is a copy, so that would be right only where
// the other node is this one.
func badComparisons(all []source) (findings []string) {
	for _, s := range all {
		if s.test || slices.Contains(mayBeSame, s.dir()) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if f, ok := n.(*ast.FuncDecl); ok && f.Name.Name == "Is" {
				return false // it is asked by errors.Is
			}
			if c, ok := n.(*ast.BinaryExpr); ok && (c.Op == token.EQL || c.Op == token.NEQ) {
				for _, side := range []ast.Expr{c.X, c.Y} {
					if e, ok := side.(*ast.SelectorExpr); ok && fmt.Sprint(e.X) == "cmq" && strings.HasPrefix(e.Sel.Name, "Err") {
						findings = append(findings, fmt.Sprintf("%s: compares with cmq.%s by address; use Is", s.name, e.Sel.Name))
					}
				}
			}
			return true
		})
	}
	return findings
}

// withoutComment lists packages that do not say what they are for.
func withoutComment(all []source) (findings []string) {
	has := make(map[string]bool)
	for _, s := range all {
		if !s.test {
			has[s.dir()] = has[s.dir()] || s.file.Doc != nil && len(s.file.Doc.Text()) > 40
		}
	}
	for dir, ok := range has {
		if !ok {
			findings = append(findings, dir+": package has no comment")
		}
	}
	slices.Sort(findings)
	return findings
}

func TestImports(t *testing.T) { require.Empty(t, badImports(sources(t, "."))) }

func TestCoreIsAFunctionAndTestsDoNotSleep(t *testing.T) { require.Empty(t, badCalls(sources(t, "."))) }

func TestRefusalsAreComparedByTheirNumbers(t *testing.T) {
	require.Empty(t, badComparisons(sources(t, ".")))
}

func TestEveryPackageHasAComment(t *testing.T) { require.Empty(t, withoutComment(sources(t, "."))) }

// The table lists what exists, so that a line for a package that was removed goes with it.
func TestTableNamesExistingPackages(t *testing.T) {
	for dir := range mayImport {
		_, err := os.Stat(filepath.FromSlash(dir))
		require.NoError(t, err)
	}
}

// The checks above find what they are for.
func TestChecksFindViolations(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		require.NoError(t, os.MkdirAll(filepath.Join(root, path.Dir(name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o644))
	}
	write("internal/cmq/a.go", "// Package cmq imports a package of ours, which the vocabulary must not.\npackage cmq\nimport _ \""+module+"internal/clock\"\n")
	write("internal/access/httpapi/a.go", "package httpapi\nimport x \""+module+"internal/store/segment\"\nvar _ = x.Open\n")
	write("internal/core/queue/a.go", "// Package queue is impure in every way that the check knows about.\npackage queue\nimport (\n\"os\"\n\"time\"\n)\nfunc f() { go f(); _ = time.Now(); _ = os.Args }\n")
	write("internal/core/queue/a_test.go", "package queue\nimport \"time\"\nfunc g() { time.Sleep(1) }\n")
	write("internal/node/a.go", "// Package node knows everything except the simulator and this is about that.\npackage node\nimport _ \""+module+"internal/sim\"\nimport _ \""+module+"internal/engine\"\n")
	write("test/faults/a.go", "// Package faults skips a test, which no package of the project may do.\npackage faults\nfunc f() { t.Skipf(`no`) }\n")
	write("test/faults/a_test.go", "package faults\nfunc g() { <-time.After(1) }\n")
	write("internal/node/a_test.go", "package node\nimport \"testing/synctest\"\nfunc g() { <-time.After(1) }\n")
	write("internal/dispatch/a.go", "// Package dispatch compares what may come from another node with the catalogue's own.\npackage dispatch\nvar _ = r.Errors[0] == cmq.ErrHeapFull\n")
	write("internal/strange/a.go", "// Package strange is not in the table and so has no place in the order.\npackage strange\n")
	write("tools/go.mod", "module tools\n")
	write("tools/a.go", "package broken because it is not looked at")
	all := sources(t, root)
	require.ElementsMatch(t, []string{
		"internal/cmq/a.go: may not import internal/clock",
		"internal/access/httpapi/a.go: may not import internal/store/segment",
		"internal/core/queue/a.go: imports os, but the core is a function",
		"internal/node/a.go: may not import internal/sim",
		"internal/strange/a.go: package is not in the table of imports",
	}, badImports(all))
	require.ElementsMatch(t, []string{
		"internal/core/queue/a.go: starts a goroutine, but the core is a function",
		"internal/core/queue/a.go: calls time.Now, but the core is a function",
		"internal/core/queue/a_test.go: calls time.Sleep; tests wait for events and are never skipped",
		"test/faults/a_test.go: waits for time.After in real time; wait for an event, or use testing/synctest",
		"test/faults/a.go: calls t.Skipf; tests wait for events and are never skipped",
	}, badCalls(all))
	require.Equal(t, []string{"internal/dispatch/a.go: compares with cmq.ErrHeapFull by address; use Is"}, badComparisons(all))
	require.Equal(t, []string{"internal/access/httpapi: package has no comment"}, withoutComment(all))
}

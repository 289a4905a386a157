package mutants

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	module   = "github.com/opencmq/cmq/"
	selector = module + "test/mutants/testdata/mutant"
)

const howToRepair = `To repair a patch (test/mutants/doc.go has the format):
1. Read its "bug" line, and find the code that now prevents that bug. Delete the patch only if the rule itself is gone.
2. Correct "in FILE DECLARATION", the anchor (a text that occurs once in the declaration) and the + lines.
3. Run go test ./test/mutants, and check that the bug is still caught: CMQ_MUTANT=NAME make mutants`

var mutatedWord = regexp.MustCompile(`\bmutated\b`)

// PatchedFiles applies all patches in memory, and returns the new texts by file name.
func PatchedFiles(t *testing.T, all []*Mutant) map[string]string {
	t.Helper()
	list := listForSimulator(all)
	edits := map[string][]*edit{list.file: {list}}
	for _, m := range all {
		for _, e := range m.edits {
			edits[e.file] = append(edits[e.file], e)
		}
	}
	texts := make(map[string]string)
	var problems error
	for _, file := range slices.Sorted(maps.Keys(edits)) {
		source, err := os.ReadFile(filepath.Join(Root, file))
		if !errors.Is(err, fs.ErrNotExist) {
			require.NoError(t, err)
		}
		texts[file], err = apply(string(source), edits[file])
		problems = errors.Join(problems, err)
	}
	if problems != nil {
		t.Fatalf("patches do not apply:\n%v\n\n%s", problems, howToRepair)
	}
	return texts
}

// listForSimulator returns the edit that tells cmq sim --mutants which bugs it must catch.
func listForSimulator(all []*Mutant) *edit {
	lines := []string{"return []Mutant{"}
	for _, m := range all {
		if m.Simulated {
			const format = "{Name: %q, Sentence: %q, Sites: %t, Erase: %t, Seed: %d},"
			lines = append(lines, fmt.Sprintf(format, m.Name, m.Bug, m.sites, m.erase, m.seed))
		}
	}
	return &edit{origin: "listForSimulator", file: "internal/sim/mutants.go", declaration: "Mutants", lines: append(lines, "}")}
}

// splice replaces the bytes [lo, hi) of a file.
type splice struct {
	lo, hi int
	text   string
}

// apply finds the places of all edits in the original source, so that no patch depends on another.
func apply(source string, edits []*edit) (patched string, problems error) {
	file, err := parser.ParseFile(token.NewFileSet(), edits[0].file, source, parser.SkipObjectResolution)
	if err != nil && source != "" {
		return "", err
	}
	var splices []splice
	for _, e := range edits {
		s, err := e.locate(source, file)
		if err != nil {
			problems = errors.Join(problems, fmt.Errorf("%s: %s: %w", e.origin, e.mutant, err))
		}
		splices = append(splices, s)
	}
	if source != "" && slices.ContainsFunc(splices, func(s splice) bool { return strings.Contains(s.text, "mutant.") }) {
		at := offset(file.Name.End())
		splices = append(splices, splice{at, at, fmt.Sprintf("; import %q", selector)})
	}
	slices.SortStableFunc(splices, func(a, b splice) int { return cmp.Compare(a.lo, b.lo) })
	done := 0
	for _, s := range splices {
		if s.lo < done {
			return "", fmt.Errorf("%s: two patches replace %q", edits[0].file, source[s.lo:done])
		}
		patched += source[done:s.lo] + s.text
		done = s.hi
	}
	return patched + source[done:], problems
}

// offset converts a position in the first file of a file set.
func offset(p token.Pos) int { return int(p) - 1 }

func (e *edit) locate(source string, file *ast.File) (splice, error) {
	code := mutatedWord.ReplaceAllString(strings.Join(e.lines, "\n"), fmt.Sprintf("mutant.On(%q)", e.mutant))
	insertAt := func(at int) splice { return splice{at, at, "\n" + code + "\n"} }
	if e.declaration == "" {
		return insertAt(len(source)), nil
	}
	body := findBody(file, e.declaration)
	if body == nil {
		return splice{}, fmt.Errorf("%s does not declare %s", e.file, e.declaration)
	}
	start := offset(body.Pos()) + len("{")
	if e.how == "" {
		return insertAt(start), nil
	}
	text := source[start:offset(body.End())]
	if n := strings.Count(text, e.anchor); n != 1 {
		return splice{}, fmt.Errorf("%q occurs %d times in %s of %s", e.anchor, n, e.declaration, e.file)
	}
	at := start + strings.Index(text, e.anchor)
	switch e.how {
	case "before":
		return insertAt(max(start, strings.LastIndex(source[:at], "\n"))), nil
	case "after":
		return insertAt(at + strings.Index(source[at:], "\n")), nil
	}
	return splice{at, at + len(e.anchor), code}, nil
}

// findBody returns the part in braces of a function, a struct or a method (Type.name), or nil.
func findBody(file *ast.File, name string) ast.Node {
	for node := range ast.Preorder(file) {
		switch d := node.(type) {
		case *ast.FuncDecl:
			declared := d.Name.Name
			if d.Recv != nil {
				declared = strings.TrimPrefix(types.ExprString(d.Recv.List[0].Type), "*") + "." + declared
			}
			if declared == name {
				return d.Body
			}
		case *ast.TypeSpec:
			if s, ok := d.Type.(*ast.StructType); ok && d.Name.Name == name {
				return s.Fields
			}
		}
	}
	return nil
}

// RunGo runs the go command in the root of the module, and returns its output.
func RunGo(t *testing.T, args ...string) string {
	t.Helper()
	var errs strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Stderr = Root, &errs
	out, err := cmd.Output()
	require.NoError(t, err, errs.String())
	return string(out)
}

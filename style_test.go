package cmq_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	// retiredWords matches words that this project once used in a private sense. docs/develop/glossary.md has the standard terms. Words
	// that also have an everyday use here, such as "cut" and "image", are left to review.
	retiredWords = regexp.MustCompile(`(?i)^(twins?|twinn(ed|ing)|famil(y|ies)|trail(s|ed)?|(un|re)?seat(s|ed)?|eras?|leap(s|t|ed|ing)?|ced(e|es|ed|ing)|` +
		`(un)?heed(s|ed|ing)?|parcels?|vigils?|doors?|outposts?|heirs?|sleepers?|errands?|patience|rights|mend(s|ed|ing)?|found(ing|ed)|strangers?|untold|whereabouts)$`)

	// retiredPrefix matches names of limits such as mostBytes, which are now called maxBytes.
	retiredPrefix = regexp.MustCompile(`^[mM]ost[A-Z]`)

	wordOfName = regexp.MustCompile(`[A-Z]?[a-z]+`)

	// quoted matches the form in which a comment may cite a released name.
	quoted = regexp.MustCompile("\"[^\"]*\"|`[^`]*`")
)

// allowedUses are released names with a retired word, and a standard term of networking.
var allowedUses = strings.NewReplacer("ErrNoRights", "", "TCPStrangers", "", "tcp_strangers", "", "rights.md", "", "address family", "")

// findRetiredWords lists the retired words in file names, identifiers and comments.
func findRetiredWords(all []source) (findings []string) {
	checked := map[string]bool{} // the result for each word, because the regular expression is slow
	isRetired := func(word string) bool {
		retired, known := checked[word]
		if !known {
			retired = retiredWords.MatchString(word)
			checked[word] = retired
		}
		return retired
	}
	for _, s := range all {
		check := func(text string) {
			words := wordOfName.FindAllString(allowedUses.Replace(text), -1)
			if slices.ContainsFunc(words, isRetired) || retiredPrefix.MatchString(text) {
				findings = append(findings, s.name+": "+text)
			}
		}
		check(s.name)
		seen := map[string]bool{}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if id, ok := n.(*ast.Ident); ok && !seen[id.Name] {
				seen[id.Name] = true
				check(id.Name)
			}
			return true
		})
		for _, group := range s.file.Comments {
			for line := range strings.SplitSeq(quoted.ReplaceAllString(group.Text(), `""`), "\n") {
				check(line)
			}
		}
	}
	return findings
}

// findChangesInHeaders lists the functions in which the header of an if or switch statement changes state.
func findChangesInHeaders(all []source) (findings []string) {
	for _, s := range all {
		for _, decl := range s.file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || ast.IsGenerated(s.file) {
				continue
			}
			ast.Inspect(f, func(n ast.Node) bool {
				var init ast.Stmt
				switch n := n.(type) {
				case *ast.IfStmt:
					init = n.Init
				case *ast.SwitchStmt:
					init = n.Init
				}
				if init != nil && !fitsInHeader(init) {
					findings = append(findings, fmt.Sprintf("%s: %s changes state in a header; give the statement its own line", s.name, f.Name))
				}
				return true
			})
		}
	}
	return findings
}

// fitsInHeader reports whether the statement declares variables, or assigns results that include err or ok to plain variables.
func fitsInHeader(s ast.Stmt) bool {
	assignment, ok := s.(*ast.AssignStmt)
	if !ok {
		return false
	}
	var names []string
	for _, target := range assignment.Lhs {
		id, ok := target.(*ast.Ident)
		if !ok {
			return false
		}
		names = append(names, id.Name)
	}
	return assignment.Tok == token.DEFINE || slices.Contains(names, "err") || slices.Contains(names, "ok")
}

func TestCodeHasNoRetiredWords(t *testing.T) {
	require.Empty(t, strings.Join(findRetiredWords(sources(t, ".")), "\n"))
}

func TestHeadersChangeNoState(t *testing.T) {
	require.Empty(t, strings.Join(findChangesInHeaders(sources(t, ".")), "\n"))
}

func TestStyleChecksFindViolations(t *testing.T) {
	const code = `package p
// A parcel is sent. The released name "ceded" may be cited.
const mostBytes, atMost, trailing = 1, 2, 3
func askTwin() {
	if v, err = read(); err != nil {}
	if s.v, err = read(); err != nil {}
}
func count() { switch n++; n {} }
`
	file, err := parser.ParseFile(token.NewFileSet(), "", code, parser.ParseComments)
	require.NoError(t, err)
	all := []source{{name: "door.go", file: file}}
	require.Equal(t, []string{"door.go: door.go", "door.go: mostBytes", "door.go: askTwin", `door.go: A parcel is sent. The released name "" may be cited.`},
		findRetiredWords(all))
	require.Len(t, findChangesInHeaders(all), 2)
}

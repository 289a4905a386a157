package lint

import (
	"go/ast"
	"go/types"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const pauseName = `[\w.]*(pause|backoff|wait|retry)`

// writtenOnce has, for a package, the expressions that only it may contain.
var writtenOnce = map[string]*regexp.Regexp{
	"internal/base/backoff":    regexp.MustCompile(`(?i)^min\(((max\()?2 ?\* ?` + pauseName + `,|` + pauseName + ` ?<<)`),
	"internal/base/httpclient": regexp.MustCompile(`^http\.(Client|Transport)\{`),
	"internal/iam/auth":        regexp.MustCompile(`^"AWS4"$`),
}

// copiesOfSharedCode lists the places below internal/ that have their own backoff, HTTP client or SigV4 signer.
func copiesOfSharedCode(all []source) (findings []string) {
	for _, s := range all {
		if s.test || !strings.HasPrefix(s.name, "internal/") {
			continue
		}
		for n := range ast.Preorder(s.file) {
			switch n.(type) {
			case *ast.CallExpr, *ast.CompositeLit, *ast.BasicLit:
				text := types.ExprString(n.(ast.Expr))
				for owner, pattern := range writtenOnce {
					if pattern.MatchString(text) && s.dir() != owner {
						findings = append(findings, s.name+": replace "+text+" with a call of "+owner)
					}
				}
			}
		}
	}
	return findings
}

func TestSharedCodeIsNotCopied(t *testing.T) {
	require.Empty(t, copiesOfSharedCode(sources(t)))
	require.Len(t, copiesOfSharedCode(samples(t, map[string]string{
		"internal/ops/a.go": "package ops\nvar a, b, c = min(2*pause, limit), &http.Client{}, \"AWS4\" + key\n",
		"internal/ops/b.go": "package ops\nvar d = min(minBackoff<<failures, limit)\n",
	})), 4)
}

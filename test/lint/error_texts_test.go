package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// maySearchErrors lists the files that may decide by the text of an error, each with its reason.
var maySearchErrors = map[string]string{
	"internal/raft/transport/refusal_reasons.go": "the handshake is the same for all releases",
	"internal/site/pairing/join.go":              "the host's refusal has no reason of its own",
	"internal/cli/interrupt/signal.go":           "os/signal has no type for the error",
	"internal/core/filterpolicy/json.go":         "encoding/json has no type for the error",
	"internal/frontend/tlsconn/failures.go":      "crypto/tls has no type for the error",
	"internal/api/adminapi/errors.go":            "the responses to relayed requests have no code",
}

var (
	textSearch     = regexp.MustCompile(`^strings\.(Contains|HasPrefix|HasSuffix|Index)\(.*(\.Error\(\)|\.Message\b|(refusal|[eE]rr\w*)\.Text\b)`)
	textComparison = regexp.MustCompile(`\bErr[A-Z]\w*\.(Text|Error\(\))`)
)

// searchesInErrors lists the places where product code decides by the text of an error.
func searchesInErrors(all []source) (findings []string) {
	for _, s := range all {
		isProduct := covers("internal/...", s.dir()) || covers("client/...", s.dir())
		if s.test || !isProduct || s.dir() == "internal/sim" || maySearchErrors[s.name] != "" {
			continue
		}
		for node := range ast.Preorder(s.file) {
			found := false
			switch e := node.(type) {
			case *ast.CallExpr:
				found = textSearch.MatchString(types.ExprString(e))
			case *ast.BinaryExpr:
				found = (e.Op == token.EQL || e.Op == token.NEQ) && textComparison.MatchString(types.ExprString(e))
			}
			if found {
				findings = append(findings, s.name+": "+types.ExprString(node.(ast.Expr)))
			}
		}
	}
	return findings
}

func TestCodeDoesNotDecideByTheTextOfAnError(t *testing.T) {
	require.Empty(t, searchesInErrors(sources(t)), "use errors.Is, or api.Error.Equal")
	require.Len(t, searchesInErrors(samples(t, map[string]string{"internal/route/a.go": `package route
var a, b = strings.Contains(err.Error(), "busy"), e.Text == api.ErrThrottled.Text`})), 2)
}

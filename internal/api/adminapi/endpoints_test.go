package adminapi

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// endpoint is a Route with the names that only the source of the table has.
type endpoint struct {
	Route
	name  string // of its variable
	group string // the comment of its block of variables, without the period
}

// endpoints returns Routes with their names. It fails if Routes omits a variable of the table.
func endpoints(t *testing.T) (all []endpoint) {
	file, err := parser.ParseFile(token.NewFileSet(), "endpoints.go", nil, parser.ParseComments)
	require.NoError(t, err)
	var listed []string
	groups := map[string]string{}
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.SelectorExpr:
			if node.Sel.Name == "Route" {
				listed = append(listed, node.X.(*ast.Ident).Name)
			}
		case *ast.GenDecl:
			for _, spec := range node.Specs {
				if v, ok := spec.(*ast.ValueSpec); ok && v.Names[0].IsExported() {
					groups[v.Names[0].Name] = strings.TrimSuffix(node.Doc.Text(), ".\n")
				}
			}
		}
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(groups)), listed, "Routes must list each endpoint once")
	for i, route := range Routes() {
		all = append(all, endpoint{route, listed[i], groups[listed[i]]})
	}
	return all
}

func TestEndpointsAreDescribed(t *testing.T) {
	for _, e := range endpoints(t) {
		assert.Contains(t, []Access{Public, Monitoring, Diagnostic, Operator, AccountAdmin, AnyKey}, e.Access, e.name)
		assert.Regexp(t, `^[A-Z].*\.$`, e.Summary, e.name)
		assert.NotContains(t, e.Summary, ". ", "%s: the summary is one sentence", e.name)
		assert.Equal(t, e.Response == reflect.TypeFor[[]byte](), e.ContentType != "", e.name)
		for _, p := range e.Params {
			assert.NotEmpty(t, p.Doc, "%s: %s", e.name, p.Name)
		}
	}
}

// convention has the rules for new endpoints. The reference page prints their texts.
var convention = []struct {
	text  string
	holds func(r *Route) bool
}{
	{"The path is `/v1/AREA` or `/v1/AREA/NAME`, in lower case with hyphens. It has no variable parts.", func(r *Route) bool {
		return regexp.MustCompile(`^/v1(/[a-z]+(-[a-z]+)*){1,2}$`).MatchString(r.Path) && r.Selector == ""
	}},
	{"The endpoint is not public.", func(r *Route) bool { return r.Access != Public }},
	{"A `GET` changes nothing, and takes query parameters. A `POST` takes one JSON object and no query parameters, and rejects unknown fields.",
		func(r *Route) bool {
			return r.Method == http.MethodGet || r.Strict && len(r.Params) == 0 && r.Request != nil && r.Request.Kind() == reflect.Struct
		}},
	{"A `POST` does one thing, which the last part of its path names. Its request has no field `do`.", func(r *Route) bool {
		return r.Method == http.MethodGet || strings.Count(r.Path, "/") == 3 && !slices.Contains(fieldNames(r.Request), "do")
	}},
	{"The response is one JSON object with status 200. Every other status is an error with a code.", func(r *Route) bool {
		return r.Response.Kind() == reflect.Struct && r.NegativeResult == ""
	}},
	{"Fields and parameters are named in camelCase. The field that asks for a preview is `dryRun`, not `try`.", func(r *Route) bool {
		names := slices.Concat(fieldNames(r.Request), fieldNames(r.Response))
		for _, p := range r.Params {
			names = append(names, p.Name)
		}
		camelCase := regexp.MustCompile(`^[a-z][a-zA-Z0-9]*$`)
		return !slices.ContainsFunc(names, func(name string) bool { return name == "try" || !camelCase.MatchString(name) })
	}},
}

// fieldNames returns the names at the top level of a JSON object. Nested objects may be released types with older names.
func fieldNames(t reflect.Type) (names []string) {
	if t != nil && t.Kind() == reflect.Struct {
		for _, f := range jsonFields(t) {
			names = append(names, f.name)
		}
	}
	return names
}

// brokenRules returns the numbers of the rules of the convention that a route breaks, starting with 1.
func brokenRules(r Route) (numbers []int) {
	for i, rule := range convention {
		if !rule.holds(&r) {
			numbers = append(numbers, i+1)
		}
	}
	return numbers
}

// olderThanTheConvention names the endpoints that keep their own styles. Never add one.
const olderThanTheConvention = `
	GetLiveness GetReadiness GetMetrics GetQueueMetrics GetState GetSlowRequests GetCopyProgress Relay GetProfiles
	GetProgramName GetCPUProfile GetSymbols GetExecutionTrace ListKeys ChangeKey ListAccounts ChangeAccount ListUsers
	ChangeUser ListPolicies ChangePolicy ListShares ChangeShare ExplainAccess GetEncryption Reencrypt ListNodes
	AbandonKey
	ChangeNode CanStop GetLevels FinalizeUpgrade GetBackupInfo ReadReplica GetPlacement ChangePlacement ListRelocations
	AwaitRelocation PlanEvacuation GetPlan ListAlarms ChangeAlarms ListAlarmEvents QueryHistory GetUsage GetAuditLog
	GetSiteStatus ChangeLink GetSwitch StartSwitch DeclareStandalone ChangeWitness ReconcileSites ActionDescribeSites
	ActionSwitchSite ActionReturnSite ActionListUncertain ActionSettleUncertain`

func TestNewEndpointsFollowTheConvention(t *testing.T) {
	for _, e := range endpoints(t) {
		if !slices.Contains(strings.Fields(olderThanTheConvention), e.name) {
			assert.Empty(t, brokenRules(e.Route), "%s breaks these rules of docs/reference/admin-api.md", e.name)
		}
	}
}

func TestConventionFindsViolations(t *testing.T) {
	require.Empty(t, brokenRules(post[Standalone, SwitchPlan](Route{Path: "/v1/site/go-on", Access: Operator, Strict: true}).Route))
	require.Empty(t, brokenRules(get[Keys](Route{Path: "/v1/keys", Access: Operator}).Route))
	require.Equal(t, []int{1, 3, 4, 6}, brokenRules(ChangeNode.Route))
	require.Equal(t, []int{1, 2, 5}, brokenRules(GetLiveness.Route))
	require.Equal(t, []int{1, 6}, brokenRules(GetSlowRequests.Route))
}

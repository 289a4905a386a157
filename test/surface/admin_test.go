//go:build integration

package surface

import (
	"cmp"
	"go/types"
	"net/http"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// adminRoutes lists each endpoint of the admin API with its query parameters and the fields of its request and response.
func adminRoutes(t *testing.T, admin string) (lines []string) {
	code, err := loadSource("../../internal/api/adminapi")
	require.NoError(t, err)
	inMemory := cmqtest.Start(t)
	for _, route := range adminapi.Routes() {
		if route.InMemory {
			requireServed(t, inMemory.AdminEndpoint(), route)
		} else {
			requireServed(t, admin, route)
		}
		lines = append(lines, route.Pattern())
		for _, p := range route.Params {
			lines = append(lines, route.Pattern()+" takes parameter "+p.Name)
		}
		for verb, body := range map[string]reflect.Type{" takes ": route.Request, " gives ": cmp.Or(route.Record, route.Response)} {
			if body == nil || body == reflect.TypeFor[[]byte]() {
				continue
			}
			for _, field := range fieldsOf(typeInSource(t, code, body)) {
				lines = append(lines, route.Pattern()+verb+field)
			}
		}
	}
	return lines
}

// typeInSource converts a type of the endpoint table to its form in package types.
func typeInSource(t *testing.T, code *source, of reflect.Type) types.Type {
	switch {
	case of.Kind() == reflect.Pointer:
		return typeInSource(t, code, of.Elem())
	case of.Name() == "" && of.Kind() == reflect.Map:
		return types.NewMap(typeInSource(t, code, of.Key()), typeInSource(t, code, of.Elem()))
	case of.PkgPath() == "":
		basic := types.Universe.Lookup(of.Name())
		require.NotNil(t, basic, "the body of an endpoint needs a named type, not %v", of)
		return basic.Type()
	}
	pkg, err := code.importer.Import(of.PkgPath())
	require.NoError(t, err)
	return pkg.Scope().Lookup(of.Name()).Type()
}

var wildcard = regexp.MustCompile(`\{[^}]*\}`)

// requireServed checks that a running node has the route. The node answers OPTIONS with the methods of the path, and runs no handler.
func requireServed(t *testing.T, admin string, route adminapi.Route) {
	request, err := http.NewRequestWithContext(t.Context(), http.MethodOptions, admin+wildcard.ReplaceAllString(route.Path, "1"), nil)
	require.NoError(t, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	require.Contains(t, strings.Split(response.Header.Get("Allow"), ", "), route.Method, route.Path)
}

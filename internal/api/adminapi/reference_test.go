package adminapi

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the reference page and the OpenAPI file")

const updateCommand = "go test ./internal/api/adminapi -update"

func TestReferenceIsUpToDate(t *testing.T) {
	for name, want := range map[string][]byte{"admin-api.md": referencePage(t), "admin-api.openapi.json": openAPI(t)} {
		name = "../../../docs/reference/" + name
		if *update {
			require.NoError(t, os.WriteFile(name, want, 0o644))
		}
		have, err := os.ReadFile(name)
		require.NoError(t, err)
		assert.True(t, bytes.Equal(want, have), "%s is out of date; run: %s", name, updateCommand)
	}
}

// introduction has ' in place of each backquote.
const introduction = `# Admin API

<!-- Generated from the endpoint table by: ` + updateCommand + ` -->

Each node serves this HTTP API at its admin address (setting 'admin.addr', by default 'http://127.0.0.1:7673'). The command line and the console use it.
The [OpenAPI 3.1 file](admin-api.openapi.json) has the fields of all requests and responses, under the type names that the tables below give.
Released endpoints [stay compatible](../compatibility.md).

'''text
sudo curl http://127.0.0.1:7673/cluster/nodes
'''

## Access

| Access | Who may call the endpoint |
|---|---|
| public | Every caller that reaches the admin address. Only the health checks are public. |
| monitoring | The callers of 'diagnostic', and those that send the [metrics token](../operate/monitoring.md) as 'Authorization: Bearer TOKEN'. |
| diagnostic | Operators. Local operators also need no signature at an IP address of their machine other than loopback. Other callers get status 401. |
| operator | Callers that [sign the request](../operate/security.md#for-programs), and [some local callers](../operate/security.md#operators). |
| account admin | Operators, and [account administrators](../operate/account-admin.md), who see and change only their own account. |
| any key | Operators, and every valid key of an account. Only operators and administrators can ask about the permissions of another user. |

The HTTP address for clients also serves the endpoints with the access 'account admin' or 'any key', below the path '/cmq-admin'. It accepts only
the keys of accounts there.

A node accepts each signature once, and a request body of at most 64 KiB. It ignores unknown query parameters, so a random parameter can make the
signatures of two equal requests differ.

## Response headers

| Header | Meaning |
|---|---|
| 'Cmq-Node' | The responding node and its cluster, for people. |
| 'Cmq-Warning' | A warning about a successful change, for example that the other site does not have it yet. It may be repeated. |
| 'Cmq-Error-Code' | The code of an error. |
| 'Cmq-Error-Details' | The arguments of an error, in an internal format. |
| 'Cmq-Effect' | Whether a failed request has changed anything: 'none', 'partial' or 'unknown'. If it is missing, assume 'unknown'. |

## Errors

An error response has a status, a code in 'Cmq-Error-Code', and a line of text as its body. Programs should use the code, because the text may change.
Use the status if the code is unknown or missing: later releases may add codes, and a request through another node may get none.

| Code | Status | Meaning |
|---|---|---|
`

func referencePage(t *testing.T) []byte {
	page := bytes.NewBufferString(strings.ReplaceAll(introduction, "'", "`"))
	for _, c := range Codes() {
		fmt.Fprintf(page, "| `%s` | %d | %s |\n", c.Code, c.Status, c.Meaning)
	}
	all := endpoints(t)
	for i, e := range all {
		if i == 0 || e.group != all[i-1].group {
			writeGroup(page, slices.DeleteFunc(slices.Clone(all), func(o endpoint) bool { return o.group != e.group }))
		}
	}
	page.WriteString("\n## Convention for new endpoints\n\nThe oldest endpoints keep their different styles. A test checks these rules " +
		"for all later ones.\n\n")
	for i, rule := range convention {
		fmt.Fprintf(page, "%d. %s\n", i+1, rule.text)
	}
	return page.Bytes()
}

func writeGroup(page *bytes.Buffer, group []endpoint) {
	fmt.Fprintf(page, "\n## %s\n\n| Endpoint | Access | Request | Response | Description |\n|---|---|---|---|---|\n", group[0].group)
	var params strings.Builder
	for _, e := range group {
		target, description := e.Pattern(), e.Summary
		if e.Selector != "" {
			target += "?" + e.Selector + "=…"
		}
		if e.Strict {
			description += " Rejects unknown fields."
		}
		if e.Relayed {
			description += " Also available through another node."
		}
		if e.NegativeResult != "" {
			description += fmt.Sprintf(" A negative result has the code `%s` and the normal response as its body.", e.NegativeResult)
		}
		fmt.Fprintf(page, "| `%s` | %s | %s | %s | %s |\n",
			target, e.Access, bodyName(e.Request, binary), bodyName(cmp.Or(e.Record, e.Response), e.ContentType), description)
		for _, p := range e.Params {
			fmt.Fprintf(&params, "| `%s` | `%s` | %s | %s |\n", e.Pattern(), p.Name, p.Type, p.Doc)
		}
	}
	if params.Len() > 0 {
		page.WriteString("\n| Endpoint | Query parameter | Value | Meaning |\n|---|---|---|---|\n" + params.String())
	}
}

// bodyName describes a request or response body for the page.
func bodyName(t reflect.Type, contentType string) string {
	switch {
	case t == nil:
		return "none"
	case t == reflect.TypeFor[[]byte]():
		return cmp.Or(map[string]string{plainText: "text", binary: "binary"}[contentType], "varies")
	case t.Kind() == reflect.Pointer:
		return bodyName(t.Elem(), contentType) + " or null"
	case t.Kind() == reflect.Map:
		return "JSON object"
	case contentType == jsonLines:
		return "lines of `" + schemaName(t) + "`"
	}
	return "`" + schemaName(t) + "`"
}

package adminapi

import (
	"net/http"
	"reflect"
)

// Access says which callers may use an endpoint.
type Access string

// The access rules.
const (
	Public   Access = "public"   // every caller that reaches the admin address
	Operator Access = "operator" // callers with operator permissions; see Sign

	// The endpoints with one of the following rules change nothing, and work before the node belongs to a cluster.
	Diagnostic Access = "diagnostic" // operators; local ones also at an admin address that is not on loopback
	Monitoring Access = "monitoring" // the callers of Diagnostic, and those with the token; see MetricsToken

	// The handler of an endpoint with one of the following rules must limit the caller to its own account.
	AccountAdmin Access = "account admin" // operators, and the administrators of accounts
	AnyKey       Access = "any key"       // operators, and every valid key of an account
)

// IsDiagnostic reports whether the rule is Diagnostic, or its extension Monitoring.
func (a Access) IsDiagnostic() bool { return a == Diagnostic || a == Monitoring }

// OpenToAccounts reports whether some keys of accounts may use the endpoint.
func (a Access) OpenToAccounts() bool { return a == AccountAdmin || a == AnyKey }

// ClientPrefix is the path below which a node's HTTP address for clients serves the endpoints that are open to accounts. It accepts only
// the keys of accounts there.
const ClientPrefix = "/cmq-admin"

// Route describes one endpoint. The server, the client, the OpenAPI file and the reference page are all derived from it.
type Route struct {
	Path    string
	Access  Access
	Summary string // one sentence
	Params  []Param

	// Strict rejects a request with unknown JSON fields, so that a misspelled dryRun cannot cause a change.
	Strict bool
	// Relayed allows a request through another node; see Client.Via. Such an endpoint is read-only and returns no secrets.
	// Its Access also applies to that request.
	Relayed bool
	// InMemory is set if only an in-memory test server has the endpoint.
	InMemory bool
	// Selector is set if the endpoint shares its method and path with another one. It names the query parameter that selects this endpoint.
	Selector string
	// NegativeResult is set if the endpoint sends its normal response, instead of a line of text, with the status of this error code.
	NegativeResult Code
	// ContentType is set if the response is not a single JSON value. The Go type of the response is then []byte.
	ContentType string
	// Record is the type of each line, if the response has one JSON value per line.
	Record reflect.Type

	// The functions get and post fill in these fields.
	Method            string
	Request, Response reflect.Type // Request is nil if the request has no body, and []byte if the body is binary
}

// Pattern returns the method and the path, in the syntax of http.ServeMux.
func (r Route) Pattern() string { return r.Method + " " + r.Path }

// Param is a query parameter. The server hides undeclared parameters from the handler.
type Param struct {
	Name string
	Type ParamType
	Doc  string
}

// ParamType is the syntax of a query parameter.
type ParamType string

// The types of query parameters.
const (
	TextParam     ParamType = "text"
	TextsParam    ParamType = "text, repeatable"
	NumberParam   ParamType = "number"
	NumbersParam  ParamType = "number, repeatable"
	BoolParam     ParamType = "true or false"
	FlagParam     ParamType = "no value" // only the presence of the parameter matters
	TimeParam     ParamType = "time in RFC 3339"
	DurationParam ParamType = "duration, such as 30s"
)

// None is the request type of a POST without a body.
type None struct{}

// Get is an endpoint with the method GET. It changes nothing.
type Get[Response any] struct{ Route }

// Post is an endpoint with the method POST.
type Post[Request, Response any] struct{ Route }

func get[Response any](r Route) Get[Response] {
	r.Method, r.Response = http.MethodGet, reflect.TypeFor[Response]()
	return Get[Response]{r}
}

func post[Request, Response any](r Route) Post[Request, Response] {
	r.Method, r.Response = http.MethodPost, reflect.TypeFor[Response]()
	if request := reflect.TypeFor[Request](); request != reflect.TypeFor[None]() {
		r.Request = request
	}
	return Post[Request, Response]{r}
}

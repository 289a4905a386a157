package cmqhttp

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// API 3.0 is the management API of the current Tencent Cloud SDKs. It offers the operations of API
// 2.0 under other names. A request is translated to API 2.0 and executed as such, unless the action has its own handler:
//
//	headers or parameters ──► flat parameters ──► API 2.0 parameters ──► handler ──► {"Response":{…}}
//	                                         └──► api3Action.serve ──────────────┘

// api3Call is a request of API 3.0.
type api3Call struct {
	action  string
	version string
	client  string      // the name that the SDK or tool gives itself
	header  http.Header // nil if the signature is in the parameters
	result  any         // set by an action with its own handler
	refusal *api.Error
	failure *api3Error // an error that API 2.0 does not have
}

// fromTerraform reports whether the Terraform provider has sent the request.
func (c *api3Call) fromTerraform() bool {
	return strings.HasPrefix(strings.ToLower(c.client), "terraform")
}

// api3Type is the Content-Type of all API 3.0 responses. Clients look for errors only in responses of exactly this type.
const api3Type = "application/json"

// api3VersionPattern matches a version of API 3.0. One client of API 2.0 also sends a Version parameter, in another form.
var api3VersionPattern = regexp.MustCompile(`^\d{4}-\d\d-\d\d$`)

// detectApi3 sets c.api3 if the parameters belong to API 3.0.
func (c *call) detectApi3() {
	if version, given := auth.Find(c.params, "Version"); given && api3VersionPattern.Match(version) {
		action, _ := auth.Find(c.params, "Action")
		client, _ := auth.Find(c.params, "RequestClient")
		c.api3 = &api3Call{action: string(action), version: string(version), client: string(client)}
	}
}

// serveHeaderSigned serves a request whose signature is in its headers.
func (c *call) serveHeaderSigned() error {
	if err := c.server.port.Gate.Run(&c.Call, c.size(), c.readHeaderSigned); err != nil {
		return err
	}
	return c.serveApi3(c.params)
}

// readHeaderSigned verifies the signature, checks the quotas and then fills c.params.
func (c *call) readHeaderSigned() error {
	var refusal *api.Error
	c.Caller.Principal, refusal = c.server.port.Verifier.VerifyHeaders(&auth.HeaderRequest{
		Method: c.method, Host: c.host, Query: string(c.query), Header: c.api3.header.Get, Body: c.body, ForeignPage: c.foreignPage,
	})
	if refusal != nil {
		c.server.config.Audit.RecordAuthFailure(c.Caller.RemoteAddr, "", refusal)
		return refusal
	}
	err := c.Admit(c.size())
	if err != nil {
		return err
	}
	if len(c.query) > 0 {
		c.params, err = httpcall.ParseForm(c.params, c.query, "uri", c.server.config.Limits.Parameters)
		if err != nil {
			return err
		}
	}
	if mime := c.api3.header.Get("Content-Type"); strings.HasPrefix(mime, "application/x-www-form-urlencoded") && c.method == http.MethodPost {
		c.params, err = httpcall.ParseForm(c.params, c.body, "body", c.server.config.Limits.Parameters)
		if err != nil {
			return err
		}
	} else if len(bytes.TrimSpace(c.body)) > 0 {
		c.params, err = flatten(c.params, c.body, c.server.config.Limits.Parameters)
		if err != nil {
			return err
		}
	}
	return nil
}

// maxApi3Name limits the bytes of a flattened name in the JSON body of a request, and so also the nesting.
const maxApi3Name = 256

// countValues returns an upper bound for the number of values in a JSON text.
func countValues(text []byte) int {
	n, inString := 1, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case c == '\\':
			i++
		case !inString && (c == ',' || c == '[' || c == '{'):
			n++
		}
	}
	return n
}

// flatten appends the members of a JSON object as form parameters: list entries as Name.0, and members of objects as Name.Member.
func flatten(params []auth.Param, text []byte, limit int) ([]auth.Param, error) {
	if countValues(text) > 4*limit { // lists, objects and null are no parameters
		return params, api.ErrParameters
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var object map[string]any
	if err := decoder.Decode(&object); err != nil || decoder.More() {
		return params, api.ErrUnparsable("body")
	}
	var refusal error
	var add func(name string, value any)
	add = func(name string, value any) {
		if len(name) > maxApi3Name {
			refusal = api.ErrParameterKey(name)
			return
		}
		switch v := value.(type) {
		case map[string]any:
			for member, value := range v {
				add(name+"."+member, value)
			}
		case []any:
			for i, value := range v {
				add(name+"."+strconv.Itoa(i), value)
			}
		case string:
			params = append(params, auth.Param{Name: []byte(name), Value: []byte(v)})
		case json.Number:
			params = append(params, auth.Param{Name: []byte(name), Value: []byte(v)})
		case bool:
			params = append(params, auth.Param{Name: []byte(name), Value: strconv.AppendBool(nil, v)})
		}
	}
	for name, value := range object {
		add(name, value)
	}
	if len(params) > limit {
		return params, api.ErrParameters
	}
	return params, refusal
}

// commonParams are the parameters of every request that carries its signature in the parameters.
var commonParams = []string{"Action", "Version", "Region", "Timestamp", "Nonce", "RequestClient", "Language", "SecretId", "Signature", "SignatureMethod", "Token"}

// serveApi3 executes an action of API 3.0.
func (c *call) serveApi3(params []auth.Param) error {
	given := api3Params{}
	for _, p := range params {
		if name := string(p.Name); !slices.Contains(commonParams, name) {
			given[name] = string(p.Value)
		}
	}
	versions := api3Actions[c.api3.version]
	if versions == nil {
		return &api3Error{"NoSuchVersion", "the version " + c.api3.version + " is not supported; use 2019-03-04 (cmq) or 2020-02-17 (tdmq)"}
	}
	row, known := versions[c.api3.action]
	if !known {
		return &api3Error{"InvalidAction", "there is no action " + c.api3.action + " in version " + c.api3.version}
	}
	c.Action = row.action
	if row.serve != nil {
		ctx, cancel := context.WithTimeout(context.Background(), c.server.config.CallTimeout)
		defer cancel()
		result, err := row.serve(c, ctx, given)
		if err == nil {
			err = given.rejectUnknown()
		}
		c.api3.result = result
		return err
	}
	c.params = c.params[:0]
	if err := row.translate(c, given); err != nil {
		return err
	}
	if err := given.rejectUnknown(); err != nil {
		return err
	}
	auth.Sort(c.params)
	return c.run()
}

// api3Params holds the parameters that no handler has consumed yet.
type api3Params map[string]string

func (p api3Params) take(name string) (value string, given bool) {
	value, given = p[name]
	delete(p, name)
	return value, given
}

// takeList consumes a list parameter.
func (p api3Params) takeList(name string) (list []string) {
	for i := 0; ; i++ {
		value, given := p.take(name + "." + strconv.Itoa(i))
		if !given {
			return list
		}
		list = append(list, value)
	}
}

// ignoredParams matches the parameters for features that cmq does not have: size limits that are never reached. IsTagFilter only announces
// a filter.
var ignoredParams = regexp.MustCompile(`^(RetentionSizeInMB|IsTagFilter)(\.|$)`)

// rejectUnknown fails if a parameter has not been consumed. If there are several, it always reports the first in sorted order.
func (p api3Params) rejectUnknown() error {
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if !ignoredParams.MatchString(name) {
			return &api3Error{"UnknownParameter", "The parameter `" + name + "` is not recognized."}
		}
	}
	return nil
}

// api3Error is an error in the format of API 3.0.
type api3Error struct {
	Code    string
	Message string
}

func (e *api3Error) Error() string { return e.Code + ": " + e.Message }

// api3Codes maps the errors whose API 3.0 code cannot be derived from their API 2.0 code.
var api3Codes = map[*api.Error]string{
	api.ErrKeyUnknown:   "AuthFailure.SecretIdNotFound",
	api.ErrKeyDisabled:  "AuthFailure.SecretIdNotFound",
	api.ErrKeyExpired:   "AuthFailure.SecretIdNotFound",
	api.ErrTokenExpired: "AuthFailure.TokenFailure",
	api.ErrSignature:    "AuthFailure.SignatureFailure",
	api.ErrPermission:   "UnauthorizedOperation",

	api.ErrThrottled:      "RequestLimitExceeded",
	api.ErrFrequency:      "RequestLimitExceeded",
	api.ErrTryAnotherNode: "ResourceUnavailable", // SDKs retry requests that fail with this code
	api.ErrSiteDown:       "ResourceUnavailable",
	api.ErrQueueNameBusy:  "ResourceUnavailable",
	api.ErrDiskFull:       "ResourceUnavailable",
	api.ErrMemoryFull:     "ResourceUnavailable",
	api.ErrUpgradePending: "ResourceUnavailable",

	api.ErrSubscriptionNotExist: "ResourceNotFound",
	api.ErrDeadLetterNotExist:   "ResourceNotFound",
	api.ErrSubscriptionExists:   "ResourceInUse",
	api.ErrTopicInUse:           "ResourceInUse",
	api.ErrDeadLetterInUse:      "ResourceInUse",
}

// api3Code returns the API 3.0 code of an API 2.0 error.
func api3Code(e *api.Error) string {
	if e.Unavailable() {
		e = api.ErrTryAnotherNode
	}
	for form, code := range api3Codes {
		if e.Equal(form) {
			return code
		}
	}
	switch e.Code {
	case 4440:
		return "ResourceNotFound"
	case 4460:
		return "ResourceInUse"
	case 4410, 4450, 4500:
		return "LimitExceeded"
	case 6000:
		return "InternalError"
	}
	if e.Module == api.ErrThrottled.Module {
		return "RequestLimitExceeded"
	}
	if e.Module == api.ErrParameterMissing("").Module {
		return "MissingParameter"
	}
	return "InvalidParameterValue"
}

// response builds the JSON response from the outcome of the call.
func (r *api3Call) response(c *call) []byte {
	response := map[string]any{}
	switch {
	case r.failure != nil:
		response["Error"] = r.failure
	case r.refusal != nil:
		response["Error"] = api3Error{api3Code(r.refusal), r.refusal.Error()}
	case r.result != nil:
		data, _ := json.Marshal(r.result) // cannot fail: the result has only strings and numbers
		_ = json.Unmarshal(data, &response)
	default:
		var old map[string]any
		decoder := json.NewDecoder(bytes.NewReader(append(c.out, '}')))
		decoder.UseNumber()
		_ = decoder.Decode(&old) // cannot fail: this server wrote the JSON
		for _, name := range []string{"queueId", "topicId", "subscriptionId", "msgId"} {
			if value, given := old[name]; given {
				response[strings.ToUpper(name[:1])+name[1:]] = value
			}
		}
		if _, sent := old["msgId"]; sent {
			response["Result"] = true
		}
	}
	response["RequestId"] = strconv.FormatUint(c.ID, 10)
	answer, _ := json.Marshal(map[string]any{"Response": response})
	return answer
}

// recordFailure stores err in r.failure if err has a specific API 3.0 form, and reports whether it has.
func (r *api3Call) recordFailure(err error, request uint64) bool {
	if denied, ok := errors.AsType[*frontend.Denied](err); ok {
		err = r.denied(denied, request)
	}
	if tooLarge, ok := errors.AsType[*api.SizeError](err); ok {
		err = &api3Error{api3Code(api.ErrMsgSize), tooLarge.Error()}
	}
	return errors.As(err, &r.failure)
}

// denied formats a permission error for API 3.0. Client programs parse its first two lines.
func (r *api3Call) denied(d *frontend.Denied, request uint64) error {
	service, kind := "tdmq", "queue"
	if r.version == "2019-03-04" {
		service = "cmq"
	}
	switch {
	case d.Kind == policy.Subscription && strings.Contains(d.Name, "/"):
		kind = "subscription"
	case d.Kind != policy.Queue:
		kind = "topic"
	}
	return &api3Error{"UnauthorizedOperation", fmt.Sprintf("[request id:%d]you are not authorized to perform operation (%s:%s)\nresource (qcs::tdmq::uin/%s:%s/%s) has no permission\n%s",
		request, service, r.action, d.Principal.Account(), kind, d.Name, d.Error())}
}

// api3Action describes how an action of API 3.0 is executed: either translate converts it to the API 2.0 action, or serve handles
// it. In both cases the caller needs the permission for the API 2.0 action. A serve function that changes anything must refuse
// unknown parameters first: see translateAll.
type api3Action struct {
	action    frontend.Action
	translate func(c *call, given api3Params) error
	serve     func(c *call, ctx context.Context, given api3Params) (any, error)
}

package server

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// decodeRequest decodes the body of a POST into request. strict is adminapi.Route.Strict.
func decodeRequest(body []byte, request any, strict bool) error {
	switch request := request.(type) {
	case *adminapi.None:
		return nil
	case *adminapi.Empty:
		if len(body) == 0 {
			return nil
		}
	case *[]byte:
		*request = body
		return nil
	}
	target := request
	if strict {
		target = new(json.RawMessage) // checks only the syntax; a Decoder would ignore text after the first value
	}
	if err := json.Unmarshal(body, target); err != nil {
		return adminapi.Errorf(adminapi.CodeInvalidRequest, "the request cannot be read: %v", err)
	}
	if !strict {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(request); err != nil {
		return adminapi.Errorf(adminapi.CodeInvalidRequest, "the request cannot be read: %s", describeJSONError(err))
	}
	return nil
}

// describeJSONError says what is wrong with a request, without using the names of Go types.
func describeJSONError(err error) string {
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return strings.TrimPrefix(err.Error(), "json: ")
	}
	if wrong.Field == "" {
		return "the body must be a JSON object"
	}
	wanted := map[reflect.Kind]string{reflect.String: "a string", reflect.Bool: "true or false", reflect.Slice: "a list",
		reflect.Struct: "an object"}[wrong.Type.Kind()]
	if first, _, _ := strings.Cut(wrong.Field, "."); strings.EqualFold(first, "from") {
		wanted = `the value "next" of the previous page`
	}
	return fmt.Sprintf("%q has a JSON %s where %s is expected", wrong.Field, wrong.Value, cmp.Or(wanted, "a whole number"))
}

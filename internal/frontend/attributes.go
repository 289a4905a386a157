package frontend

import (
	"slices"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
)

// Attribute is the JSON form of an attribute of an SQS or SNS message.
type Attribute struct {
	Name   string `json:"name"`
	Type   string `json:"type"`
	Text   string `json:"value,omitempty"`
	Binary []byte `json:"valueBase64,omitempty"`
}

// TypedAttributes returns all attributes in a message's stored headers. It returns nil if api.HeaderMap shows all of them, and all have the
// type String.
func TypedAttributes(stored []byte) (list []Attribute) {
	typed := api.DecodeAttributes(stored).Typed
	if !slices.ContainsFunc(typed, func(a api.TypedAttribute) bool { return a.Type != "String" }) && len(typed) <= len(api.HeaderMap(stored)) {
		return nil
	}
	for _, a := range typed {
		if a.IsBinary() || !utf8.Valid(a.Value) {
			list = append(list, Attribute{Name: a.Name, Type: a.Type, Binary: a.Value})
		} else {
			list = append(list, Attribute{Name: a.Name, Type: a.Type, Text: string(a.Value)})
		}
	}
	return list
}

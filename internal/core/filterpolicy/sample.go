package filterpolicy

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api"
)

// maxSampleAttributes is the size of the largest message that an SNS client can publish.
const maxSampleAttributes = 256 << 10

// SampleMessage returns a message on which a user wants to test a policy. attributes is empty, or a JSON object in which a string
// stands for an attribute of type String, a number for Number, and an array for String.Array. The message has a Budget of its own.
func SampleMessage(attributes, body []byte) (*Message, *api.Error) {
	budget := NewBudget()
	if len(attributes) == 0 {
		return NewMessage(api.PackedAttributes{}, body, budget), nil
	}
	if len(attributes) > maxSampleAttributes {
		return nil, sampleError("it is larger than 256 KiB")
	}
	object, err := parseJSON(attributes, NewBudget())
	if err != nil || object.kind != kindObject {
		return nil, sampleError("it is not a JSON object")
	}
	types := map[kind]string{kindString: "String", kindNumber: "Number", kindArray: "String.Array"}
	var sample api.MessageAttributes
	for _, member := range distinctMembers(&object) {
		if types[member.kind] == "" {
			return nil, sampleError(fmt.Sprintf("%q is not a string, a number or an array", shorten(member.key)))
		}
		sample.Typed = append(sample.Typed, api.TypedAttribute{Name: member.key, Type: types[member.kind], Value: []byte(member.text)})
	}
	return NewMessage(sample.Pack(), body, budget), nil
}

func sampleError(why string) *api.Error {
	return api.ErrParameterType("msgAttributes").Because("%s", why)
}

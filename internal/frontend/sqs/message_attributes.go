package sqs

import (
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// messageAttributes are the attributes of one message by name.
type messageAttributes map[string]awscall.AttributeValue

const maxAttributes = 10

var attributeRules = awscall.AttributeRules{Invalid: invalidParameter}

// check validates the attributes that the sender has named.
func (all messageAttributes) check() error {
	if len(all) > maxAttributes {
		return invalidParameter.With("The message has %d attributes. At most %d are allowed.", len(all), maxAttributes)
	}
	for _, name := range awscall.AttributeNames(all) {
		if name == encodingAttribute {
			return invalidParameter.With("The message attribute name %s is reserved.", name)
		}
		if err := attributeRules.Check(name, all[name]); err != nil {
			return err
		}
	}
	return nil
}

// traceAttribute is the only system attribute that a sender can set.
const traceAttribute = "AWSTraceHeader"

// checkSystem validates the system attributes of a send.
func (all messageAttributes) checkSystem() error {
	for _, name := range awscall.AttributeNames(all) {
		if value := all[name]; name != traceAttribute || value.DataType != "String" || len(value.StringValue) > awscall.MaxTraceHeader {
			return invalidParameter.With("The only message system attribute is %s, of the type String and with at most %d bytes.", traceAttribute, awscall.MaxTraceHeader)
		}
		if err := attributeRules.Check(name, all[name]); err != nil {
			return err
		}
	}
	return nil
}

// asHeaders converts valid attributes to ordinary headers, which are all that a cluster below api.FeatureSQS can store.
func (all messageAttributes) asHeaders() ([]byte, error) {
	headers := make(map[string]string, len(all))
	for _, name := range awscall.AttributeNames(all) {
		if dataType := all[name].DataType; dataType != "String" {
			return nil, needsUpgrade("message attributes of the type %s", awswire.Quote(dataType))
		}
		headers[name] = string(all[name].StringValue)
	}
	stored, refusal := frontend.ReadHeaderMap(headers)
	if refusal != nil {
		return nil, needsUpgrade("message attributes that are not valid as headers of cmq")
	}
	return stored, nil
}

// attributesOfHeaders converts the headers that a CMQ client has sent.
func attributesOfHeaders(headers []byte) (list []api.TypedAttribute) {
	for name, value := range api.HeaderMap(headers) {
		switch {
		case value == "" || name == encodingAttribute: // SQS has no empty attributes, and SDKs cannot compute their digest
		case awswire.ValidText(value):
			list = append(list, api.TypedAttribute{Name: name, Type: "String", Value: []byte(value)})
		default:
			list = append(list, api.TypedAttribute{Name: name, Type: "Binary", Value: []byte(value)})
		}
	}
	return list
}

// selectAttributes returns the attributes that match one of the patterns of a receive, or nil.
func selectAttributes(list []api.TypedAttribute, patterns []string) (selected messageAttributes) {
	for _, a := range list {
		matches := func(pattern string) bool {
			prefix, wildcard := strings.CutSuffix(pattern, ".*")
			return pattern == a.Name || pattern == "All" || pattern == "*" || wildcard && strings.HasPrefix(a.Name, prefix)
		}
		if !slices.ContainsFunc(patterns, matches) {
			continue
		}
		if selected == nil {
			selected = make(messageAttributes)
		}
		if a.IsBinary() {
			selected[a.Name] = awscall.AttributeValue{DataType: a.Type, BinaryValue: a.Value}
		} else {
			selected[a.Name] = awscall.AttributeValue{DataType: a.Type, StringValue: awswire.Text(a.Value)}
		}
	}
	return selected
}

func md5Hex(data []byte) string {
	sum := md5.Sum(data)
	return hex.EncodeToString(sum[:])
}

// digest returns the MD5 digest that SDKs compute from the attributes, or "" if there are none.
func (all messageAttributes) digest() string {
	if len(all) == 0 {
		return ""
	}
	var data []byte
	add := func(text string) { data = append(binary.BigEndian.AppendUint32(data, uint32(len(text))), text...) }
	for _, name := range awscall.AttributeNames(all) {
		value := all[name]
		add(name)
		add(value.DataType)
		if len(value.BinaryValue) > 0 {
			data = append(data, 2)
			add(string(value.BinaryValue))
		} else {
			data = append(data, 1)
			add(string(value.StringValue))
		}
	}
	return md5Hex(data)
}

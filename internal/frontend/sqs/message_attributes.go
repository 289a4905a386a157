package sqs

import (
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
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
		if value := all[name]; name != traceAttribute || value.DataType != "String" || len(value.StringValue) > api.MaxTraceHeader {
			return invalidParameter.With("The only message system attribute is %s, of the type String and with at most %d bytes.", traceAttribute, api.MaxTraceHeader)
		}
		if err := attributeRules.Check(name, all[name]); err != nil {
			return err
		}
	}
	return nil
}

// selectAttributes returns the attributes that match one of the patterns of a receive, or nil.
func selectAttributes(list []api.TypedAttribute, patterns []string) (selected messageAttributes) {
	for _, a := range list {
		matches := func(pattern string) bool {
			prefix, wildcard := strings.CutSuffix(pattern, ".*")
			return pattern == a.Name || pattern == "All" || pattern == "*" || wildcard && strings.HasPrefix(a.Name, prefix)
		}
		// SQS has no empty attributes, and SDKs cannot compute their digest. Only CMQ clients can send them, and the texts that SQS forbids.
		if len(a.Value) == 0 || a.Name == encodingAttribute || !slices.ContainsFunc(patterns, matches) {
			continue
		}
		if selected == nil {
			selected = make(messageAttributes)
		}
		if !a.IsBinary() && !awswire.ValidText(a.Value) {
			a.Type = "Binary"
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

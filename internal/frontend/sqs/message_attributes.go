package sqs

import (
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// attributeValue is the typed value of a message attribute.
type attributeValue struct {
	StringValue awswire.Text `json:",omitempty"`
	BinaryValue []byte       `json:",omitempty"`
	DataType    string
}

// messageAttributes are the attributes of one message by name.
type messageAttributes map[string]attributeValue

// Limits of SQS.
const (
	maxAttributes    = 10
	maxAttributeName = 256 // also of a data type
	maxNumberDigits  = 38
)

// size returns the number of bytes that the attributes add to the size of a message.
func (all messageAttributes) size() (n int) {
	for name, value := range all {
		n += len(name) + len(value.DataType) + len(value.StringValue) + len(value.BinaryValue)
	}
	return n
}

// check validates the attributes that the sender has named.
func (all messageAttributes) check() error {
	if len(all) > maxAttributes {
		return invalidParameter.with("The message has %d attributes. At most %d are allowed.", len(all), maxAttributes)
	}
	for _, name := range all.names() {
		if name == encodingAttribute {
			return invalidParameter.with("The message attribute name %s is reserved.", name)
		}
		if err := checkAttribute(name, all[name]); err != nil {
			return err
		}
	}
	return nil
}

// traceAttribute is the only system attribute that a sender can set. It does not count toward the size of the message, so cmq limits
// it separately.
const (
	traceAttribute = "AWSTraceHeader"
	maxTraceHeader = 4 << 10
)

// checkSystem validates the system attributes of a send.
func (all messageAttributes) checkSystem() error {
	for _, name := range all.names() {
		if value := all[name]; name != traceAttribute || value.DataType != "String" || len(value.StringValue) > maxTraceHeader {
			return invalidParameter.with("The only message system attribute is %s, of the type String and with at most %d bytes.", traceAttribute, maxTraceHeader)
		}
		if err := checkAttribute(name, all[name]); err != nil {
			return err
		}
	}
	return nil
}

// names returns the names in ascending order.
func (all messageAttributes) names() []string {
	if len(all) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(all))
}

// typed converts valid attributes to their stored form.
func (all messageAttributes) typed() (list []api.TypedAttribute) {
	for _, name := range all.names() {
		a := api.TypedAttribute{Name: name, Type: all[name].DataType, Value: all[name].BinaryValue}
		if !a.IsBinary() {
			a.Value = []byte(all[name].StringValue)
		}
		list = append(list, a)
	}
	return list
}

// asHeaders converts valid attributes to ordinary headers, which are all that a cluster below api.FeatureSQS can store.
func (all messageAttributes) asHeaders() ([]byte, error) {
	headers := make(map[string]string, len(all))
	for _, name := range all.names() {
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

// checkAttribute applies the rules of SQS.
func checkAttribute(name string, value attributeValue) error {
	baseType, label, labelled := strings.Cut(value.DataType, ".")
	quoted := awswire.Quote(name)
	switch {
	case !validAttributeName(name):
		return invalidParameter.with("The message attribute name %s is invalid. A name has up to %d letters, digits, hyphens, underscores and periods. "+
			"It must not begin or end with a period, have two periods in a row, or begin with AWS. or Amazon.", quoted, maxAttributeName)
	case baseType != "String" && baseType != "Number" && baseType != "Binary", labelled && label == "",
		utf8.RuneCountInString(value.DataType) > maxAttributeName, !awswire.ValidText(label):
		return invalidParameter.with("The DataType of the message attribute %s must be String, Number or Binary, optionally followed by a period and a label.", quoted)
	case baseType == "Binary" && (len(value.BinaryValue) == 0 || value.StringValue != ""):
		return invalidParameter.with("The message attribute %s must have a non-empty BinaryValue, and no other value.", quoted)
	case baseType != "Binary" && (value.StringValue == "" || len(value.BinaryValue) > 0):
		return invalidParameter.with("The message attribute %s must have a non-empty StringValue, and no other value.", quoted)
	case !awswire.ValidText(value.StringValue):
		return invalidParameter.with("The value of the message attribute %s has a character that is not allowed. %s", quoted, allowedCharacters)
	case baseType == "Number" && !validNumber(string(value.StringValue)):
		return invalidParameter.with("The value of the message attribute %s must be a number with at most %d digits, between 1e-128 and 1e126 or 0.", quoted, maxNumberDigits)
	}
	return nil
}

var numberSyntax = regexp.MustCompile(`^[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][+-]?[0-9]{1,4})?$`)

func validNumber(text string) bool {
	parts := numberSyntax.FindStringSubmatch(text)
	if parts == nil {
		return false
	}
	digits := len(strings.Trim(strings.Replace(parts[1], ".", "", 1), "0"))
	value, _ := strconv.ParseFloat(text, 64) // an overflow gives infinity, and an underflow 0
	return digits == 0 || digits <= maxNumberDigits && math.Abs(value) >= 1e-128 && math.Abs(value) <= 1e126
}

const allowedCharacters = "The allowed characters are U+9, U+A, U+D, U+20 to U+D7FF, U+E000 to U+FFFD and U+10000 to U+10FFFF."

func validAttributeName(name string) bool {
	lower := strings.ToLower(name)
	if utf8.RuneCountInString(name) > maxAttributeName || strings.HasPrefix(lower, "aws.") || strings.HasPrefix(lower, "amazon.") {
		return false
	}
	for part := range strings.SplitSeq(name, ".") {
		if part == "" || strings.ContainsFunc(part, func(r rune) bool { return r != '-' && r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
			return false
		}
	}
	return true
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
			selected[a.Name] = attributeValue{DataType: a.Type, BinaryValue: a.Value}
		} else {
			selected[a.Name] = attributeValue{DataType: a.Type, StringValue: awswire.Text(a.Value)}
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
	for _, name := range all.names() {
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

package awscall

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// AttributeValue is the typed value of a message attribute.
type AttributeValue struct {
	StringValue awswire.Text `json:",omitempty"`
	BinaryValue []byte       `json:",omitempty"`
	DataType    string
}

// Limits of message attributes.
const (
	maxAttributeName = 256 // also of a data type
	maxNumberDigits  = 38
)

// AttributeSize returns the number of bytes that the attributes add to the size of a message.
func AttributeSize(all map[string]AttributeValue) (n int) {
	for name, value := range all {
		n += len(name) + len(value.DataType) + len(value.StringValue) + len(value.BinaryValue)
	}
	return n
}

// AttributeNames returns the names in ascending order.
func AttributeNames(all map[string]AttributeValue) []string {
	if len(all) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(all))
}

// TypedAttributes converts valid attributes to their stored form.
func TypedAttributes(all map[string]AttributeValue) (list []api.TypedAttribute) {
	for _, name := range AttributeNames(all) {
		a := api.TypedAttribute{Name: name, Type: all[name].DataType, Value: all[name].BinaryValue}
		if !a.IsBinary() {
			a.Value = []byte(all[name].StringValue)
		}
		list = append(list, a)
	}
	return list
}

// AttributeRules are the rules for message attributes that differ between services.
type AttributeRules struct {
	Invalid *ErrorType
	// OwnPrefix begins the names that the service defines itself, and that are therefore valid although they begin with "AWS.". It may
	// be empty.
	OwnPrefix string
}

// Check validates one attribute.
func (r *AttributeRules) Check(name string, value AttributeValue) error {
	baseType, label, labelled := strings.Cut(value.DataType, ".")
	quoted := awswire.Quote(name)
	switch {
	case !validAttributeName(strings.TrimPrefix(name, r.OwnPrefix)):
		return r.Invalid.With("The message attribute name %s is invalid. A name has up to %d letters, digits, hyphens, underscores and periods. "+
			"It must not begin or end with a period, have two periods in a row, or begin with AWS. or Amazon.", quoted, maxAttributeName)
	case baseType != "String" && baseType != "Number" && baseType != "Binary", labelled && label == "",
		utf8.RuneCountInString(value.DataType) > maxAttributeName, !awswire.ValidText(label):
		return r.Invalid.With("The DataType of the message attribute %s must be String, Number or Binary, optionally followed by a period and a label.", quoted)
	case baseType == "Binary" && (len(value.BinaryValue) == 0 || value.StringValue != ""):
		return r.Invalid.With("The message attribute %s must have a non-empty BinaryValue, and no other value.", quoted)
	case baseType != "Binary" && (value.StringValue == "" || len(value.BinaryValue) > 0):
		return r.Invalid.With("The message attribute %s must have a non-empty StringValue, and no other value.", quoted)
	case !awswire.ValidText(value.StringValue):
		return r.Invalid.With("The value of the message attribute %s has a character that is not allowed. %s", quoted, AllowedCharacters)
	case baseType == "Number" && !validNumber(string(value.StringValue)):
		return r.Invalid.With("The value of the message attribute %s must be a number with at most %d digits, between 1e-128 and 1e126 or 0.", quoted, maxNumberDigits)
	}
	return nil
}

// validNumber checks the syntax and the range of a number, which may be long: leading and trailing zeros are not limited.
func validNumber(text string) bool {
	mantissa, exponent := cutSign(text), "0"
	if i := strings.IndexAny(mantissa, "eE"); i >= 0 {
		mantissa, exponent = mantissa[:i], cutSign(mantissa[i+1:])
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	if len(whole)+len(fraction) == 0 || !onlyDigits(whole) || !onlyDigits(fraction) || exponent == "" || len(exponent) > 4 || !onlyDigits(exponent) {
		return false
	}
	significant := strings.Trim(mantissa, "0.")
	digits := len(significant) - strings.Count(significant, ".")
	if digits == 0 || digits > maxNumberDigits {
		return digits == 0
	}
	value, _ := strconv.ParseFloat(text, 64) // an overflow gives infinity, and an underflow 0
	return math.Abs(value) >= 1e-128 && math.Abs(value) <= 1e126
}

func cutSign(text string) string {
	if text != "" && (text[0] == '+' || text[0] == '-') {
		return text[1:]
	}
	return text
}

func onlyDigits(text string) bool { return strings.TrimLeft(text, "0123456789") == "" }

// AllowedCharacters explains awswire.ValidText in error messages.
const AllowedCharacters = "The allowed characters are U+9, U+A, U+D, U+20 to U+D7FF, U+E000 to U+FFFD and U+10000 to U+10FFFF."

func validAttributeName(name string) bool {
	if utf8.RuneCountInString(name) > maxAttributeName {
		return false
	}
	if lower := strings.ToLower(name); strings.HasPrefix(lower, "aws.") || strings.HasPrefix(lower, "amazon.") {
		return false
	}
	for part := range strings.SplitSeq(name, ".") {
		if part == "" || strings.ContainsFunc(part, func(r rune) bool { return r != '-' && r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
			return false
		}
	}
	return true
}

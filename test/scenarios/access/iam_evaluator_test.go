package access

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
)

// iamPolicy evaluates a policy by IAM's rules. It shares no code with the converter or with cmq's policies.
type iamPolicy struct {
	Statement []struct {
		Effect                                   string
		Action, NotAction, Resource, NotResource iamList
		Condition                                map[string]map[string]iamList
	}
}

// iamList is a string or a list of strings.
type iamList []string

func (l *iamList) UnmarshalJSON(data []byte) error {
	if data[0] != '[' {
		data = []byte("[" + string(data) + "]")
	}
	return json.Unmarshal(data, (*[]string)(l))
}

func iamMatch(pattern, text string) bool {
	switch {
	case pattern == "":
		return text == ""
	case pattern[0] == '*':
		return iamMatch(pattern[1:], text) || (text != "" && iamMatch(pattern, text[1:]))
	}
	return text != "" && (pattern[0] == '?' || pattern[0] == text[0]) && iamMatch(pattern[1:], text[1:])
}

// allows takes the condition keys of the request in lower case.
func (p *iamPolicy) allows(action, arn string, keys map[string]string) (allowed bool) {
	isAction := func(pattern string) bool { return iamMatch(strings.ToLower(pattern), strings.ToLower(action)) }
	isResource := func(pattern string) bool { return iamMatch(pattern, arn) }
	for _, s := range p.Statement {
		applies := slices.ContainsFunc(slices.Concat(s.Action, s.NotAction), isAction) == (s.NotAction == nil) &&
			slices.ContainsFunc(slices.Concat(s.Resource, s.NotResource), isResource) == (s.NotResource == nil)
		for operator, tests := range s.Condition {
			for key, values := range tests {
				applies = applies && iamHolds(operator, keys[strings.ToLower(key)], values)
			}
		}
		if applies && s.Effect == "Deny" {
			return false
		}
		allowed = allowed || applies
	}
	return allowed
}

func iamHolds(operator, actual string, values []string) bool {
	if strings.Contains(operator, "Not") {
		return !iamHolds(strings.Replace(operator, "Not", "", 1), actual, values)
	}
	return slices.ContainsFunc(values, func(value string) bool {
		switch operator {
		case "StringEquals":
			return actual == value
		case "DateLessThan":
			return actual < value // both are in UTC
		case "IpAddress":
			return netip.MustParsePrefix(value).Contains(netip.MustParseAddr(actual))
		}
		panic("the evaluator lacks the operator " + operator)
	})
}

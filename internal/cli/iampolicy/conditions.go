package iampolicy

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// comparison is one condition of a statement in cmq's format.
type comparison struct {
	operator, key string
	values        []string
}

const (
	resourceTag = "qcs:resource_tag"
	requestTag  = "qcs:request_tag"
	ifExists    = "_if_exist"
)

func (c comparison) testsTags() bool { return c.key == resourceTag || c.key == requestTag }

// needsTag reports whether the comparison fails for a request without tags.
func (c comparison) needsTag() bool { return c.testsTags() && !strings.HasSuffix(c.operator, ifExists) }

var (
	addressOperators = map[string]string{"IpAddress": "ip_equal", "NotIpAddress": "ip_not_equal"}
	dateOperators    = map[string]string{
		"DateEquals": "date_equal", "DateNotEquals": "date_not_equal",
		"DateLessThan": "date_less_than", "DateLessThanEquals": "date_less_than_equal",
		"DateGreaterThan": "date_greater_than", "DateGreaterThanEquals": "date_greater_than_equal",
	}

	// IAM ignores the case of a tag's key, but not of its value, whereas cmq compares both as one text. So case is ignored
	// where a match takes access away. IAM's negated operators hold if the tag is missing.
	allowTagOperators = map[string]string{
		"StringEquals": "string_equal", "StringEqualsIgnoreCase": "string_equal_ignore_case", "StringLike": "string_like",
		"StringNotEquals":           "string_not_equal_ignore_case" + ifExists,
		"StringNotEqualsIgnoreCase": "string_not_equal_ignore_case" + ifExists,
	}
	denyTagOperators = map[string]string{
		"StringEquals": "string_equal_ignore_case", "StringEqualsIgnoreCase": "string_equal_ignore_case",
		"StringNotEquals": "string_not_equal" + ifExists, "StringNotLike": "string_not_like" + ifExists,
		"StringNotEqualsIgnoreCase": "string_not_equal_ignore_case" + ifExists,
	}
)

// comparisons converts the statement's conditions.
func (s *statement) comparisons() (all []comparison, _ error) {
	if s.condition == nil {
		return nil, nil
	}
	operators, err := members(s.condition, "Condition")
	if err != nil {
		return nil, err
	}
	for _, operator := range operators {
		keys, err := members(operator.value, operator.name)
		if err != nil {
			return nil, err
		}
		if len(keys) == 0 {
			return nil, fmt.Errorf("the condition %s has no key", operator.name)
		}
		for _, key := range keys {
			values, err := texts(key.value, key.name)
			if err != nil {
				return nil, err
			}
			c, err := convertCondition(operator.name, key.name, values, s.deny)
			if err != nil {
				return nil, fmt.Errorf("the condition %s on %s cannot be converted: %w", operator.name, key.name, err)
			}
			all, err = addComparison(all, c)
			if err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// addComparison appends c. JSON has room for each operator and key once, so a second use spells out the default prefix.
func addComparison(all []comparison, c comparison) ([]comparison, error) {
	prefix := "for_any_value:"
	if strings.Contains(c.operator, "_not_") {
		prefix = "for_all_value:"
	}
	for _, operator := range []string{c.operator, prefix + c.operator} {
		if !slices.ContainsFunc(all, func(o comparison) bool { return o.operator == operator && o.key == c.key }) {
			return append(all, comparison{operator, c.key, c.values}), nil
		}
	}
	return nil, errors.New("a statement of cmq can compare at most 2 tags with the same operator; use fewer tags")
}

func convertCondition(operator, key string, values []string, deny bool) (c comparison, err error) {
	if i := slices.IndexFunc(values, func(v string) bool { return strings.Contains(v, "${") }); i >= 0 {
		return c, errVariable(values[i])
	}
	family, tag, _ := strings.Cut(key, "/")
	switch {
	case strings.EqualFold(key, "aws:SourceIp"):
		operator, err = lookUp(addressOperators, strings.TrimSuffix(operator, "IfExists"))
		if deny {
			operator += ifExists // an unknown address is denied
		}
		return comparison{operator, "qcs:ip", values}, err
	case strings.EqualFold(key, "aws:CurrentTime"), strings.EqualFold(key, "aws:EpochTime"):
		for i, v := range values {
			if seconds, err := strconv.ParseInt(v, 10, 64); err == nil && len(v) > len("20060102") { // not a year or a date
				values[i] = time.Unix(seconds, 0).UTC().Format(time.RFC3339)
			}
		}
		operator, err = lookUp(dateOperators, strings.TrimSuffix(operator, "IfExists"))
		return comparison{operator, "qcs:current_time", values}, err
	case strings.EqualFold(family, "aws:ResourceTag"):
		return compareTag(operator, resourceTag, tag, values, deny)
	case strings.EqualFold(family, "aws:RequestTag"):
		return compareTag(operator, requestTag, tag, values, deny)
	case strings.EqualFold(key, "aws:SecureTransport"):
		return c, errors.New("require TLS with the setting tls.required instead")
	}
	return c, errors.New("cmq can test only aws:SourceIp, aws:CurrentTime, aws:ResourceTag/KEY and aws:RequestTag/KEY")
}

func compareTag(operator, key, tag string, values []string, deny bool) (comparison, error) {
	if tag == "" || strings.ContainsAny(tag, "&*?$") || strings.ContainsAny(strings.Join(values, ""), "&?") {
		return comparison{}, errors.New("the tag needs a key without &, *, ? and $, and values without & and ?")
	}
	table := allowTagOperators
	if deny {
		table = denyTagOperators
	}
	operator, err := lookUp(table, operator)
	return comparison{operator, key, prefixed(tag+"&", values)}, err
}

func lookUp(operators map[string]string, name string) (string, error) {
	if operators[name] == "" {
		return "", fmt.Errorf("use one of %s", strings.Join(slices.Sorted(maps.Keys(operators)), ", "))
	}
	return operators[name], nil
}

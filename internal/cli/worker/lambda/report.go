package lambda

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const reportMember = "batchItemFailures"

// FailedItems reads a handler's response to an SQS event with the given message ids, and returns the ids that have failed:
//
//	{"batchItemFailures": [{"itemIdentifier": "ID"}]}
//
// An error means that the response is malformed, so that the whole batch has failed. A response without a report is a success, as on
// Lambda. But Lambda also deletes the batch after an attempt at a report that it does not recognize: a misspelled member, a report that
// is encoded twice, or the bare list. These are errors here, unless they list no failure.
func FailedItems(response []byte, ids []string) (failed map[string]bool, _ error) {
	if len(bytes.TrimSpace(response)) == 0 {
		return nil, nil
	}
	var value any
	decoder := json.NewDecoder(bytes.NewReader(response))
	decoder.UseNumber()
	if !json.Valid(response) || decoder.Decode(&value) != nil {
		if isBrokenReport(string(response), ids) {
			return nil, fmt.Errorf("it mentions %s, but is not JSON", reportMember)
		}
		return nil, nil
	}
	switch value := value.(type) {
	case map[string]any:
		for name, list := range value {
			if name != reportMember && isMisspelledReport(name, list, ids) {
				return nil, fmt.Errorf("its member %q must be spelled %s", name, reportMember)
			}
		}
		return readList(value[reportMember], ids)
	case string:
		inner, err := FailedItems([]byte(value), ids)
		if len(inner) > 0 || err != nil && strings.Contains(value, reportMember) {
			return nil, errors.New("it is a string that contains the report; return the object itself")
		}
	case []any:
		if inner, _ := readList(value, ids); len(inner) > 0 {
			return nil, fmt.Errorf("it is a list; return it as the member %s of an object", reportMember)
		}
	}
	return nil, nil
}

func mentionsReport(text string) bool {
	return strings.Contains(strings.ToLower(strings.ReplaceAll(text, "_", "")), "batchitemfail")
}

func mentionsAny(text string, ids []string) bool {
	return slices.ContainsFunc(ids, func(id string) bool { return strings.Contains(text, id) })
}

// isBrokenReport reports whether a text that is not JSON is a report that was cut off, or printed in another notation.
func isBrokenReport(text string, ids []string) bool {
	return mentionsReport(text) && (strings.Contains(text, `"`+reportMember+`"`) || mentionsAny(text, ids))
}

// isMisspelledReport reports whether a member lists failed messages, unlike a count or other results of the handler.
func isMisspelledReport(name string, value any, ids []string) bool {
	list, _ := value.([]any)
	if mentionsReport(name) {
		return len(list) > 0 || mentionsAny(fmt.Sprint(value), ids)
	}
	name = strings.ToLower(strings.ReplaceAll(name, "_", ""))
	if !strings.HasPrefix(name, "batchitem") || strings.Contains(name, "succe") {
		return false
	}
	failed, _ := readList(list, ids)
	return len(failed) > 0 || (len(list) > 0 && strings.Contains(name, "fail"))
}

func isEmptyList(value any) bool {
	list, isList := value.([]any)
	return value == nil || isList && len(list) == 0
}

func readList(value any, ids []string) (failed map[string]bool, _ error) {
	if isEmptyList(value) {
		return nil, nil
	}
	list, isList := value.([]any)
	if !isList {
		return nil, fmt.Errorf("%s is not a list", reportMember)
	}
	inBatch := make(map[string]bool, len(ids))
	for _, id := range ids {
		inBatch[id] = true
	}
	failed = make(map[string]bool, len(list))
	for i, item := range list {
		members, _ := item.(map[string]any)
		id, _ := members["itemIdentifier"].(string)
		if id == "" {
			return nil, fmt.Errorf("item %d of %s has no itemIdentifier", i+1, reportMember)
		}
		if !inBatch[id] {
			return nil, fmt.Errorf("the itemIdentifier %q is not the messageId of a message in the batch", id)
		}
		failed[id] = true
	}
	return failed, nil
}

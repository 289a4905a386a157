package lambda

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// Filters are the patterns of Lambda's event filters. They apply to a record; see filterpolicy.ParseEventPattern.
type Filters []*filterpolicy.Policy

// recordMembers are the members of an sqsRecord that a pattern can begin with.
var recordMembers = []string{
	"body", "attributes", "messageAttributes", "messageId", "receiptHandle", "md5OfBody", "md5OfMessageAttributes", "eventSource",
	"eventSourceARN", "awsRegion", "$or",
}

// ParseFilters reads patterns. It refuses a pattern for a member that no record has, because all messages would be deleted.
func ParseFilters(patterns []string) (filters Filters, _ error) {
	for _, pattern := range patterns {
		var members map[string]json.RawMessage
		if json.Unmarshal([]byte(pattern), &members) != nil || len(members) == 0 {
			return nil, errors.New(`a pattern is a JSON object such as {"body":{"kind":["order"]}}`)
		}
		for name := range members {
			if !slices.Contains(recordMembers, name) {
				return nil, fmt.Errorf("a record has no member %q; a pattern begins with one such as body, attributes or messageAttributes", name)
			}
		}
		policy, err := filterpolicy.ParseEventPattern(pattern)
		if err != nil {
			return nil, err
		}
		filters = append(filters, policy)
	}
	return filters, nil
}

// Accept reports whether the handler gets a message: if there is no pattern, if one matches, or if the message is too complex to tell.
func (f Filters) Accept(s Source, m *sqsclient.Message) bool {
	if len(f) == 0 {
		return true
	}
	record := struct {
		*sqsRecord
		Body any `json:"body"` // patterns can look into a body that is a JSON object
	}{s.record(m), m.Body}
	if strings.HasPrefix(strings.TrimSpace(m.Body), "{") && json.Valid([]byte(m.Body)) {
		record.Body = json.RawMessage(m.Body)
	}
	budget := filterpolicy.NewBudget()
	subject := filterpolicy.NewMessage(api.PackedAttributes{}, awswire.EncodeJSON(record), budget)
	matches := slices.ContainsFunc(f, func(p *filterpolicy.Policy) bool { return p.Match(subject) })
	return matches || budget.Err() != nil
}

package iampolicy

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/iam/policy"
)

// converted is a statement in cmq's format.
type converted struct {
	Effect    string                         `json:"effect"`
	Action    []string                       `json:"action"`
	Resource  []string                       `json:"resource"`
	Condition map[string]map[string][]string `json:"condition,omitempty"`
}

// emit adds a statement with the rule's effect and conditions, or adds the name to a statement that is otherwise equal.
func (c *converter) emit(r rule, name string, actions []string, more ...comparison) {
	if len(actions) == 0 {
		return
	}
	s := converted{"allow", prefixed(r.prefix, actions), []string{r.resource + name}, map[string]map[string][]string{}}
	if r.deny {
		s.Effect = "deny"
	}
	for _, test := range slices.Concat(r.comparisons, more) {
		if s.Condition[test.operator] == nil {
			s.Condition[test.operator] = map[string][]string{}
		}
		s.Condition[test.operator][test.key] = test.values
	}
	for i, old := range c.result {
		if old.Effect == s.Effect && slices.Equal(old.Action, s.Action) && reflect.DeepEqual(old.Condition, s.Condition) {
			c.result[i].Resource = union(old.Resource, s.Resource)
			return
		}
	}
	c.result = append(c.result, s)
}

// format writes and validates the document. Its error has no position, because the user has not seen the document.
func format(statements []converted) (string, error) {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	err := encoder.Encode(struct {
		Version   string      `json:"version"`
		Statement []converted `json:"statement"`
	}{"2.0", statements})
	if err != nil {
		return "", err
	}
	_, err = policy.Parse(text.String(), policy.Options{})
	if refusal, ok := errors.AsType[*policy.Refusal](err); ok {
		return "", fmt.Errorf("after the conversion, %s", refusal.Problems[0].Text.Text)
	}
	return text.String(), err
}

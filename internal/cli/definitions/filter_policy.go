package definitions

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/yamlfile"
)

// appendPolicyJSON appends a filter policy that a file has as YAML, in the form of JSON. It keeps the order of keys. The limit on the
// size also ends aliases that refer to themselves.
func appendPolicyJSON(out []byte, n *yaml.Node) (_ []byte, err error) {
	n = yamlfile.ResolveAlias(n)
	if len(out) > api.MaxFilterPolicyBytes {
		return nil, errors.New("is larger than 256 KiB")
	}
	if n.Kind == yaml.ScalarNode {
		return appendScalarJSON(out, n)
	}
	brackets, step := "[]", 1
	if n.Kind == yaml.MappingNode {
		brackets, step = "{}", 2
	}
	out = append(out, brackets[0])
	for i := 0; i < len(n.Content); i += step {
		if i > 0 {
			out = append(out, ',')
		}
		if n.Kind == yaml.MappingNode {
			key := yamlfile.ResolveAlias(n.Content[i])
			if key.Kind != yaml.ScalarNode || key.ShortTag() == "!!merge" {
				return nil, errors.New("can have only plain keys")
			}
			out = append(appendStringJSON(out, key.Value), ':')
		}
		if out, err = appendPolicyJSON(out, n.Content[i+step-1]); err != nil {
			return nil, err
		}
	}
	return append(out, brackets[1]), nil
}

func appendScalarJSON(out []byte, n *yaml.Node) ([]byte, error) {
	untagged := yaml.Node{Kind: n.Kind, Style: n.Style, Value: n.Value} // the reader of the file tags numbers as strings
	switch untagged.ShortTag() {
	case "!!null", "!!bool", "!!int", "!!float":
		if !json.Valid([]byte(n.Value)) { // such as 010, which YAML reads as 8
			return nil, fmt.Errorf("has the value %q, which JSON does not allow; if it is a string, write it in quotes", n.Value)
		}
		return append(out, n.Value...), nil
	}
	return appendStringJSON(out, n.Value), nil
}

// appendStringJSON differs from json.Marshal in that it keeps the operators < and > readable.
func appendStringJSON(out []byte, text string) []byte {
	out = append(out, '"')
	for _, c := range []byte(text) {
		switch {
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		case c < ' ':
			out = fmt.Appendf(out, `\u%04x`, c)
		default:
			out = append(out, c)
		}
	}
	return append(out, '"')
}

// samePolicy reports whether two filter policies differ only in white space and in the order of keys.
func samePolicy(a, b string) bool {
	var first, second any
	return json.Unmarshal([]byte(a), &first) == nil && json.Unmarshal([]byte(b), &second) == nil && reflect.DeepEqual(first, second)
}

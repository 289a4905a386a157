//go:build integration || soak

package upgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// result has the values that one step has produced, by their paths, such as ".Messages[0].Body". If a text contains a
// JSON object, as a policy does, the paths of its members continue after a "|".
type result map[string]value

type value struct{ kind, text string }

// addOutput adds a response or the output of a command: JSON values if it consists of those, and otherwise its lines.
func (r result) addOutput(output string) {
	values, isJSON := decodeAll(output)
	if isJSON && len(values) == 1 {
		r.add("", values[0])
		return
	}
	if !isJSON {
		for line := range strings.Lines(output) {
			values = append(values, strings.TrimSuffix(line, "\n"))
		}
	}
	r.add("lines", values)
}

func decodeAll(text string) (values []any, isJSON bool) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	for decoder.More() {
		var v any
		if decoder.Decode(&v) != nil {
			return nil, false
		}
		values = append(values, v)
	}
	return values, true
}

func (r result) add(path string, v any) {
	switch v := v.(type) {
	case map[string]any:
		r[path] = value{kind: "object"}
		for name, member := range v {
			r.add(path+"."+name, member)
		}
	case []any:
		r[path] = value{"list", fmt.Sprint(len(v), " elements")}
		for i, element := range v {
			r.add(fmt.Sprintf("%s[%d]", path, i), element)
		}
	case string:
		r.addText(path, v)
	case json.Number:
		r[path] = value{"number", v.String()}
	case bool:
		r[path] = value{"boolean", fmt.Sprint(v)}
	default:
		r[path] = value{kind: "null"}
	}
}

func (r result) addText(path, text string) {
	documents, _ := decodeAll(text)
	_, notTime := time.Parse(time.RFC3339, text)
	switch {
	case len(documents) == 1 && text[0] == '{':
		r[path] = value{kind: "JSON text"}
		r.add(path+"|", documents[0])
	case notTime == nil:
		r[path] = value{kind: "time"}
	default:
		r[path] = value{"text", text}
	}
}

// precision says how much of a value is the same in every run of one program.
type precision int

const (
	exact      precision = iota
	sameLength           // also the same type, and digits stay digits
	sameType
	unpredictable // even whether the value exists
)

// differences lists how a result differs from the old one. A new field is no difference, because programs must ignore
// it. A new member of a JSON text is one, because tools compare such a text with the text that they have set.
func differences(old, now result, precisionOf func(path string) precision) (list []string) {
	all := maps.Clone(old)
	maps.Copy(all, now)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		a, b, p := old[path], now[path], precisionOf(path)
		parent := path[:max(0, strings.LastIndexAny(path, ".[|"))]
		report := func(format string, args ...any) { list = append(list, path+": "+fmt.Sprintf(format, args...)) }
		isElement := strings.HasSuffix(path, "]")
		switch {
		case a == b || p == unpredictable:
		case strings.ContainsAny(path, ".[|") && old[parent].kind != now[parent].kind: // reported for the parent
		case isElement && (a.kind == "" || b.kind == ""): // reported as the length of the list
		case a.kind == "":
			if strings.Contains(path, "|") {
				report("was added")
			}
		case b.kind == "":
			report("is missing")
		case a.kind != b.kind:
			report("type %s became %s", a.kind, b.kind)
		case p == sameType:
		case p == sameLength && len(a.text) != len(b.text):
			report("length %d became %d", len(a.text), len(b.text))
		case p == exact || decimal.MatchString(a.text) != decimal.MatchString(b.text):
			report("%.200q became %.200q", a.text, b.text)
		}
	}
	return list
}

var decimal = regexp.MustCompile(`^\d+$`)

func TestDifferencesBetweenResults(t *testing.T) {
	precisions := map[string]precision{".id": sameLength, ".took": sameType, ".rate": unpredictable}
	for _, c := range []struct{ old, now, want string }{
		{`{"id":"12","took":1,"rate":1,"at":"2020-01-01T00:00:00Z"}`, `{"id":"34","took":22,"at":"2021-01-01T00:00:00.5Z","new":1}`, ""},
		{`{"id":"12"}`, `{"id":"123"}`, ".id: length 2 became 3"},
		{`{"id":"12"}`, `{"id":"1a"}`, `.id: "12" became "1a"`},
		{`{"took":1}`, `{"took":"1s"}`, ".took: type number became text"},
		{`{"a":{"b":1}}`, `{}`, ".a: is missing"},
		{`{"a":[]}`, `{"a":null}`, ".a: type list became null"},
		{`[1]`, `[1,2]`, `: "1 elements" became "2 elements"`},
		{`{"policy":"{\"a\":1}"}`, `{"policy":"{\"a\":1,\"b\":2}"}`, ".policy|.b: was added"},
		{"a\nb\n", "a\nc\n", `lines[1]: "b" became "c"`},
		{"", `{"a":1}`, "lines: is missing"},
	} {
		old, now := result{}, result{}
		old.addOutput(c.old)
		now.addOutput(c.now)
		found := differences(old, now, func(path string) precision { return precisions[path] })
		assert.Equal(t, c.want, strings.Join(found, "\n"))
	}
}

package console

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// Forms have a message's attributes as lines in the syntax of cmq send: NAME=TEXT for a header, and NAME:TYPE=VALUE for a typed attribute.

// attributeRow is an attribute as pages show it.
type attributeRow struct {
	Name  string
	Type  string // empty for a header or a system attribute
	Value string // in Base64 for a binary attribute
}

// line returns the row in the syntax of the forms. It may not show the exact value.
func (a attributeRow) line() string {
	line := strings.TrimSuffix(a.Name+":"+a.Type, ":") + "=" + a.Value
	return strings.TrimSpace(strings.ReplaceAll(escapeControls(line), "\n", `\n`))
}

func attributeLines(rows []attributeRow) string {
	var lines []string
	for _, a := range rows {
		lines = append(lines, a.line())
	}
	return strings.Join(lines, "\n")
}

// Typed returns a row for each of the message's typed attributes, in their order.
func (s peekedMessage) Typed() (rows []attributeRow) {
	headers := s.Attributes.HeaderMap()
	for _, a := range s.Attributes.Unpack().Typed {
		row := attributeRow{a.Name, a.Type, a.Text()}
		if _, isHeader := headers[a.Name]; isHeader && a.Type == "String" {
			row.Type = ""
		}
		rows = append(rows, row)
	}
	return rows
}

// System returns a row for each of the message's system attributes.
func (s peekedMessage) System() (rows []attributeRow) {
	var all map[string]string
	_ = json.Unmarshal(api.Payload(s.Attributes.Unpack().SystemAttributes), &all) // all members are strings
	for _, name := range slices.Sorted(maps.Keys(all)) {
		rows = append(rows, attributeRow{Name: name, Value: all[name]})
	}
	return rows
}

// attributes reads the typed attributes and the system attributes from a form. original is the message that the form edits, if any. A line
// that the user has not changed keeps its exact value.
func (v *pageRequest) attributes(original peekedMessage, body []byte) (api.PackedAttributes, error) {
	unchanged, stored := make(map[string]api.TypedAttribute), original.Attributes.Unpack().Typed
	for i, row := range original.Typed() {
		unchanged[row.line()] = stored[i]
	}
	var typed []api.TypedAttribute
	headers := make(map[string]string)
	for _, line := range nonBlankLines(v.formValue("header")) {
		a, known := unchanged[line]
		if !known {
			a, known = parseAttribute(line)
		}
		_, repeated := headers[a.Name]
		switch {
		case !known || repeated:
			return api.PackedAttributes{}, v.localizedError("bad.attribute", oneLine(line, 60))
		case a.Type == "":
			headers[a.Name] = string(a.Value)
		default:
			typed = append(typed, a)
		}
	}
	system, badSystem := v.systemAttributes(original.System())
	fields := api.MessageFields{Headers: api.JSONText(api.Payload(headers)), Attributes: api.JSONText(api.Payload(typed)), System: system}
	packed, refusal := fields.Pack()
	if original.Attributes.Unpack().Structure == "" { // otherwise the body may already be the text for one protocol
		refusal = cmp.Or(refusal, v.config.Backend.CheckAttributes(packed, body))
	}
	return packed, cmp.Or(badSystem, errorOf(refusal))
}

// parseAttribute parses NAME:TYPE=VALUE, and also NAME=TEXT and NAME: TEXT, which give no type.
func parseAttribute(line string) (a api.TypedAttribute, ok bool) {
	at := strings.IndexAny(line, ":=")
	if at < 1 {
		return a, false
	}
	a.Name, a.Value = strings.TrimSpace(line[:at]), []byte(strings.TrimSpace(line[at+1:]))
	dataType, value, hasValue := strings.Cut(line[at+1:], "=")
	if line[at] == '=' || !hasValue || strings.HasPrefix(dataType, " ") && !api.ValidAttributeType(strings.TrimSpace(dataType)) {
		return a, true
	}
	a.Type, a.Value = strings.TrimSpace(dataType), []byte(strings.TrimSpace(value))
	var err error
	if a.IsBinary() {
		a.Value, err = base64.StdEncoding.DecodeString(string(a.Value))
	}
	return a, err == nil && a.Type != ""
}

func (v *pageRequest) systemAttributes(original []attributeRow) (api.JSONText, error) {
	all := make(map[string]string)
	for _, line := range nonBlankLines(v.formValue("system")) {
		name, value, ok := strings.Cut(line, "=")
		if _, repeated := all[name]; !ok || repeated {
			return "", v.localizedError("bad.attribute", oneLine(line, 60))
		}
		all[name] = value
		if i := slices.IndexFunc(original, func(a attributeRow) bool { return a.line() == line }); i >= 0 {
			all[name] = original[i].Value
		}
	}
	return api.JSONText(api.Payload(all)), nil
}

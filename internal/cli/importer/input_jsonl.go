package importer

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/textfile"
)

// jsonLinesSource reads one message from each line of the input. Each line is a JSON object.
type jsonLinesSource struct {
	lineReader
	defaults inputMessage
	topic    bool
	decoder  jsontext.Decoder // is reused for each line
}

func (o *jsonLinesSource) next() (inputMessage, error) {
	r := o.defaults
	for {
		line, err := o.lineReader.next()
		r.line = o.number
		if err != nil {
			return r, err
		}
		if text := strings.TrimSpace(line); text != "" {
			err := o.parse(&r, []byte(text))
			return r, asBadMessage(err)
		}
	}
}

func (o *jsonLinesSource) parse(r *inputMessage, text []byte) error {
	if err := textfile.Check(string(text)); err != nil {
		return err
	}
	if !json.Valid(text) || text[0] != '{' {
		if bytes.Contains(text, []byte("\r{")) {
			return errCarriageReturns
		}
		err := json.Unmarshal(text, new(any)) // only to obtain the syntax error
		if err == nil || text[0] != '{' || errors.As(err, new(*json.SyntaxError)) && text[len(text)-1] != '}' {
			return errors.New(`is not a JSON object; each line must be one object. Convert a JSON array with: jq -c '.[]' FILE, ` +
				`and indented objects with: jq -c . FILE`)
		}
		return fmt.Errorf("is not valid JSON: %w", err)
	}
	if bytes.HasPrefix(text, []byte(`{"error":{"exit":`)) {
		return errors.New("is an error message from the cmq command that wrote this file, " +
			"so the file may be incomplete; delete this line to send the others")
	}
	var values []fieldValue
	reported := make(fieldNames)
	isReportEntry := bytes.HasPrefix(text, []byte(`{"kind":`))
	for name, raw := range o.members(text) {
		if isReportEntry && slices.Contains(reportMembers, name) {
			if due := jsonTexts(raw, true); name == "due" && due != nil {
				values = append(values, fieldValue{peekStateField, string(api.StateDelayed)}, fieldValue{nextVisibleField, due[0]})
			}
			continue
		}
		f, err := fieldOf(name, o.topic)
		if err != nil {
			return fmt.Errorf("%w. To send lines as they are, use --lines", err)
		}
		if err := reported.add(name, f); err != nil {
			return err
		}
		if half := loneSurrogate(raw); half != "" && (f != bodyField || raw[0] == '"') { // a body that is not a JSON string is sent verbatim
			return fmt.Errorf("%s: %s is half of a UTF-16 surrogate pair, and the other half is missing", name, half)
		}
		for _, text := range jsonTexts(raw, f == bodyField || f == attributesField) {
			values = append(values, fieldValue{f, text})
		}
	}
	return r.fill(values)
}

// reportMembers are the members with which cmq site reconcile --export describes an entry. Elsewhere they are unknown, because a user
// may expect that a member such as queue or count has an effect.
var reportMembers = strings.Fields("kind account accountName queue topic subscription msg_id msg_uuid sent due confirmed bytes count there here")

// members iterates over the members of a valid JSON object, including members with duplicate names. The next
// iteration overwrites the value.
func (o *jsonLinesSource) members(object []byte) iter.Seq2[string, json.RawMessage] {
	return func(yield func(string, json.RawMessage) bool) {
		d := &o.decoder
		d.Reset(bytes.NewBuffer(object), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
		_, _ = d.ReadToken() // the object is valid, so no read can fail
		for d.PeekKind() == '"' {
			token, _ := d.ReadToken()
			name := token.String()
			raw, _ := d.ReadValue()
			if !yield(name, raw) {
				return
			}
		}
	}
}

// loneSurrogate returns the first \u escape that is an unpaired UTF-16 surrogate, or "". encoding/json would silently replace it by
// U+FFFD.
func loneSurrogate(raw []byte) string {
	for {
		at := bytes.IndexByte(raw, '\\')
		if at < 0 {
			return ""
		}
		raw = raw[at:]
		switch r := unicodeEscape(raw); {
		case !utf16.IsSurrogate(r):
			raw = raw[len(`\n`):]
		case utf16.DecodeRune(r, unicodeEscape(raw[len(`\ud800`):])) == utf8.RuneError:
			return string(raw[:len(`\ud800`)])
		default:
			raw = raw[len(`\ud83d\ude00`):]
		}
	}
}

// unicodeEscape returns the code of the \u escape at the start of raw, or 0 if there is none.
func unicodeEscape(raw []byte) rune {
	if !bytes.HasPrefix(raw, []byte(`\u`)) {
		return 0
	}
	n, _ := strconv.ParseUint(string(raw[2:6]), 16, 16) // valid JSON has four hexadecimal digits there
	return rune(n)
}

// jsonTexts converts a JSON value to strings. A string gives its content, and null gives nothing. An array gives one string per
// element, unless whole is set. Any other value gives its JSON text.
func jsonTexts(raw json.RawMessage, whole bool) []string {
	var (
		text string
		list []json.RawMessage
	)
	switch {
	case string(raw) == "null":
		return nil
	case raw[0] == '"' && json.Unmarshal(raw, &text) == nil:
		return []string{text}
	case !whole && raw[0] == '[' && json.Unmarshal(raw, &list) == nil:
		var all []string
		for _, one := range list {
			all = append(all, jsonTexts(one, true)...)
		}
		return all
	}
	return []string{string(raw)}
}

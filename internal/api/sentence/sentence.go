// Package sentence words the errors of the catalogue in package api for people. The catalogue has the texts of the
// published CMQ service, which programs compare, so the protocols, the Go SDK and JSON output keep them. The commands
// and the console pass an error through this package just before they show it, and each adds its own advice.
package sentence

import (
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// Of returns the text of an error, reworded by In.
func Of(err error) string { return In(err.Error()) }

// In replaces each text of the catalogue in the text of an error by its sentence. It keeps all else: the context before
// it, the details and numbers after it, and the texts that it does not know.
func In(text string) string {
	var plain strings.Builder
	for text != "" {
		sentence, rest := cutEntry(text)
		end := strings.IndexAny(rest, ":)\n") + 1 // an entry can follow its context, or its number in parentheses
		if end == 0 {
			end = len(rest)
		}
		text = strings.TrimLeft(rest[end:], " ")
		plain.WriteString(sentence + rest[:len(rest)-len(text)])
	}
	return plain.String()
}

// cutEntry returns the sentence for the longest entry with which the text begins, and what follows that entry. If there
// is none, it returns "" and the text.
func cutEntry(text string) (sentence, rest string) {
	rest = text
	for _, row := range table {
		value, after, found := cutFormat(text, row.err.Format)
		isWhole := after == "" || strings.ContainsAny(after[:1], ":;\n") || strings.HasPrefix(after, " (")
		if found && isWhole && len(after) < len(rest) {
			sentence, rest = strings.Replace(row.sentence, "%s", value, 1), after
		}
	}
	return sentence, rest
}

// cutFormat matches the beginning of a text with a format that has at most one verb, and returns the verb's value.
func cutFormat(text, format string) (value, rest string, found bool) {
	before, verb, after := api.CutVerb(format)
	rest, found = strings.CutPrefix(text, before)
	switch {
	case !found || verb == "":
		return "", rest, found
	case after == "": // the value is one word
		end := strings.IndexAny(rest+" ", " :;\n")
		return rest[:end], rest[end:], true
	}
	value, rest, found = strings.Cut(rest, after)
	return value, rest, found && !strings.ContainsAny(value, ":)\n")
}

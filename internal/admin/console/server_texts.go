package console

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The other packages of the server write errors, advice and findings in English. words/server-LANGUAGE.json translates them for
// display, in the manner of gettext: a key is a string of the source code, which may have formatting verbs. In the translation, {1}
// stands for the value of the first verb. A text without a translation stays in English.

// serverText is one entry of such a file.
type serverText struct {
	fragment    string // the longest part of the key without verbs; it rules out most entries quickly
	pattern     *regexp.Regexp
	translation string
}

var (
	formatVerb   = regexp.MustCompile(`%[.\d]*(?:\[\d\])?[a-z]`)
	endsWithName = regexp.MustCompile(`[a-z] %s$`)
	placeholder  = regexp.MustCompile(`\{\d\}`)
	separator    = regexp.MustCompile(`: |; |\. |：`) // between the parts of a composed text
)

// namesPattern captures a name, or several names with commas between them.
const namesPattern = `((?:, |\S)+)`

// Limits on the work for one text, which may contain a user's input. Longer texts are not translated.
const maxTranslatedBytes, maxTranslatedParts = 2000, 16

// readTranslations returns the entries of words/KIND-CODE.json, or nil if the language has no such file.
func readTranslations(kind, code string) (entries map[string]string) {
	file, err := catalogFiles.ReadFile("words/" + kind + "-" + code + ".json")
	if err != nil {
		return nil
	}
	if err := json.Unmarshal(file, &entries); err != nil {
		panic("BUG: " + err.Error()) // the file is embedded in the binary
	}
	return entries
}

// compileServerTexts returns the entries with the most specific first.
func compileServerTexts(entries map[string]string) (list []serverText) {
	byLength := func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }
	for _, key := range slices.SortedFunc(maps.Keys(entries), byLength) {
		fragments, pattern := formatVerb.Split(key, -1), "^"
		for i, verb := range formatVerb.FindAllString(key, -1) {
			value := `(.*?)`
			switch {
			case strings.HasSuffix(verb, "d"):
				value = `(\d+)`
			case strings.Count(key, " ") == 1: // a key such as "queue %s" must not match a whole sentence
				value = namesPattern
			case i == len(fragments)-2 && endsWithName.MatchString(key): // nor may a name at the end of a longer key
				value = `((?:[a-z]+ )?` + namesPattern[1:]
			}
			pattern += regexp.QuoteMeta(fragments[i]) + value
		}
		pattern += regexp.QuoteMeta(fragments[len(fragments)-1]) + "$"
		list = append(list, serverText{slices.MinFunc(fragments, byLength), regexp.MustCompile(pattern), entries[key]})
	}
	return list
}

// translate translates a text of the server. If the whole text has no translation, it translates the parts between colons,
// semicolons and full stops.
func (w *catalog) translate(text string) string {
	if len(w.serverTexts()) == 0 || len(text) > maxTranslatedBytes {
		return text
	}
	cuts := separator.FindAllStringIndex(text, -1)
	if len(cuts) >= maxTranslatedParts {
		return text
	}
	if whole, ok := w.translateWhole(text); ok || len(cuts) == 0 {
		return whole
	}
	for _, cut := range slices.Backward(cuts) {
		end, mark := cut[0], map[byte]string{':': "：", ';': "；"}[text[cut[0]]]
		if text[end] == '.' { // the full stop belongs to the sentence
			end++
		} else if mark == "" {
			mark = text[cut[0]:cut[1]]
		}
		if first, ok := w.translateWhole(text[:end]); ok {
			return first + mark + w.translate(text[cut[1]:])
		}
	}
	return text[:cuts[0][1]] + w.translate(text[cuts[0][1]:])
}

func (w *catalog) translateWhole(text string) (string, bool) {
	for _, entry := range w.serverTexts() {
		if !strings.Contains(text, entry.fragment) {
			continue
		}
		values := entry.pattern.FindStringSubmatch(text)
		if values == nil {
			continue
		}
		return placeholder.ReplaceAllStringFunc(entry.translation, func(name string) string {
			i, _ := strconv.Atoi(name[1:2])
			if d, err := time.ParseDuration(values[i]); err == nil && d > 0 {
				return w.formatDuration(d)
			}
			return w.translate(values[i])
		}), true
	}
	return text, false
}

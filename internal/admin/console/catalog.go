package console

import (
	"embed"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
)

//go:embed words
var catalogFiles embed.FS

// catalog holds the texts of one language.
type catalog struct {
	Code  string // the language code that browsers use
	texts map[string]string

	terms       map[string]string // empty for English
	serverTexts map[string]string // by format; for English, only those that a page words differently
	formats     []string          // see matchableFormats
}

// languages returns all catalogs. The first is the default.
var languages = sync.OnceValue(func() []*catalog { return []*catalog{readCatalog("en"), readCatalog("zh")} })

func readCatalog(code string) *catalog {
	w := &catalog{Code: code, terms: readTranslations("terms", code), serverTexts: readTranslations("server", code)}
	text, err := catalogFiles.ReadFile("words/" + code + ".json")
	if err == nil {
		err = json.Unmarshal(text, &w.texts)
	}
	if err != nil {
		panic("BUG: " + err.Error()) // the file is embedded in the binary
	}
	w.adaptServerTexts()
	w.formats = matchableFormats(w.serverTexts)
	return w
}

// catalogFor returns the catalog of the chosen language, or else that of the first supported language in the Accept-Language header,
// or else the default.
func catalogFor(chosen, accept string) *catalog {
	for wanted := range strings.SplitSeq(chosen+","+accept, ",") {
		code, _, _ := strings.Cut(strings.TrimSpace(strings.ToLower(wanted)), ";")
		code, _, _ = strings.Cut(code, "-")
		for _, w := range languages() {
			if w.Code == code {
				return w
			}
		}
	}
	return languages()[0]
}

func (w *catalog) has(key string) bool { _, ok := w.texts[key]; return ok }

// text returns the text of a key, formatted with values as by fmt.Sprintf.
func (w *catalog) text(key string, values ...any) string {
	text, ok := w.texts[key]
	if !ok {
		panic("BUG: no text for " + key)
	}
	if len(values) == 0 {
		return text
	}
	return fmt.Sprintf(text, values...)
}

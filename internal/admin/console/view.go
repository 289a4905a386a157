package console

import (
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"math"
	"net/url"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
)

//go:embed pages/*.html
var pageFiles embed.FS

// pageTemplates returns the templates by language and name, as in "en queue". Each is parsed on first use, because the console of
// most nodes is never opened. Files whose names begin with an underscore are included in every template.
func pageTemplates(c clock.Clock) map[string]func() *template.Template {
	all := map[string]func() *template.Template{}
	names, _ := fs.Glob(pageFiles, "pages/[a-z]*.html")
	for _, w := range languages() {
		common := sync.OnceValue(func() *template.Template {
			return template.Must(template.New("_frame.html").Funcs(templateFuncs(w, c)).ParseFS(pageFiles, "pages/_*.html"))
		})
		for _, name := range names {
			all[w.Code+" "+strings.TrimSuffix(path.Base(name), ".html")] = sync.OnceValue(func() *template.Template {
				return template.Must(template.Must(common().Clone()).ParseFS(pageFiles, name))
			})
		}
	}
	return all
}

// templateFuncs returns the functions that templates can call.
func templateFuncs(w *catalog, c clock.Clock) template.FuncMap {
	return template.FuncMap{
		"t": w.text, "has": w.has, "n": formatNumber, "rate": formatRate, "visible": escapeControls, "one": oneLine,
		"holder": keyHolder, "temporary": api.IsTemporaryID,
		"per":  func(lately int64) string { return formatRate(api.PerSecond(lately)) },
		"age":  w.formatAge,
		"span": w.formatDuration, "exact": formatTimestamp, "bytes": w.formatBytes,
		"ago":     func(t time.Time) string { return w.formatRelative(t, c.Now()) },
		"seconds": func(s int64) string { return w.formatDuration(time.Duration(s) * time.Second) }, "used": func(r adminapi.UsageRow) string { return nameOf(&r) },
		"past":  func(t time.Time) bool { return !t.IsZero() && t.Before(c.Now()) },
		"milli": time.UnixMilli, "quote": shellQuote, "tidy": normalizeText, "measure": w.formatMetricValue, "metric": w.metricName, "subject": w.subjectName,
		"timeline":  timeline,
		"translate": func(text string) string { return escapeControls(w.translate(text)) },
		"duration":  w.localDuration, "rule": w.ruleTitle, "indented": indentedBody,
		"term": w.term, "target": w.auditTarget,
		"presets": api.SplitPresets, "label": subscriptionLabel, "page": pagePath,
		"withoutSuffix": strings.TrimSuffix,
		"account":       accountLabel,
		"link":          link, "dict": dict, "list": func(values ...any) []any { return values },
	}
}

// formatNumber formats an integer with narrow spaces between groups of digits, which is unambiguous in all languages.
func formatNumber(n any) string {
	digits := fmt.Sprint(n)
	sign := ""
	if strings.HasPrefix(digits, "-") {
		sign, digits = "-", digits[1:]
	}
	var b strings.Builder
	for i, d := range digits {
		if i > 0 && (len(digits)-i)%3 == 0 {
			b.WriteString("\u202f")
		}
		b.WriteRune(d)
	}
	return sign + b.String()
}

// formatRate formats a rate per second.
func formatRate(r float64) string {
	if r >= 100 || r == math.Trunc(r) {
		return formatNumber(int64(math.Round(r)))
	}
	return strconv.FormatFloat(r, 'f', 1, 64)
}

// formatBytes formats a number of bytes, given as any integer type.
func formatBytes(of any) string {
	n, err := strconv.ParseInt(fmt.Sprint(of), 10, 64)
	if err != nil || n < 1024 {
		return formatNumber(of) + " B"
	}
	f, unit := float64(n)/1024, 0
	for f >= 1024 && unit < 3 {
		f, unit = f/1024, unit+1
	}
	return strings.TrimSuffix(strconv.FormatFloat(f, 'f', 1, 64), ".0") + " " + []string{"KiB", "MiB", "GiB", "TiB"}[unit]
}

// formatBytes is like the function formatBytes, but translates the unit "B". KiB and the larger units are the same in all languages.
func (w *catalog) formatBytes(of any) string {
	text := formatBytes(of)
	if number, small := strings.CutSuffix(text, " B"); small {
		return w.text("unit.bytes", number)
	}
	return text
}

// formatDuration formats a duration in its largest unit, and adds the next smaller unit if the first number is below 10.
func (w *catalog) formatDuration(d time.Duration) string {
	units := []struct {
		unit time.Duration
		key  string
	}{{24 * time.Hour, "unit.d"}, {time.Hour, "unit.h"}, {time.Minute, "unit.m"}, {time.Second, "unit.s"}}
	if d > 0 && d < time.Millisecond {
		return w.text("unit.us", d.Microseconds())
	}
	if d < time.Second {
		return w.text("unit.ms", d.Milliseconds())
	}
	for i, u := range units {
		if d < u.unit {
			continue
		}
		text := w.text(u.key, int64(d/u.unit))
		if i+1 < len(units) && d/u.unit < 10 {
			if rest := d % u.unit / units[i+1].unit; rest > 0 {
				text += " " + w.text(units[i+1].key, int64(rest))
			}
		}
		return text
	}
	return ""
}

// formatAge formats an age in milliseconds. 0 means that there is no message, and gives a dash.
func (w *catalog) formatAge(ms int64) string {
	if ms == 0 {
		return "–"
	}
	return w.formatDuration(time.Duration(ms) * time.Millisecond)
}

// formatRelative formats a past or future time relative to now.
func (w *catalog) formatRelative(at, now time.Time) string {
	if d := now.Sub(at); d.Abs() < time.Second {
		return w.text("time.now")
	} else if d > 0 {
		return w.text("time.ago", w.formatDuration(d))
	}
	return w.text("time.in", w.formatDuration(at.Sub(now)))
}

func formatTimestamp(at time.Time) string { return at.UTC().Format("2006-01-02T15:04:05.999Z") }

// escapeControls makes untrusted text safe to display. It escapes control characters, bidirectional formatting characters and
// invalid UTF-8. Line feeds and tabs are kept.
func escapeControls(text string) string {
	if utf8.ValidString(text) && strings.IndexFunc(text, isControl) < 0 {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, text[0])
		case isControl(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteString(text[:size])
		}
		text = text[size:]
	}
	return b.String()
}

func isControl(r rune) bool {
	return r != '\n' && r != '\t' && unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)
}

// oneLine returns the first maxRunes characters of a text on one line, escaped by escapeControls.
func oneLine(text string, maxRunes int) string {
	prefix := text
	if n := 0; true {
		for i := range text {
			n++
			if n > maxRunes {
				prefix = text[:i]
				break
			}
		}
	}
	line := strings.Join(strings.Fields(escapeControls(prefix)), " ")
	if len(prefix) < len(text) {
		line += "…"
	}
	return line
}

// link returns a URL with a query built from name and value pairs. It omits pairs with an empty value.
func link(to string, pairs ...any) template.URL {
	if query := queryOf(pairs...); len(query) > 0 {
		to += "?" + query.Encode()
	}
	return template.URL(to) // safe: the console's own path with escaped values
}

// queryOf builds query parameters from pairs of names and values, and omits empty values.
func queryOf(pairs ...any) url.Values {
	query := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if value := fmt.Sprint(pairs[i+1]); pairs[i+1] != nil && value != "" {
			query.Set(fmt.Sprint(pairs[i]), value)
		}
	}
	return query
}

// dict builds a map from pairs, so that a template can pass several values to another template.
func dict(pairs ...any) map[string]any {
	m := map[string]any{}
	for i := 0; i+1 < len(pairs); i += 2 {
		m[pairs[i].(string)] = pairs[i+1]
	}
	return m
}

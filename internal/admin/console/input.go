package console

import (
	"errors"
	"maps"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/quantity"
	"github.com/opencmq/cmq/internal/frontend"
)

// formatShortDuration formats seconds in the syntax of parseDuration.
func formatShortDuration(seconds int64) string {
	for _, u := range []struct {
		name string
		of   int64
	}{{"d", 86400}, {"h", 3600}, {"m", 60}} {
		if seconds > 0 && seconds%u.of == 0 {
			return strconv.FormatInt(seconds/u.of, 10) + u.name
		}
	}
	return strconv.FormatInt(seconds, 10) + "s"
}

var shortDuration = regexp.MustCompile(`^(\d+)([smhd])$`)

// localDuration writes a duration such as 15m with the unit that users of the language type. It returns any other text unchanged.
func (w *catalog) localDuration(text string) string {
	if m := shortDuration.FindStringSubmatch(text); m != nil {
		return m[1] + w.text("inputUnit."+m[2])
	}
	return text
}

// standardDuration reverses localDuration, for any language, and also in a duration with several units.
func standardDuration(text string) string {
	standard := text
	for _, w := range languages() {
		for _, unit := range []string{"s", "m", "h", "d"} {
			standard = strings.ReplaceAll(standard, strings.TrimSpace(w.text("inputUnit."+unit)), unit)
		}
	}
	if _, err := quantity.ParseDuration(standard); err != nil {
		return text
	}
	return strings.Join(strings.Fields(standard), "")
}

// durationParameters are the parameters outside settings forms that take a duration. readForm converts them with standardDuration,
// so that the commands that pages show are valid in any language.
var durationParameters = []string{"since", "until", "back", "delay", "for", "expires"}

// parseDuration parses a duration of whole seconds that is not negative. A number without a unit means seconds.
func parseDuration(text string) (time.Duration, bool) {
	text = strings.TrimSpace(text)
	if strings.Trim(text, "0123456789") == "" {
		text += "s"
	}
	d, err := quantity.ParseDuration(text)
	return d, err == nil && d >= 0 && d%time.Second == 0
}

// parseLifetime is parseDuration for how long something stays valid. It requires a unit, because nobody who enters 90
// means seconds.
func parseLifetime(text string) (time.Duration, bool) {
	d, ok := parseDuration(text)
	return d, ok && strings.Trim(text, "0123456789") != ""
}

// standardTime converts a time such as 2027-01-05 21:35 to RFC 3339, and returns any other text unchanged. A time
// without a zone is in UTC, as on pages without JavaScript. static/time.js adds the zone in which it shows times.
func standardTime(text string) string {
	spaced := strings.Replace(strings.TrimSuffix(text, " UTC"), "T", " ", 1)
	for _, layout := range []string{time.DateOnly, "2006-01-02 15:04", time.DateTime} {
		for _, zone := range []string{"", "Z07:00", " Z07:00"} {
			if at, err := time.Parse(layout+zone, spaced); err == nil {
				return at.Format(time.RFC3339Nano)
			}
		}
	}
	return text
}

// splitCommas splits a comma-separated list, trims the items and drops empty items. The commas of a Chinese keyboard
// separate too.
func splitCommas(text string) (list [][]byte) {
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(",，、", r) }) {
		word = strings.TrimSpace(word)
		if word != "" {
			list = append(list, []byte(word))
		}
	}
	return list
}

// parseTime parses an RFC 3339 time, or a duration that counts back from reviewTime.
func (v *pageRequest) parseTime(text string) (time.Time, bool) {
	if back, ok := parseDuration(text); ok {
		return v.reviewTime().Add(-back), true
	}
	at, err := time.Parse(time.RFC3339, text)
	return at, err == nil
}

// parseNumber parses an integer, which may have spaces between its digits.
func parseNumber(text string) (int64, bool) {
	n, err := strconv.ParseInt(strings.Join(strings.Fields(text), ""), 10, 64)
	return n, err == nil
}

// parseSize parses a number of bytes: what parseNumber accepts, or a number with a unit.
func parseSize(text string) (int64, bool) {
	if n, ok := parseNumber(text); ok {
		return n, true
	}
	n, err := quantity.ParseSize(text)
	return n, err == nil
}

// parseID parses a message ID.
func parseID(text string) (api.MsgID, bool) {
	id, ok := api.ParseMsgID(text)
	return id, ok && id != 0 && id <= math.MaxInt64
}

// parseLocalID is like parseID, but returns 0 and false for the ID of another cluster's message.
func (v *pageRequest) parseLocalID(text string) (api.MsgID, bool) {
	if v.config.Backend.IDSalts().CheckOrigin(text) != nil {
		return 0, false
	}
	return parseID(text)
}

// nonBlankLines returns the trimmed lines of a text, without the empty lines.
func nonBlankLines(text string) (list []string) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" {
			list = append(list, line)
		}
	}
	return list
}

// formValue returns a parameter of the request, normalized by normalizeText.
func (v *pageRequest) formValue(name string) string { return normalizeText(v.r.FormValue(name)) }

// normalizeText trims surrounding white space, and converts the CR LF line endings of browsers to LF.
func normalizeText(text string) string {
	return strings.TrimSpace(strings.ReplaceAll(text, "\r\n", "\n"))
}

// viewParameters are the URL parameters that select what a page shows. A POST ignores all other URL parameters, so that a crafted
// link cannot add fields to the form that the user submits.
var viewParameters = []string{"account", "policy", "rule", "first", "position", "view", "range", "sort", "page", "busy", "undecided"}

// readForm parses the request. If that fails, it renders an error page and returns false.
func (v *pageRequest) readForm() bool {
	err := v.parseForm()
	if err != nil {
		limit := formatBytes(int64(v.config.Limits.RequestBytes))
		v.showFailure(http.StatusBadRequest, "error.form", v.localizedError("error.formLimit", err, limit))
	}
	return err == nil
}

// parseForm parses the request, unless it has done so. Uploads stay in memory, because the memory limit equals the
// limit on the request body.
func (v *pageRequest) parseForm() error {
	if v.parsed {
		return v.parseErr
	}
	v.parsed = true
	err := v.r.ParseForm()
	if err == nil {
		err = v.r.ParseMultipartForm(int64(v.config.Limits.RequestBytes))
	}
	if err != nil && !errors.Is(err, http.ErrNotMultipart) {
		v.parseErr = err
		return err
	}
	if v.r.Method == http.MethodPost {
		v.takeOwnFields()
		maps.DeleteFunc(v.r.Form, func(name string, _ []string) bool { return !slices.Contains(viewParameters, name) })
		maps.Copy(v.r.Form, v.r.PostForm)
	}
	for _, name := range durationParameters {
		if v.r.Form.Has(name) {
			v.r.Form.Set(name, standardTime(standardDuration(v.formValue(name))))
		}
	}
	return nil
}

// errorOf converts a possibly nil *api.Error to an error, avoiding a non-nil interface that holds a nil pointer.
func errorOf(refusal *api.Error) error {
	if refusal == nil {
		return nil
	}
	return refusal
}

// splitCommaStrings is splitCommas with strings as the result.
func splitCommaStrings(text string) []string { return frontend.CopyStrings(splitCommas(text)) }
